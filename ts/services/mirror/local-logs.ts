// Reads the offsets of a mirror's partitions in this cluster, as opposed to the cluster that it copies, and aborts their open
// transactions. Such a transaction was copied without its marker, and would block `read_committed` consumers if that never came.

import type { Admin } from '@millrace/client';
import { concatBytes } from '@millrace/common/bytes';
import { slicesOf } from '@millrace/common/collections';
import { partitionKey, type TopicPartition } from '@millrace/protocol/ids';
import { abortMarkerAt } from '@millrace/protocol/records/batches';
import type { CopiedPartition, TopicCopy } from './store.js';

const uncommitted = { isolation: 'read_uncommitted' } as const;
const concurrentTopicsMax = 32;

/** The log start offset or the high watermark. */
export async function localOffset(admin: Admin, { topic, partition }: TopicPartition, at: 'beginning' | 'end'): Promise<number> {
  const [found] = await admin.listOffsets(topic, at, [partition], uncommitted);
  if (found === undefined || found.error !== undefined) throw found?.error ?? new Error('the partition does not exist');
  return found.offset;
}

/** High watermarks by `partitionKey`. Partitions whose leader does not respond are omitted. */
export async function localEnds(admin: Admin, copies: readonly TopicCopy[]): Promise<ReadonlyMap<string, number>> {
  const ends = new Map<string, number>();
  const lookUp = async ({ topic }: TopicCopy) => {
    const listed = await admin.listOffsets(topic, 'end', [], uncommitted).catch(() => []);
    for (const { partition, offset, error } of listed)
      if (error === undefined) ends.set(partitionKey({ topic, partition }), offset);
  };
  for (const slice of slicesOf(copies, concurrentTopicsMax)) await Promise.all(slice.map(lookUp));
  return ends;
}

/** Appends an abort marker for each open transaction, using only offsets below `limit`. Returns the new log end. */
export async function abortOpenTransactions(
  admin: Admin,
  target: CopiedPartition,
  limit = Number.MAX_SAFE_INTEGER,
): Promise<number> {
  const { topic, partition, copy } = target;
  for (;;) {
    const end = await localOffset(admin, target, 'end');
    const open = (await admin.listOpenTransactions(topic, partition)).slice(0, Math.max(0, limit - end));
    if (open.length === 0) return end;
    const markers = open.map(({ producerId, producerEpoch }, index) => abortMarkerAt(end + index, producerId, producerEpoch));
    await admin.importBatches({ topic, topicId: copy.topicId, partition, expectedEndOffset: end, batches: concatBytes(markers) });
  }
}
