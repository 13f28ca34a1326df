import { expect, test } from 'vitest';
import type { StoredRecords } from './batch.js';
import { Sampler } from './sampler.js';

// Sampling consumers are tested in test/integration/sdk/charts.test.ts.

/** Passes a batch of one record to the sampler. The key is given as the text that it has in a sample id. */
function selects(sampler: Sampler, offset: number, timestamp: number, key = 'a'): boolean {
  const scans = [{ offset, timestamp, bytes: { subarray: () => [key] } }];
  const omitted: number[] = [];
  const records = { scan: () => () => scans.pop(), omit: (at: number) => omitted.push(at) };
  sampler.thin(records as unknown as StoredRecords, offset);
  return omitted.length === 0;
}

test('a history that exceeds the memory limit forgets only its oldest intervals', () => {
  const [sampler, key] = [new Sampler(10, 1000), 'k'.repeat(1 << 20)];
  for (let offset = 0; offset < 33; offset++) selects(sampler, offset, 10 * offset, key);
  expect([selects(sampler, 33, 251, key), selects(sampler, 34, 1, key)]).toEqual([false, true]);
});

test('a sampler keeps its samples until the position has reached the end of the history', () => {
  const sampler = new Sampler(10, 5);
  selects(sampler, 0, 0);
  sampler.release(4);
  expect(selects(sampler, 1, 1)).toBe(false);
  sampler.release(5);
  expect(selects(sampler, 2, 2)).toBe(true);
});
