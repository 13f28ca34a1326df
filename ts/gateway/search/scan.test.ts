import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { scanBatches } from './scan.js';

/** The offset that one scan of a large batch reaches, if unpacking it takes `unpackMs` and each record a millisecond. */
function scannedCount(unpackMs: number): number | undefined {
  const plan = new BatchPlan(Array.from({ length: 1000 }, () => ({ timestamp: 1, key: null, value: Uint8Array.of(97) })));
  const batches = new Uint8Array(plan.size);
  plan.write(batches, crc32c);
  const range = { start: 0, end: 1000, isBackward: false, time: 0, futureMs: 2, fromMs: 0, toMs: 2 };
  const task = { ...range, partition: 0, batches, query: 'absent', keys: undefined, countMax: 10, schemas: new Map() };
  let readingsCount = 0;
  const monotonicMs = () => (readingsCount++ === 0 ? 0 : unpackMs + readingsCount);
  return scanBatches(task, { decompress: () => expect.unreachable(), decode: () => undefined, monotonicMs }).stops.at(-1)?.next;
}

test('a scan stops after 50 ms, but tests records for as long as their batch took to unpack', () => {
  expect(scannedCount(0)).toBeCloseTo(50, -1);
  expect(scannedCount(200)).toBeCloseTo(200, -1);
});
