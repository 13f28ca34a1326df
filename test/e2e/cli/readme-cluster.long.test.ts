import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../support/cli/command-wrapper.js';
import { blocksOf, runInShell } from '../../support/cli/readme.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

/** Prepares a folder in which `npm run cluster` and `millrace` use the existing build, on a loopback address of their own. */
async function prepare() {
  const [directory, host] = await Promise.all([newDirectory(), reserveHost()]);
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  expect(scripts.cluster).toBe('exec node tools/bootstrap.mjs cluster');
  const tool = `#!/bin/sh\nexec "${process.execPath}" "${join(root, 'dist/tools/cluster.js')}" "$@" --host ${host}\n`;
  mkdirSync(join(directory, 'bin'));
  writeFileSync(join(directory, 'bin/cluster'), tool, { mode: 0o755 });
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ scripts: { cluster: 'exec bin/cluster' } }));
  const run = (blocks: readonly string[]) =>
    runInShell(directory, [
      `alias millrace="${join(root, 'dist/cli/main.js')}"`,
      ...blocks.map((block) => `echo "=== "\n${block.replaceAll('127.0.0.1', host)}`),
    ]);
  return { directory, host, run };
}

test("the README's cluster survives the kill of a leader under load, and stops with its command", {
  timeout: 150_000,
}, async () => {
  const { directory, host, run } = await prepare();
  const { code, stdout, stderr } = await run(blocksOf('Three nodes, and a leader killed under load'));
  expect(code, stderr).toBe(0);
  const [, started, killed, restarted] = stdout.split('=== \n');
  for (const index of [0, 1, 2])
    expect(started).toMatch(
      new RegExp(`node ${index + 1}: pid \\d+, Kafka ${host}:${9092 + index}, console http://${host}:${9080 + index}/`),
    );
  expect(started).toContain('created payments: 1 partition, replication factor 3');
  expect(started).toContain('in a quorum of 3 voters');
  expect(stderr).toMatch(/500000 records written to topic 'payments' and acknowledged/);
  expect(killed).toContain('every record is there, once and in order\n');
  expect(killed).toMatch(/\n +\d +fenced /);
  expect(killed).toMatch(/\npayments +0 +under-replicated /);
  expect(restarted).toMatch(/node \d is running again/);
  expect(restarted).toMatch(/\npayments +0 +\d +elected\n/);
  const log = readFileSync(join(directory, 'cluster.log'), 'utf8');
  expect(log).toMatch(/node \d was killed by SIGKILL\nstill running: \d, \d\. To start it again: npm run cluster -- restart\n/);
  expect(log).toMatch(/all nodes have stopped.*\n$/);
  expect(readdirSync(join(directory, 'cluster-data')).filter((name) => /\.(pid|sock)$/.test(name))).toEqual([]);
});

test('if one node cannot start, npm run cluster says why and stops the others', async () => {
  const { directory, run } = await prepare();
  mkdirSync(join(directory, 'cluster-data'));
  writeFileSync(join(directory, 'cluster-data/node-2'), 'not a directory');
  const { code, stdout, stderr } = await run(['npm run cluster']);
  expect(stdout).toMatch(/node 2 exited with code \d+: .*data directory/);
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('the cluster did not start') });
  expect(readdirSync(join(directory, 'cluster-data')).filter((name) => name.endsWith('.pid'))).toEqual([]);
});
