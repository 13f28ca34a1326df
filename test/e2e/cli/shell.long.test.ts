import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { imitateClone, runInShell } from '../../support/cli/readme.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('if one node cannot start, npm run cluster says why and stops the others', async () => {
  const directory = await newDirectory();
  imitateClone(directory, await reserveHost());
  mkdirSync(join(directory, 'cluster-data'));
  writeFileSync(join(directory, 'cluster-data/node-2'), 'not a directory');
  const { code, stdout, stderr } = await runInShell(directory, ['npm run cluster']);
  expect(stdout).toMatch(/node 2 exited with code \d+: .*data directory/);
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('the cluster did not start') });
  expect(readdirSync(join(directory, 'cluster-data')).filter((name) => name.endsWith('.pid'))).toEqual([]);
});

/** Measuring the machine takes minutes when it is busy. */
const slowMs = 400_000;

test('doctor, tune and start bring up a node on two drives, with the settings from tune', {
  timeout: slowMs + 30_000,
}, async () => {
  const [directory, port] = await Promise.all([newDirectory(), freePort()]);
  installCommandWrapper(join(directory, 'node_modules/.bin'), port);
  const { code, stdout, stderr } = await runInShell(
    directory,
    [
      'set -e',
      'PATH=node_modules/.bin:$PATH',
      'mkdir drive1 drive2',
      'millrace doctor --data drive1,drive2',
      'millrace tune --data drive1,drive2',
      'millrace start --data drive1,drive2 &',
      `until curl -sf http://127.0.0.1:${port}/readyz; do kill -0 $!; sleep 0.1; done`,
      'millrace drive list',
      'kill $!; wait $!',
    ],
    slowMs,
  );
  expect(code, stderr).toBe(0);
  expect(stdout).toMatch(/drives .*drive1 and .*drive2 are both on/);
  expect(stdout).toMatch(/Profile written to .*drive1\/hardware-profile\.json/);
  expect(stderr).toContain('hardware-profile.json');
  expect(stdout).toMatch(/drive1 +online.*\n.*drive2 +online/);
});
