import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { ScenarioContext } from '../../harness/scenario.js';
import type { ServerUnderTest } from './servers.js';
import { warmUp } from './warm-up.js';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance'] });
});
afterEach(() => {
  vi.useRealTimers();
});

/** Simulates two-second runs, each faster than the one before. */
async function warmedUp(name: ServerUnderTest['name'], isQuick: boolean, batchSize = 1000) {
  let runs = 0;
  const count = await warmUp({ isQuick } as ScenarioContext, name, { count: 6, batchSize }, async () => {
    vi.advanceTimersByTime(2000);
    runs += 1;
    return { delivered: runs * 100, wall_s: 2 };
  });
  return { runs: runs, count };
}

test('warms up Kafka longest, and sizes a five-second run from the last warm-up rate', async () => {
  expect(await warmedUp('kafka', false)).toEqual({ runs: 15, count: 15 * 50 * 5 });
  expect(await warmedUp('ours', false)).toEqual({ runs: 3, count: 3 * 50 * 5 });
  expect(await warmedUp('kafka', true)).toEqual({ runs: 1, count: 50 });
});

test('limits the batch count so that all runs fit on the disk', async () => {
  expect(await warmedUp('ours', false, 2 ** 28)).toEqual({ runs: 3, count: 4 });
});
