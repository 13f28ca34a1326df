import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';

// Builds record batches like those that real producers send.

export function batchOf(count: number, valueSize: number, keyOf: (index: number) => Uint8Array | null = () => null): Uint8Array {
  const value = new Uint8Array(valueSize);
  const records = Array.from({ length: count }, (_, index) => ({ timestamp: Date.now(), key: keyOf(index), value }));
  const plan = new BatchPlan(records);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}
