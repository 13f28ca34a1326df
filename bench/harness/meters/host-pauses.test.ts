import { expect, test } from 'vitest';
import { retryOnHostPause } from './host-pauses.js';
import { ticksPerSecond } from './processes.js';

/**
 * Simulates six-second attempts, each given as [maximum latency, steal time] in ms. Returns the index of the accepted
 * attempt and the number of host pauses.
 */
async function acceptedAttempt(...attempts: readonly (readonly [number, number])[]): Promise<readonly number[]> {
  let [index, stolen] = [-1, 0];
  const measure = async () => {
    const [max_ms = 0, stolenMs = 0] = attempts[++index] ?? [];
    stolen += (stolenMs / 1000) * ticksPerSecond;
    return { max_ms, wall_s: 6, index };
  };
  const run = await retryOnHostPause(measure, () => ({ used: 0, stolen }));
  return [run.index, run.pauses];
}

test('repeats a run in which the host paused the VM, up to four attempts', async () => {
  expect(await acceptedAttempt([103, 100], [4, 10])).toEqual([1, 1]);
  expect(await acceptedAttempt([103, 100], [103, 200], [90, 100], [103, 100], [4, 0])).toEqual([3, 4]);
});

test('keeps a run if the server itself stalled, or if steal time caused no stall', async () => {
  expect(await acceptedAttempt([103, 30], [4, 0])).toEqual([0, 0]);
  expect(await acceptedAttempt([12, 300], [4, 0])).toEqual([0, 0]);
});
