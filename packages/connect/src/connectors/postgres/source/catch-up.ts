// A snapshot does not survive a restart, so the remaining rows are read from a newer one. Before that, the rows that were
// already delivered catch up with the newer snapshot through the WAL. Changes to other rows are left out, because the newer
// snapshot contains their effect.

import type { Change } from './events.js';
import type { Row } from './pgoutput.js';
import type { Progress } from './progress.js';
import type { Snapshot } from './snapshot.js';
import type { SnapshotTable } from './snapshot-table.js';

/** Reduces changes from before `snapshot` to their effect on the tables and key ranges that have been delivered. */
export async function keepDelivered(changes: readonly Change[], snapshot: Snapshot, { pending }: Progress): Promise<Change[]> {
  const kept = changes.filter((change) => !pending.has(change.table.layout.oid));
  for (const [oid, progress] of pending) {
    const table = snapshot.tables.get(oid);
    if (!table?.canResume(progress)) continue;
    const own = changes.filter((change) => change.table.layout.oid === oid);
    if (own.length > 0) kept.push(...(await keepUpTo(progress.lastKey, own, table)));
  }
  return kept;
}

async function keepUpTo(lastKey: readonly string[], changes: readonly Change[], table: SnapshotTable): Promise<Change[]> {
  // The old and the new key of each change. A truncate has neither, and is always kept.
  const keys = changes.flatMap(({ table: format, before, after }) =>
    [before ?? after, after ?? before].map((row) => (row === undefined ? lastKey : format.keyOf(row))),
  );
  const inRange = await table.areAtOrBefore(keys, lastKey);
  const kept: Change[] = [];
  for (const [index, change] of changes.entries()) {
    const [wasInRange, isInRange] = inRange.slice(2 * index, 2 * index + 2);
    if (wasInRange && isInRange) kept.push({ ...change, after: await completeMovedRow(change, table) });
    else if (wasInRange) kept.push({ ...change, op: 'd', after: undefined });
    else if (isInRange) {
      const after = (await completeMovedRow(change, table))?.map((value) => value ?? null);
      kept.push({ ...change, op: 'c', before: undefined, after });
    }
  }
  return kept;
}

/**
 * When a key change moves a row into the delivered range, its unchanged TOAST values are neither in the WAL nor in the topic,
 * and the scan will not reach it. They are read from the snapshot. If the snapshot lacks the key, a later change deletes the row
 * or moves it again, which is why moves within the range are completed too.
 */
async function completeMovedRow({ table: format, before, after }: Change, table: SnapshotTable): Promise<Row | undefined> {
  if (before === undefined || !after?.includes(undefined) || !format.isKeyChanged(before, after)) return after;
  const current = await table.find(format.keyOf(after));
  return format.layout.columns.map(({ name }, index) => (after[index] === undefined ? current?.[name] : after[index]));
}
