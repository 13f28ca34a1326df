// `millrace cluster voters` and `ok-to-stop` on five real nodes in three racks, and the procedure of docs/operating/upgrading.md.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '#paths';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const racks = ['a', 'a', 'a', 'b', 'c'];
const patience = { timeout: 60_000, interval: 200 };
let cluster: ProcessCluster;
let client: Client;
const cli = (...args: string[]) => commandsAt(cluster.gateways.join()).run(['cluster', ...args]);
const voters = async () => JSON.parse((await cli('voters', '--json')).stdout || '{}').current as number[] | undefined;
const refusal = (text: string) => ({ status: 1, stderr: expect.stringContaining(text) });

beforeAll(async () => {
  const optionsOf = (nodeId: number) => ['--rack', racks[nodeId - 1] ?? ''];
  cluster = await ProcessCluster.plan(await newDirectory(), { size: 5, votersCount: 3, optionsOf });
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
  client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: 6 });
  return () => client.close();
}, 120_000);

test('the documented procedure upgrades every node under load, and no request fails', async () => {
  const page = readFileSync(join(root, 'docs/operating/upgrading.md'), 'utf8');
  const script = /```sh\n(.*?)```/s.exec(page)?.[1] ?? '';
  const bin = await newDirectory();
  const install = (name: string, body: string) => writeFileSync(join(bin, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  install('millrace', `exec "${process.execPath}" "${join(root, 'dist/cli/main.js')}" "$@" --bootstrap ${cluster.gateways}`);
  // This `ssh` asks the test to restart the node, and waits for its response.
  install('ssh', 'echo "restart $1"; read -r response');
  const load = new SdkLoad(client, 't', 6);
  await load.progress();
  const env = { ...process.env, PATH: `${bin}:${process.env['PATH']}` };
  const shell = spawn('sh', ['-c', script], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(shell, 'close');
  const restarts = [];
  for await (const line of createInterface(shell.stdout)) {
    const nodeId = Number(/^restart node(\d)/.exec(line)?.[1] ?? 0);
    if (nodeId === 0) continue;
    await restarts.at(-1);
    expect(await cluster.node(nodeId).kill('SIGTERM')).toBe(0);
    const { counts } = await client.admin.describeCluster();
    expect(counts).toMatchObject({ underMinIsr: 0, offline: 0 });
    // The script continues before the node has started, so only `ok-to-stop` holds back the next restart.
    restarts.push(cluster.start(nodeId));
    shell.stdin.write('\n');
  }
  expect([await exited, (await Promise.all(restarts)).length]).toEqual([[0, null], 5]);
  await load.progress();
  await load.finish();
}, 300_000);

test('the voters of a cluster that grew spread over its racks, and follow the choices of an operator', async () => {
  await expect.poll(async () => (await voters())?.slice(1), patience).toEqual([4, 5]);
  expect(await cli('voters', '--set', '1,2,4')).toMatchObject(refusal('a majority would be in the rack a'));
  expect(await cli('voters', '--count', '5')).toMatchObject({ status: 0, stdout: expect.stringContaining('voters: 1,2,3,4,5') });
  expect(await cli('voters', '--set', '1,2,3', '--force')).toMatchObject({ status: 0 });
  expect(await cli('ok-to-stop', '--rack', 'a', '--wait')).toMatchObject(refusal('waiting cannot help the quorum'));
  expect(await cli('voters', '--set', '2,4,5')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('operator chose 2,4,5'),
  });
  const reported = async (nodeId: number) => Object.fromEntries(await metricsOf(`http://${cluster.addressesOf(nodeId).gateway}`));
  await expect
    .poll(() => reported(1), patience)
    .toMatchObject({ millrace_voter: 0, 'millrace_cluster_voters{state="active"}': 3 });
  await expect.poll(() => reported(4), patience).toMatchObject({ millrace_voter: 1 });
  expect(await cli('ok-to-stop', '--rack', 'a')).toMatchObject({ status: 0, stdout: 'ok to stop nodes 1,2,3\n' });
}, 300_000);

test('a frozen node and a single replica each keep another node from stopping', async () => {
  await client.admin.createTopic('single', { partitions: 1, replicationFactor: 1 });
  const holder = String((await client.admin.describeTopic('single')).partitions[0]?.leaderId);
  expect(await cli('ok-to-stop', holder, '--wait')).toMatchObject(refusal('--ignore-topic'));
  expect(await cli('ok-to-stop', holder, '--ignore-topic', 'single')).toMatchObject({ status: 0 });
  await client.admin.deleteTopic('single');

  // Every partition has a replica on each of the nodes 4 and 5. The controller must not be the node that freezes.
  const { controllerId } = await client.admin.describeCluster();
  const [frozen, other] = controllerId === 4 ? [5, 4] : [4, 5];
  process.kill(cluster.node(frozen).pid, 'SIGSTOP');
  const response = await fetch(`http://${cluster.addressesOf(1).gateway}/api/v1/cluster/ok-to-stop?nodes=${other}`);
  expect(await response.json()).toMatchObject({
    isOk: false,
    unavailable: [frozen],
    partitionsCount: 6,
    quorum: { remaining: [2] },
  });
  expect(await cli('ok-to-stop', String(other), '--wait', '--timeout', '1')).toMatchObject(refusal(`node ${frozen} is down`));
  const waiting = cli('ok-to-stop', String(other), '--wait');
  process.kill(cluster.node(frozen).pid, 'SIGCONT');
  expect(await waiting).toMatchObject({ status: 0 });
}, 300_000);
