import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { sharedNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();

const main = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url));
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  const node = await sharedNode();
  env = { ...process.env, MILLRACE_BOOTSTRAP: node.gateway };
});

test('reports unreadable stdin and exits with 1', async () => {
  const unreadable = openSync(join(await newDirectory(), 'input'), 'w');
  const args = [main, 'produce', 'lines'];
  const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8', stdio: [unreadable, 'pipe', 'pipe'] });
  closeSync(unreadable);
  expect({ status, stderr }).toEqual({
    status: 1,
    stderr: expect.stringContaining('millrace: stdin: EBADF: bad file descriptor, read; 0 records written'),
  });
});

test('a broken invariant exits with 13 and prints a stack trace', () => {
  // Set the clock to before year 0, which is not a valid record timestamp.
  const args = ['--import', 'data:text/javascript,Date.now = () => -1e14', main, 'produce', 'lines'];
  const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8', input: 'a line\n' });
  expect({ status, stderr }).toEqual({ status: 13, stderr: expect.stringMatching(/BrokenInvariant: a timestamp .*\n +at /) });
});
