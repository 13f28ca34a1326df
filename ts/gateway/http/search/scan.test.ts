import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { scanBatches } from './scan.js';

/** Runs one scan over a batch of 1,000 records and returns how many it checked. Parsing takes `parseMs`, and each record 1 ms. */
function scannedCount(parseMs: number): number | undefined {
  const plan = new BatchPlan(Array.from({ length: 1000 }, () => ({ timestamp: 1, key: null, value: Uint8Array.of(97) })));
  const batches = new Uint8Array(plan.size);
  plan.write(batches, crc32c);
  const range = { start: 0, end: 1000, isBackward: false, time: 0, futureMs: 2, fromMs: 0, toMs: 2 };
  const task = { ...range, partition: 0, batches, query: 'absent', keys: undefined, countMax: 10, schemas: new Map() };
  let readingsCount = 0;
  const monotonicMs = () => (readingsCount++ === 0 ? 0 : parseMs + readingsCount);
  return scanBatches(task, { decompress: () => expect.unreachable(), decode: () => undefined, monotonicMs }).stops.at(-1)?.next;
}

test('a scan stops after 50 ms, but tests records for as long as their batch took to parse', () => {
  expect(scannedCount(0)).toBeCloseTo(50, -1);
  expect(scannedCount(200)).toBeCloseTo(200, -1);
});
