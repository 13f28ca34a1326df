// What `millrace mirror resume --accept-loss` does with stopped partitions. A mirror stops copying a partition when its source no
// longer continues the copy, for example because retention has deleted records before they were copied (`Stop` in ../errors.ts).
// Say the copy has reached offset 100, and the source now starts at 150. Accepting the loss restarts the copy at 150.

import { invalidRequest, messageOf, type Stop } from '../errors.js';
import type { MirrorPorts } from '../ports.js';
import { resultFor, sourceOffsets } from '../source/logs.js';
import { type Change, type CopiedPartition, type Definition, keys } from '../store.js';

/**
 * Whether the partition can go on after this stop. A mirror in `link` mode keeps the source's offsets, so it can only skip
 * forward, past records that the source has deleted (`trimmed`). One in `aggregate` mode gives records new offsets, and can
 * continue from anywhere.
 */
export function canContinue({ mode }: Definition, { reason }: Stop): boolean {
  return mode === 'aggregate' || reason === 'trimmed';
}

/**
 * Moves stopped partitions to where the source can be read again, and dismisses warnings. Stops are never just retried: the
 * evidence of a truncation may be gone by then.
 */
export async function acceptLoss(ports: MirrorPorts): Promise<void> {
  const { mirror, store } = ports;
  const states = new Map(store.partitionsOf(mirror).map((each) => [each, store.partition(each)]));
  const movable = [...states].flatMap(([each, { stop }]) =>
    stop !== undefined && stop.reason !== 'recreated' && canContinue(mirror, stop) ? [each] : [],
  );
  const starts = await logStartsOf(ports, movable);
  await store.updateInSteps(() =>
    [...states].flatMap(([each, state]): Change[] => {
      const { stop, warning, ...kept } = state;
      const start = starts.get(each);
      if (store.partition(each) !== state || store.copy(mirror.sourceClusterId, each.topic)?.id !== each.copy.id) return [];
      if (stop === undefined) return warning === undefined ? [] : [[keys.partition(each), kept]];
      // There is no offset to continue from if the source's topic was deleted and created again. Deleting the stored record that
      // ties it to the local topic (`each.copy`) makes the mirror discover it as a new topic.
      if (start === undefined) return canContinue(mirror, stop) ? [[keys.copy(each.copy), null]] : [];
      const restart = { count: (state.restart?.count ?? 0) + 1, offset: Math.max(start, stop.commonEnd ?? 0) };
      return [[keys.partition(each), { ...kept, restart, sourceEpoch: undefined }]];
    }),
  );
}

async function logStartsOf(
  { source }: MirrorPorts,
  partitions: readonly CopiedPartition[],
): Promise<Map<CopiedPartition, number>> {
  if (partitions.length === 0) return new Map();
  try {
    const starts = await sourceOffsets(source, await source.metadata(), partitions, 'start');
    return new Map(partitions.map((each) => [each, resultFor(starts, each)]));
  } catch (error) {
    throw invalidRequest(`cannot find out where the source's partitions start: ${messageOf(error)}`);
  }
}
