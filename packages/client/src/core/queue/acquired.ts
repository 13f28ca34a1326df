import type { AcquiredPartition } from '@millrace/protocol/proto/generated/messages';
import type { BatchRecord } from '@millrace/protocol/records/iterate';
import { checkCrc, decompressRecords, hasNoRecords, parseBatchHeader, StoredRecords } from '../consumer/batch.js';
import type { Context } from '../context.js';

// Decodes what a queue worker (queue.ts), a member of a share group, has acquired from one partition. The node sends whole stored
// batches, and the ranges of offsets that it has locked for this worker. A batch may cover offsets 0 to 99 while only 10 to 12
// are acquired, so the other records are dropped here.

export interface AcquiredRecords {
  readonly records: readonly { readonly record: BatchRecord; readonly deliveryCount: number }[];
  /** Acquired offsets that have no record, because compaction has removed it. Both ends are inclusive. */
  readonly gaps: readonly (readonly [first: number, last: number])[];
}

/** Picks the acquired records out of their batches. Throws if a batch is corrupt or its codec cannot be loaded. */
export async function readAcquired(
  acquired: AcquiredPartition,
  context: Context,
  prepare: (records: StoredRecords) => Promise<void>,
): Promise<AcquiredRecords> {
  const { ranges } = acquired;
  const from = ranges[0]?.first ?? 0;
  const limit = (ranges.at(-1)?.last ?? 0) + 1;
  const stored: BatchRecord[] = [];
  for (let rest = acquired.batches; rest.length > 0;) {
    const header = parseBatchHeader(rest, acquired);
    const batch = rest.subarray(0, header.size);
    rest = rest.subarray(header.size);
    checkCrc(batch, header, acquired, context);
    if (hasNoRecords(header)) continue;
    const records = new StoredRecords(header, await decompressRecords(batch, header, acquired, context), from, limit, acquired);
    await prepare(records);
    const read = records.reader();
    for (let record = read(); record !== undefined; record = read()) stored.push(record);
  }
  const records: AcquiredRecords['records'][number][] = [];
  const gaps: [number, number][] = [];
  let index = 0;
  for (const { first, last, deliveryCount } of ranges) {
    let next = first;
    for (let record = stored[index]; record !== undefined && record.offset <= last; record = stored[++index]) {
      if (record.offset < first) continue;
      if (record.offset > next) gaps.push([next, record.offset - 1]);
      records.push({ record, deliveryCount });
      next = record.offset + 1;
    }
    if (next <= last) gaps.push([next, last]);
  }
  return { records, gaps };
}
