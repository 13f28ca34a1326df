import type { Offset } from '@millrace/protocol/offset';
import { BatchPlan, type NewRecord } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits, BatchHeader, hasValidCrc, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import type { MemoryShard, StoredBatch } from './memory-shard.js';

/** Stores a real batch, whose records have the base offset as their timestamp. A marker's one record has the value `marker`. */
export function storeValues(
  shard: MemoryShard,
  handle: number,
  values: readonly (string | Omit<NewRecord, 'timestamp'>)[],
  transaction?: StoredBatch['transaction'],
): StoredBatch {
  const { end, leaderEpoch } = shard.partition(handle);
  const plan = new BatchPlan(
    values.map((value) => ({
      timestamp: end,
      ...(typeof value === 'string' ? { key: null, value: Buffer.from(value) } : value),
    })),
  );
  const bytes = new Uint8Array(plan.size);
  const control = transaction?.isCommit === undefined ? 0 : attributeBits.control;
  const producer = transaction && {
    attributes: attributeBits.transactional | control,
    producerId: BigInt(transaction.producerId),
    producerEpoch: 0,
  };
  plan.write(bytes, crc32c, { baseOffset: end as Offset, leaderEpoch, ...producer });
  return shard.store(handle, values.length, bytes, end, transaction);
}

export function storeMarker(shard: MemoryShard, handle: number, producerId: number, isCommit: boolean): StoredBatch {
  return storeValues(shard, handle, ['marker'], { producerId, isCommit });
}

/** The records in whole batches, apart from markers, as a client decodes them. Throws if a batch is invalid. */
export function recordsIn(batches: Uint8Array): readonly { readonly offset: number; readonly value: string }[] {
  const records: { offset: number; value: string }[] = [];
  for (let rest = batches; rest.length > 0;) {
    const header = BatchHeader.parse(rest);
    if (!header.ok || !hasValidCrc(rest, header.value, crc32c)) throw new Error('invalid batch');
    for (const record of header.value.isControl ? [] : iterateRecords(header.value, recordsOf(rest, header.value))) {
      if (!record.ok) throw new Error(record.error);
      records.push({ offset: record.value.offset, value: Buffer.from(record.value.value ?? []).toString() });
    }
    rest = rest.subarray(header.value.size);
  }
  return records;
}
