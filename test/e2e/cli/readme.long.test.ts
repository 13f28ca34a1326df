import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePort, installCommandWrapper, root } from '../../support/cli/command-wrapper.js';
import { blocksOf, runInShell } from '../../support/cli/readme.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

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

test('the cluster of Getting started survives the kill of a leader under load, and stops with its command', {
  timeout: 150_000,
}, async () => {
  const { directory, host, run } = await prepare();
  const { code, stdout, stderr } = await run(blocksOf('Three nodes, and a leader killed under load', 'docs/getting-started.md'));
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
  expect(killed).toMatch(/\n +\d +down /);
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

test('the commands of the first five minutes do not hang when the node fails to start, and show the cause', async () => {
  const directory = await newDirectory();
  const folder = join(directory, 'bin');
  installCommandWrapper(folder, await freePort());
  writeFileSync(join(directory, 'data'), 'no directory');
  const start = blocksOf('The first five minutes', 'docs/getting-started.md').filter((block) => block.includes('test -s'));
  const [first = '', again = ''] = start.map((block) => block.slice(0, block.indexOf('\n', block.indexOf('test -s'))));
  const second = again.slice(again.indexOf('millrace start'));
  const { stdout } = await runInShell(directory, [`PATH="${folder}:$PATH"`, first, 'echo "=== "', second, 'echo ended']);
  expect(stdout).toMatch(/lock the data directory.*\n=== \n(.*\n)*.*lock the data directory.*\nended\n$/);
});

/** The time limit of the examples that measure the machine, which take minutes when it is busy. */
const slowMs = 400_000;

test("the README's commands for a bare-metal host start a node on two drives, with the settings from tune", {
  timeout: slowMs + 30_000,
}, async () => {
  const [directory, port] = await Promise.all([newDirectory(), freePort()]);
  installCommandWrapper(join(directory, 'node_modules/.bin'), port);
  const [commands = ''] = blocksOf('Bare-metal hosts');
  const { code, stdout, stderr } = await runInShell(
    directory,
    [
      'set -e',
      // The last command runs until it is stopped.
      commands.replace(/^(millrace start .*?) +#.*$/m, '$1 &'),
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

test("the README's load test measures both protocols, and compares them in a report", { timeout: slowMs + 30_000 }, async () => {
  const directory = await newDirectory();
  const node = await startNode(join(directory, 'data'), []);
  installCommandWrapper(join(directory, 'node_modules/.bin'), Number(new URL(node.url).port));
  const [commands = ''] = blocksOf('Load testing');
  const { code, stdout, stderr } = await runInShell(
    directory,
    ['set -e', commands.replace('127.0.0.1:9092', node.kafka)],
    slowMs,
  );
  expect(code, stderr).toBe(0);
  expect(stdout).toMatch(/\nMillrace, WebSocket .* passed\nMillrace, Kafka protocol .* passed\n/);
  expect(readFileSync(join(directory, 'report.html'), 'utf8')).toMatch(/Millrace, WebSocket[\s\S]*Millrace, Kafka protocol/);
});
