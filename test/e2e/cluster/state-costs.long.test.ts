// What a `get` and an `update` cost three nodes, counted for state topics of 1 and of 96 partitions.

import { type Client, connect, partitionForKey, text } from '@millrace/client';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { type MeteredCluster, startMeteredCluster } from '../../support/metered-cluster.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { stateConfigs } from '../../support/state/history.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 60_000, interval: 100 };
const asText = { valueDeserializer: text.deserialize };
const partitionOf = (key: string, partitions: number) => partitionForKey(Buffer.from(key), partitions);
const allKeys = Array.from({ length: 5000 }, (_, index) => `key-${String(index).padStart(4, '0')}`);
/** These are in partition 0 of either topic. */
const keys = allKeys.filter((key) => partitionOf(key, 96) === 0);
const [presentKeys, absentKeys] = [keys.slice(0, 20), keys.slice(20, 40)];

const metrics = {
  'requests of the client': 'millrace_gateway_websocket_requests_total',
  'requests between nodes': 'millrace_gateway_proxy_requests_total',
  'bytes between nodes': 'millrace_gateway_proxy_bytes_total',
  'bytes scanned': 'millrace_gateway_filter_scanned_bytes_total',
  'bytes read by key': 'millrace_shard_key_index_read_bytes_total',
};

let cluster: ProcessCluster;
let takeCalls: MeteredCluster['takeCalls'];
let admin: Client;

beforeAll(async () => {
  ({ cluster, takeCalls } = await startMeteredCluster());
  admin = await connect(cluster.gateways);
  return () => admin.destroy();
});

async function clientOf(nodeId: number): Promise<Client> {
  const client = await connect(cluster.node(nodeId).gateway, { directConnections: false });
  onTestFinished(() => client.destroy());
  return client;
}

async function readMetrics(): Promise<readonly number[]> {
  const pages = await Promise.all(cluster.nodeIds.map((nodeId) => currentMetricsOf(cluster.node(nodeId).url)));
  return Object.values(metrics).map((name) => pages.reduce((sum, page) => sum + totalOf(name, page), 0));
}

/**
 * The least of each count among 20 calls, through a node that does not lead the key's partition. The others include the work of
 * some timer. That partition has the same records in both topics.
 */
async function costsWith(partitions: number) {
  const topic = `state-${partitions}`;
  await admin.admin.createTopic(topic, { partitions, configs: stateConfigs });
  const producer = admin.producer();
  for (const key of presentKeys) await producer.send({ topic, key, value: 'old' });
  const elsewhere = allKeys.filter((key) => partitionOf(key, partitions) !== 0);
  await Promise.all(elsewhere.map((key) => producer.send({ topic, key, value: 'old' })));
  const leaderId = (await admin.admin.describeTopic(topic)).partitions[0]?.leaderId ?? expect.fail();
  const client = await clientOf((leaderId % 3) + 1);
  const calls = {
    get: async (key: string) => expect(await client.get(topic, key, asText)).toMatchObject({ value: 'old' }),
    'get of an absent key': async (key: string) => expect(await client.get(topic, key)).toBeUndefined(),
    update: async (key: string) =>
      expect(await client.update(topic, key, (old) => `${old}!`, asText)).toMatchObject({ value: 'old!' }),
  };
  const costs: Record<string, number> = {};
  for (const [name, call] of Object.entries(calls))
    for (const key of name.includes('absent') ? absentKeys : presentKeys) {
      const before = await readMetrics();
      await takeCalls();
      await call(key);
      const callsCount = await takeCalls();
      const after = await readMetrics();
      const counts = Object.keys(metrics).map((kind, index) => [kind, (after[index] ?? 0) - (before[index] ?? 0)] as const);
      for (const [kind, count] of [...counts, ['calls', callsCount] as const])
        costs[`${name}: ${kind}`] = Math.min(count, costs[`${name}: ${kind}`] ?? count);
    }
  return costs;
}

test('a get and an update cost no more with 96 partitions than with 1', async ({ annotate }) => {
  const [few, many] = [await costsWith(1), await costsWith(96)];
  await annotate(JSON.stringify({ few, many }));
  // One call or one byte for each partition would add 95. The second topic's name is one byte longer.
  const allowed: Record<string, number> = { calls: 45, 'bytes between nodes': 45 };
  for (const [name, count] of Object.entries(few)) {
    const kind = name.split(': ')[1] as string;
    if (kind === 'calls' || kind === 'requests between nodes') expect(count, name).toBeGreaterThan(0);
    expect(many[name], name).toBeLessThanOrEqual(count + (allowed[kind] ?? 0));
  }
});

test('frequent gets read no log, give the same records, and see each write that another node has acknowledged', async () => {
  const topic = 'frequent';
  await admin.admin.createTopic(topic, { partitions: 8, replicationFactor: 2, configs: stateConfigs });
  const producer = admin.producer();
  const some = allKeys.slice(0, 100);
  const headers = Object.fromEntries(some.map((name, index) => [name, index === 1 ? null : name]));
  for (const [index, key] of some.slice(10).entries()) producer.write({ topic, key, value: index % 9 ? key : null, headers });
  await producer.flush();
  const [first, second] = [await clientOf(1), await clientOf(2)];
  const getAll = () => Promise.all(some.map((key) => first.get(topic, key, asText)));
  const fromLog = await getAll();
  await vi.waitFor(async () => {
    const before = await readMetrics();
    expect(await getAll()).toEqual(fromLog);
    expect((await readMetrics()).slice(-2)).toEqual(before.slice(-2));
  }, patience);

  const writeAndGet = async (key: string) => {
    for (let count = 1; count <= 30; count++) {
      const value = count % 5 === 0 ? null : `${count}`;
      await second.update(topic, key, () => value, asText);
      expect((await first.get(topic, key, asText))?.value ?? null).toBe(value);
    }
  };
  await Promise.all(some.slice(0, 16).map(writeAndGet));
});

test('get, update and ifOffset work through either remaining node while other partitions are offline', async () => {
  const topic = 'unreplicated';
  await admin.admin.createTopic(topic, { partitions: 96, replicationFactor: 1, configs: stateConfigs });
  const partitions = async () => (await admin.admin.describeTopic(topic)).partitions;
  const before = await partitions();
  const key = allKeys.find((each) => before[partitionOf(each, 96)]?.leaderId === 1) ?? expect.fail();
  await cluster.node(3).kill('SIGKILL');
  await expect.poll(async () => (await partitions()).filter(({ health }) => health === 'offline').length, patience).toBe(32);
  for (const client of [await clientOf(1), await clientOf(2)]) {
    expect(await client.get(topic, key)).toBeUndefined();
    await client.producer().send({ topic, key, value: 'created', ifOffset: null });
    await client.update(topic, key, (old) => `${old} and updated`, asText);
    expect(await client.get(topic, key, asText)).toMatchObject({ value: 'created and updated' });
    await client.update(topic, key, () => null);
  }
});
