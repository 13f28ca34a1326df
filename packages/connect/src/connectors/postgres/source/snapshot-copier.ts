// Copies the existing rows of tables into read events for the PostgreSQL source, one table after another.
//
// Rows are read in key order, and the offsets record the last delivered key. So a task that restarts after key 5,000 continues
// with the rows above 5,000. A table without a key, or whose key has changed, starts over after a truncate event.

import type { SourceContext } from '../../../api/source.js';
import { displayName } from '../catalog.js';
import type { SourceConfig } from './config.js';
import type { Change, Transaction } from './events.js';
import type { Row } from './pgoutput.js';
import { notStarted, type Progress } from './progress.js';
import type { Snapshot } from './snapshot.js';
import type { SnapshotTable } from './snapshot-table.js';

/** Reads the undelivered rows of a snapshot. At each yield, `progress` describes the state after the yielded changes. */
export class SnapshotCopier {
  readonly #context: SourceContext<SourceConfig>;
  readonly #snapshot: Snapshot;
  readonly #progress: Progress;

  constructor(context: SourceContext<SourceConfig>, snapshot: Snapshot, progress: Progress) {
    this.#context = context;
    this.#snapshot = snapshot;
    this.#progress = progress;
  }

  async *copy(): AsyncGenerator<Change[]> {
    const { tables } = this.#snapshot;
    for (const oid of this.#progress.pending.keys()) if (!tables.has(oid)) this.#progress.setTable(oid, null);
    for (const [oid, table] of tables) {
      const progress = this.#progress.pending.get(oid) ?? notStarted;
      if (progress.replacesRows) yield this.#startOver(oid, table, 'the table was replaced, or was not captured for a while');
      else if (progress.rows > 0 && !table.canResume(progress))
        yield this.#startOver(oid, table, 'its key is missing or has changed');
      yield* this.#copyTable(oid, table);
    }
  }

  #startOver(oid: number, table: SnapshotTable, reason: string): Change[] {
    const name = displayName(table.format.layout);
    this.#context.log.warn(`the snapshot of ${name} starts over after a truncate event, because ${reason}`);
    this.#progress.setTable(oid, notStarted);
    return this.#reads(table, [[]], 'true').map((change) => ({ ...change, op: 't', after: undefined }));
  }

  async *#copyTable(oid: number, table: SnapshotTable): AsyncGenerator<Change[]> {
    const start = this.#progress.pending.get(oid) ?? notStarted;
    const scan = table.scan(start.lastKey);
    let count = start.rows;
    // One row is held back, because the last row of a table is marked as such.
    let held: Row[] = [];
    for (let received = await scan.next(); received.length > 0; received = await scan.next()) {
      const rows = held.concat(received);
      held = rows.splice(-1);
      const last = rows.at(-1);
      if (last === undefined) continue;
      const first = rows.splice(0, count === 0 ? 1 : 0);
      count += first.length + rows.length;
      this.#progress.setTable(oid, { rows: count, order: table.order, lastKey: table.format.keyOf(last) });
      this.#report(table, count);
      yield [...this.#reads(table, first, 'first_in_data_collection'), ...this.#reads(table, rows, 'true')];
    }
    this.#progress.setTable(oid, null);
    this.#report(table, count + held.length);
    yield this.#reads(table, held, this.#progress.pending.size === 0 ? 'last' : 'last_in_data_collection');
  }

  #reads(table: SnapshotTable, rows: readonly Row[], marker: Transaction['snapshot']): Change[] {
    const { lsn, timeMicros } = this.#snapshot;
    const transaction = { id: null, timeMicros, previousCommitLsn: null, snapshot: marker };
    return rows.map((after) => ({ op: 'r', table: table.format, transaction, lsn, before: undefined, after }));
  }

  #report({ format, estimatedRows }: SnapshotTable, count: number): void {
    const estimate = Math.max(count, estimatedRows);
    this.#context.gauge('postgres_snapshot_tables_remaining', this.#progress.pending.size);
    this.#context.gauge('postgres_snapshot_table_rows_read', count);
    this.#context.gauge('postgres_snapshot_table_rows_estimated', estimate);
    this.#context.starting(`snapshot of ${displayName(format.layout)}: ${count} of about ${estimate} rows`);
  }
}
