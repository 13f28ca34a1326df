import { gzipSync } from 'node:zlib';
import { type BatchOptions, BatchPlan, type NewRecord } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';

/** One minute ago, and the same for both brokers. It is recent enough that retention does not delete the records. */
export const baseTimestamp = Date.now() - 60_000;

export function batchOf(records: readonly Partial<NewRecord>[], options?: BatchOptions): Buffer {
  const plan = new BatchPlan(
    records.map((record) => ({ timestamp: baseTimestamp, key: null, value: Buffer.from('v'), ...record })),
  );
  const batch = Buffer.alloc(plan.size);
  plan.write(batch, crc32c, options);
  return batch;
}

export const threeRecords = (options?: BatchOptions) => batchOf([{}, {}, {}], options);

/** Builds a batch with one record per timestamp, given relative to `baseTimestamp`. */
export const batchAt = (...times: readonly number[]) => batchOf(times.map((time) => ({ timestamp: baseTimestamp + time })));

/** Modifies a batch and fixes up its length and CRC. */
export function patched(write: (batch: Buffer) => unknown, batch = threeRecords()): Buffer {
  batch.writeInt32BE(batch.length - layout.prefixSize, layout.length);
  write(batch);
  batch.writeUInt32BE(crc32c(batch.subarray(layout.attributes)), layout.crc);
  return batch;
}

export function gzipped(batch: Buffer): Buffer {
  const packed = Buffer.concat([batch.subarray(0, layout.headerSize), gzipSync(batch.subarray(layout.headerSize))]);
  return patched((bytes) => bytes.writeInt16BE(1, layout.attributes), packed);
}
