import type { InspectedBatch } from '../../native/inspection.js';

/** A batch as printed by `log dump`. */
export interface DumpRow {
  readonly topic: string;
  readonly partition: number;
  readonly base: number;
  readonly last: number;
  readonly epoch: number;
  readonly crc: number;
  /** Base offset of the segment that contains the batch. */
  readonly segment: number;
  readonly position: number;
  /** Path of the segment file, relative to the data directory. */
  readonly file: string;
}

export function dumpRow(batch: InspectedBatch): DumpRow {
  const { topic, topicId, partition, base, last, leaderEpoch, crc, segment, position } = batch;
  const file = `topics/${topicId}-${partition}/${String(segment).padStart(20, '0')}.log`;
  return { topic, partition, base, last, epoch: leaderEpoch, crc, segment, position, file };
}
