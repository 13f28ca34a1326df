import { join } from 'node:path';
import { type Client, connect, defineTopic } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster, reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyClock } from '../../support/faulty-clock.mjs';
import { metricsOf, valuesBy } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { initSecure, startInitialized } from '../../support/security/init.js';

// Node 1 has a wrong clock. It founds each cluster, so it is also the controller. Every topic has a partition on each node.

removeDirectoriesAfterwards();
afterEach(killAll);

const dayMs = 86_400_000;
const patience = { timeout: 90_000, interval: 250 };
const timeoutMs = 240_000;
const groups = ['a', 'b', 'c', 'd', 'e', 'f'];

async function startCluster(size: number, offsetMs: number) {
  const directory = await newDirectory();
  const options = ['--offsets-retention-check-interval-ms', '200', '--offsets-topic-num-partitions', '3'];
  const cluster = await ProcessCluster.plan(directory, { size, votersCount: size === 2 ? 1 : size, options });
  const clock = new FaultyClock(join(directory, 'clock'), offsetMs);
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId, nodeId === 1 ? { env: clock.env } : {})));
  const client = await connect(cluster.gateways);
  const problemsOn = async (nodeId: number) =>
    Object.keys(valuesBy('reason', 'millrace_clock_problem', await metricsOf(cluster.node(nodeId).url)));
  return { cluster, clock, client, problemsOn };
}

/** Writes two segments to each partition. Returns the timestamps that the leaders report. */
async function fill(client: Client, topic: string, partitions: number, configs: object, ageMs = 0): Promise<readonly number[]> {
  await client.admin.createTopic(topic, { partitions, configs: { 'segment.bytes': '1000', ...configs } });
  const producer = client.producer({ compression: 'none' });
  const timestamps: number[] = [];
  for (let index = 0; index < 2 * partitions; index++) {
    const record = { topic, partition: index % partitions, value: 'x'.repeat(900), timestamp: Date.now() - ageMs };
    timestamps.push((await producer.send(record)).timestamp);
  }
  return timestamps;
}

const logStartsOf = async (client: Client, topic: string) =>
  (await client.admin.listOffsets(topic, 'beginning')).map(({ offset }) => offset);

/** Returns once every leader has applied its retention limits. */
async function untilRetentionHasRun(client: Client, topic: string, partitions: number, limit: 'age' | 'size'): Promise<void> {
  await fill(client, topic, partitions, limit === 'size' ? { 'retention.bytes': '1' } : {}, 8 * dayMs);
  await expect.poll(() => logStartsOf(client, topic), patience).toEqual(Array(partitions).fill(1));
}

async function writeFreshData(client: Client): Promise<void> {
  const startedMs = Date.now();
  await fill(client, 'created', 3, {});
  const stamped = await fill(client, 'stamped', 3, { 'message.timestamp.type': 'LogAppendTime' });
  expect(stamped.filter((ms) => Math.abs(ms - startedMs) > dayMs)).toEqual([]);
  for (const group of groups) await client.admin.commitOffsets(group, [{ topic: 'created', partition: 0, offset: 1 }]);
}

async function expectNothingLost(client: Client, canary: string): Promise<void> {
  await untilRetentionHasRun(client, canary, 3, 'age');
  for (const topic of ['created', 'stamped']) expect(await logStartsOf(client, topic)).toEqual([0, 0, 0]);
  for (const group of groups) expect((await client.admin.fetchOffsets(group)).get('created')?.size).toBe(1);
}

test.each([30, -30])(
  "a node that starts %d days off uses the majority's time, says so, and costs nothing",
  async (days) => {
    const { cluster, clock, client, problemsOn } = await startCluster(3, days * dayMs);
    await writeFreshData(client);
    await expectNothingLost(client, 'old');
    const sentence = `the clock of node 1 is 30 days 0 h ${days > 0 ? 'ahead of' : 'behind'} the cluster's time`;
    for (const nodeId of [1, 2]) {
      await expect.poll(() => cluster.node(nodeId).log.join(), patience).toContain(sentence);
      expect(await commandsAt(cluster.node(nodeId).gateway).status()).toContain(sentence);
    }
    expect([await problemsOn(1), await problemsOn(2)]).toEqual([['skewed'], []]);

    // The other nodes now judge what node 1 has stamped, and node 1 returns to data that they have stamped.
    await cluster.node(1).kill('SIGTERM');
    await expectNothingLost(client, 'older');
    await cluster.start(1, { env: clock.env });
    await client.admin.electLeaders();
    await expectNothingLost(client, 'oldest');
    clock.set(0);
    await expect.poll(() => problemsOn(1), patience).toEqual([]);
    await client.close();
  },
  timeoutMs,
);

test(
  'a clock that jumps back in a running node is reported, and its node still accepts and stamps records',
  async () => {
    const { clock, client, problemsOn } = await startCluster(3, 0);
    clock.set(-30 * dayMs);
    await expect.poll(() => problemsOn(1), patience).toEqual(['skewed']);
    await writeFreshData(client);
    await client.close();
  },
  timeoutMs,
);

