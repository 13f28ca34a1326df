import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

// Runs in a child process, because the bugs this test looks for abort the process.
it('doorbells, wake-ups and workers can close in any order', async () => {
  const script = fileURLToPath(new URL('./workers/closing.mjs', import.meta.url));
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [script]);
  expect([stdout, stderr]).toEqual(['done\n', '']);
});
