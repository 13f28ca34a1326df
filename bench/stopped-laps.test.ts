import { expect, test } from 'vitest';
import { ticksPerSecond } from './processes.js';
import { unlessStopped } from './stopped-laps.js';

/** Of tries of six seconds, each with its longest latency and what the host took, in ms: which one counts, and the stops. */
async function kept(...tries: readonly (readonly [number, number])[]): Promise<readonly number[]> {
  let [index, stolen] = [-1, 0];
  const take = async () => {
    const [max_ms = 0, stolenMs = 0] = tries[++index] ?? [];
    stolen += (stolenMs / 1000) * ticksPerSecond;
    return { max_ms, wall_s: 6, index };
  };
  const lap = await unlessStopped(take, () => ({ used: 0, stolen }));
  return [lap.index, lap.stops];
}

test('a lap in which the host stopped the machine is taken again, and not for ever', async () => {
  expect(await kept([103, 100], [4, 10])).toEqual([1, 1]);
  expect(await kept([103, 100], [103, 200], [90, 100], [103, 100], [4, 0])).toEqual([3, 4]);
});

test("a server's own standstill stays, and so does a lap that the host did no harm", async () => {
  expect(await kept([103, 30], [4, 0])).toEqual([0, 0]);
  expect(await kept([12, 300], [4, 0])).toEqual([0, 0]);
});
