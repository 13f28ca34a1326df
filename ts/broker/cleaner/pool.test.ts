import { Piscina } from 'piscina';
import { expect, test } from 'vitest';
import { CleanerPool } from './pool.js';

test('a thread that cannot start fails its pass, and the next pass gets a new pool', async () => {
  const filenames = ['file:///no/such/worker.js', 'data:text/javascript,export default () => ({ outcome: "complete" })'];
  const pool = new CleanerPool(1, async () => new Piscina({ filename: filenames.shift() ?? '', minThreads: 0, maxThreads: 1 }));
  const task = { planId: 1, limits: { mapSizeMax: 0, outputSizeMax: 0 } };
  expect(await pool.run(task)).toMatchObject({
    outcome: 'failed',
    problem: expect.stringContaining("the cleaner's thread failed"),
  });
  expect(await pool.run(task)).toEqual({ outcome: 'complete' });
  await pool.close();
});
