import { once } from 'node:events';
import { expect, test } from 'vitest';
import { ConsumeTracker } from './consume-tracker.js';

test('exits on idle once caught up, and marks the read incomplete if the node does not respond', async () => {
  const scenarios = [[async () => true], [async () => false, async () => true], [async () => Promise.reject(new Error('away'))]];
  const results = [];
  for (const row of scenarios) {
    const tracker = new ConsumeTracker(Number.POSITIVE_INFINITY, 1, () => (row.shift() ?? (async () => false))());
    tracker.startIdleTimer();
    await once(tracker.signal, 'abort');
    results.push([tracker.isIncomplete, row.length]);
  }
  expect(results).toEqual([
    [false, 0],
    [false, 0],
    [true, 0],
  ]);
});
