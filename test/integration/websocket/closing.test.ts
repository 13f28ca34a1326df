import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

// Runs in a child process, because the failure being tested for aborts the process.
test('a worker that serves sockets shuts down without aborting the process', async () => {
  const script = fileURLToPath(new URL('./workers/closing.mjs', import.meta.url));
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [script]);
  expect([stdout, stderr]).toEqual(['done\n', '']);
});
