// test/fixtures/old-directory is the data directory of a node of a development build, in format 4. Never regenerate it.

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { unpack } from '../../integration/storage/format/packed-directory.mjs';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const refusal =
  /has format 4, but this release reads only format \d+\. An earlier development build wrote it.*Move the directory aside/;

/** Returns the old directory, and a folder that contains it. */
async function oldDirectory() {
  const parent = await newDirectory();
  const data = join(parent, 'old');
  unpack(fileURLToPath(new URL('../../fixtures/old-directory', import.meta.url)), data);
  return { parent, data };
}

/** The names, contents and change times of everything in a folder. A file that came and went changes its folder's time. */
function stateOf(folder: string) {
  return ['', ...readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()].map((name) => {
    const path = join(folder, name);
    const stats = statSync(path, { bigint: true });
    return [name, stats.ctimeNs, stats.isFile() && createHash('sha256').update(readFileSync(path)).digest('hex')];
  });
}

test.each(['with', 'without'])('a node refuses an old directory %s a lock file, and leaves it untouched', async (lock) => {
  const { parent, data } = await oldDirectory();
  if (lock === 'without') rmSync(join(data, 'lock'));
  const before = stateOf(parent);
  const { code, log } = await startFailingNode(data, ['--quarantine-corrupt']);
  expect({ code, log }).toEqual({ code: 1, log: expect.stringMatching(refusal) });
  expect(log).toContain(data);
  expect(stateOf(parent)).toEqual(before);
});

test('a node with several directories touches none of them if one is old', async () => {
  const { parent, data } = await oldDirectory();
  const current = join(parent, 'current');
  const node = await startNode(current, ['--journal', '4MiB', '--message-size-max', '1MiB']);
  expect(await node.kill('SIGTERM')).toBe(0);
  const before = stateOf(parent);
  for (const other of [current, join(parent, 'absent')]) {
    const { code, log } = await startFailingNode(`${other},${data}`);
    expect({ code, log }).toEqual({ code: 1, log: expect.stringMatching(refusal) });
    expect(log).toContain(`${data}: `);
  }
  expect(stateOf(parent)).toEqual(before);
});

test.each(['log dump', 'log verify', 'cluster recover --data'])(
  'millrace %s refuses an old directory, and leaves it untouched',
  async (command) => {
    const { parent, data } = await oldDirectory();
    const before = stateOf(parent);
    const { status, stderr } = await runInProcess([...command.split(' '), data]);
    expect({ status, stderr }).toEqual({ status: 1, stderr: expect.stringMatching(refusal) });
    expect(stateOf(parent)).toEqual(before);
  },
);

test('millrace doctor fails for an old directory', async () => {
  const { data } = await oldDirectory();
  const { status, stdout } = await runInProcess(['doctor', '--data', data, '--json']);
  expect({ status, stdout }).toEqual({ status: 1, stdout: expect.stringMatching(refusal) });
});
