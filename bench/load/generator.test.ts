import { expect, test } from 'vitest';
import { repeatDuring } from './generator.js';

/** Simulates a run that ends once `lastRepetition` concurrent repetitions have started. */
async function repeatDuringRun(lastRepetition: number): Promise<readonly number[]> {
  let endRun: () => void = () => undefined;
  const run = new Promise<void>((resolve) => {
    endRun = resolve;
  });
  let count = 0;
  return repeatDuring(run, async () => {
    count += 1;
    if (count === lastRepetition) endRun();
    await new Promise((resolve) => setImmediate(resolve));
    return count;
  });
}

test('drops a repetition that outlasts the run, unless it is the only one', async () => {
  expect(await repeatDuringRun(3)).toEqual([1, 2]);
  expect(await repeatDuringRun(1)).toEqual([1]);
});

test('propagates the failure of the run', async () => {
  await expect(repeatDuring(Promise.reject(new Error('the producer ended')), async () => 1)).rejects.toThrow('the producer');
});
