import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Piscina } from 'piscina';
import { expect, onTestFinished, test } from 'vitest';
import { CleanerPool } from './pool.js';

test('a thread that cannot start fails its pass, and the next pass gets a new pool', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-cleaner-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const filename = join(folder, 'worker.mjs');
  const pool = new CleanerPool(1, async () => new Piscina({ filename, minThreads: 0, maxThreads: 1 }));
  const task = { planId: 1, limits: { mapSizeMax: 0, outputSizeMax: 0 } };
  const problem = expect.stringContaining("the cleaner's thread failed");
  expect(await pool.run(task)).toMatchObject({ outcome: 'failed', problem });
  writeFileSync(filename, 'export default () => ({ outcome: "complete" });');
  expect(await pool.run(task)).toEqual({ outcome: 'complete' });
  await pool.close();
});
