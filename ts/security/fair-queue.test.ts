import { expect, test } from 'vitest';
import { FairQueue } from './fair-queue.js';

/** Each task's name starts with its network. Returns the names in the order in which the tasks ran, and the results. */
async function run(queue: FairQueue, names: readonly string[]) {
  const started: string[] = [];
  let [runningCount, runningCountMax] = [0, 0];
  const task = async (name: string) => {
    started.push(name);
    runningCountMax = Math.max(runningCountMax, ++runningCount);
    await new Promise(setImmediate);
    runningCount -= 1;
    return name;
  };
  const results = await Promise.all(names.map((name) => queue.run(name.charAt(0), () => task(name))));
  return { started, results, runningCountMax };
}

test('networks take turns, and no more tasks run at once than allowed', async () => {
  const names = ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'b2'];
  const started = ['a1', 'a2', 'a3', 'b1', 'a4', 'b2', 'a5'];
  expect(await run(new FairQueue(2, 10), names)).toEqual({ started, results: names, runningCountMax: 2 });
});

test('a full queue drops the newest task of the network with the most, and has its capacity again afterwards', async () => {
  const queue = new FairQueue(1, 3);
  for (let round = 0; round < 2; round++) {
    const { results } = await run(queue, ['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'c1', 'd1']);
    expect(results).toEqual(['a1', 'a2', undefined, undefined, undefined, 'b1', 'c1', undefined]);
  }
});

test('a task that fails does not block the next', async () => {
  const queue = new FairQueue(1, 3);
  await expect(queue.run('a', () => Promise.reject(new Error('broken')))).rejects.toThrow('broken');
  expect(await queue.run('a', async () => 1)).toBe(1);
});