test(
  'two nodes that disagree expire only by size, until the wrong clock is corrected',
  async () => {
    const { cluster, clock, client, problemsOn } = await startCluster(2, 30 * dayMs);
    await fill(client, 'fresh', 2, {});
    await fill(client, 'old', 2, {}, 8 * dayMs);
    for (const group of groups) await client.admin.commitOffsets(group, [{ topic: 'fresh', partition: 0, offset: 1 }]);
    await untilRetentionHasRun(client, 'large', 2, 'size');
    expect([await logStartsOf(client, 'fresh'), await logStartsOf(client, 'old')].flat()).toEqual([0, 0, 0, 0]);
    expect([await problemsOn(1), await problemsOn(2)]).toEqual([['unconfirmed'], ['unconfirmed']]);
    await expect.poll(() => cluster.node(2).log.join(), patience).toContain('no majority of the nodes has confirmed the clock');
    clock.set(0);
    await expect.poll(() => logStartsOf(client, 'old'), patience).toEqual([1, 1]);
    expect(await logStartsOf(client, 'fresh')).toEqual([0, 0]);
    await client.close();
  },
  timeoutMs,
);

test(
  'if a wrong clock fails the TLS handshake between nodes, the other node names the clocks in its log',
  async () => {
    const [root, host] = await Promise.all([newDirectory(), reserveHost()]);
    const [first, second] = [join(root, 'first'), join(root, 'second')];
    const ports = (base: number) => ['kafka', 'gateway', 'peer'].map((name, index) => `--${name}-port=${base + index}`);
    await initSecure(first, '--host', host, ...ports(19110));
    await initSecure(second, '--host', host, ...ports(19120), '--from', first, '--node-id', '2', '--join', `${host}:19112`);
    const node = await startInitialized(first, '--shards', '1');
    const { env } = new FaultyClock(join(root, 'clock'), -30 * dayMs);
    const options = ['--config', join(second, 'millrace.config.json'), '--shards', '1'];
    const failed = startNode(join(second, 'data'), options, { env }).catch((error: Error) => error.message);
    await expect.poll(() => node.log.join(), patience).toContain('and the clocks of both nodes');
    killAll();
    expect(await failed).toContain("check its dates and this machine's clock");
  },
  timeoutMs,
);

test(
  'a running node whose clock jumps outside the dates of the certificates still accepts new connections from other nodes',
  async () => {
    const [root, host] = await Promise.all([newDirectory(), reserveHost()]);
    const [first, second, third] = [join(root, 'first'), join(root, 'second'), join(root, 'third')];
    const ports = (base: number) => ['kafka', 'gateway', 'peer'].map((name, index) => `--${name}-port=${base + index}`);
    const joining = ['--host', host, '--from', first, '--join', `${host}:19112`];
    await initSecure(first, '--host', host, ...ports(19110));
    await initSecure(second, ...joining, ...ports(19120), '--node-id', '2');
    await initSecure(third, ...joining, ...ports(19130), '--node-id', '3');
    const clock = new FaultyClock(join(root, 'clock'));
    const options = ['--config', join(first, 'millrace.config.json'), '--shards', '1'];
    const node = await startNode(join(first, 'data'), options, { env: clock.env });
    const [restarted] = await Promise.all([startInitialized(second, '--shards', '1'), startInitialized(third, '--shards', '1')]);
    clock.set(-30 * dayMs);
    await expect.poll(() => node.log.join(), patience).toContain("behind the cluster's time");
    await restarted.kill('SIGTERM');
    await startInitialized(second, '--shards', '1');
    expect(node.log.join()).not.toContain('TLS failed');
  },
  timeoutMs,
);

test(
  'a single node that has run eight hours ahead repeats its jobs and expires keys again once it is corrected',
  async () => {
    const directory = await newDirectory();
    const clock = new FaultyClock(join(directory, 'clock'), dayMs / 3);
    const online = defineTopic('online', { kind: 'state', partitions: 1, configs: { 'key.ttl.ms': '3000' } });
    const quiet = defineTopic('quiet', { kind: 'state', partitions: 1, configs: { 'key.ttl.ms': '3000' } });
    const start = async () => {
      const node = await startNode(join(directory, 'data'), [], { env: clock.env });
      return { node, client: await connect(node.gateway) };
    };
    const ahead = await start();
    await ahead.client.schedule({ topic: 'ticks', value: 'tick' }, { id: 'tick', everyMs: 1000 });
    await ahead.client.schedule({ topic: 'reminders', value: 'soon' }, { delayMs: 5000 });
    for (let index = 0; index < 20; index++) await ahead.client.update(online, `ahead-${index}`, () => true);
    await ahead.client.update(quiet, 'ahead', () => true);
    await ahead.client.close();
    await ahead.node.kill('SIGTERM');

    clock.set(0);
    const { client } = await start();
    const countOf = async (topic: string) =>
      (await client.admin.listOffsets(topic, 'end')).reduce((sum, { offset }) => sum + offset, 0);
    const ticksCount = await countOf('ticks');
    await expect.poll(() => countOf('ticks'), patience).toBeGreaterThan(ticksCount + 1);
    await expect.poll(() => countOf('reminders'), patience).toBe(1);

    const table = client.table(online);
    await client.update(online, 'gone', () => true);
    const beatAndList = async () => {
      await client.update(online, 'beating', () => true);
      await table.ready();
      return [...table.keys()];
    };
    await expect.poll(beatAndList, patience).toEqual(['beating']);
    expect([await client.get(online, 'gone'), await client.get(online, 'ahead-19')]).toEqual([undefined, undefined]);
    // No later record follows this one.
    await expect.poll(() => client.get(quiet, 'ahead'), patience).toBeUndefined();
    await client.close();
  },
  timeoutMs,
);
