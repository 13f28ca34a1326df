// Readers of a state topic must agree after records have left it, also on a new leader and on a mirror.

import { type Client, connect, type DeclaredTopic, defineTopic, partitionForKey } from '@millrace/client';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { endSites, eventually, Site } from '../../support/mirror.js';

removeDirectoriesAfterwards();
afterEach(endSites);

const keys = Array.from({ length: 24 }, (_, index) => `key ${`${index}`.padStart(2, '0')}`);
const partitionOf = (key: string) => partitionForKey(Buffer.from(key), 4);
const stateTopic = (name: string, configs: Record<string, string> = {}) =>
  defineTopic<number>(name, { kind: 'state', partitions: 4, configs });

async function clientOf(site: Site, nodeId: number): Promise<Client> {
  const client = await connect(site.cluster.node(nodeId).gateway, { directConnections: false });
  onTestFinished(() => client.destroy());
  return client;
}

/** Opens a table, and returns a check that it, a new table and `get` all have exactly the expected keys. */
function watch(client: Client, topic: DeclaredTopic<number>) {
  const open = client.table(topic);
  return (expected: readonly string[]) =>
    eventually(async () => {
      const fresh = client.table(topic);
      await fresh.ready();
      await fresh.close();
      const records = await Promise.all(keys.map((key) => client.get(topic, key)));
      const answers = [open.keys(), fresh.keys(), records.flatMap((record) => record?.key ?? [])].map((each) => [...each].sort());
      expect([open.status, ...answers]).toEqual(['live', expected, expected, expected]);
    });
}

test.each([
  ['that fits in memory', []],
  ['that does not fit in memory', ['--latest-values-memory', '1KiB']],
])('tables and get of a topic %s agree after expiry, retention, DeleteRecords and a failover', async (_, options) => {
  const site = await Site.start(5, [...options, '--shards', '1']);
  const expiring = stateTopic('expiring', { 'key.ttl.ms': '4000' });
  const trimmed = stateTopic('trimmed', { 'cleanup.policy': 'compact,delete', 'segment.ms': '100' });
  for (const topic of [expiring, trimmed]) await site.admin.ensureTopic(topic);
  const leaderId = await site.leaderOf('expiring');
  const [first = 0, second = 0] = site.cluster.nodeIds.filter((nodeId) => nodeId !== leaderId);
  const clients = [await clientOf(site, first), await clientOf(site, second)];
  const watchAll = (topic: DeclaredTopic<number>) => {
    const checks = clients.map((client) => watch(client, topic));
    return (expected: readonly string[]) => Promise.all(checks.map((check) => check(expected)));
  };
  const [expiringHas, trimmedHas] = [watchAll(expiring), watchAll(trimmed)];
  const producer = (clients[0] as Client).producer();
  const write = (topic: DeclaredTopic<number>, some: readonly string[]) =>
    Promise.all(some.map((key) => producer.send({ topic, key, value: 1 })));
  let beating = keys;
  const heartbeat = setInterval(() => void write(expiring, beating).catch(() => undefined), 200);
  onTestFinished(() => clearInterval(heartbeat));
  await write(trimmed, keys);
  await Promise.all([expiringHas(keys), trimmedHas(keys)]);

  beating = keys.slice(8);
  const [end] = await site.admin.listOffsets('trimmed', 'end', [0]);
  await site.admin.deleteRecords('trimmed', 0, end?.offset ?? 0);
  const untrimmed = keys.filter((key) => partitionOf(key) !== 0);
  await Promise.all([expiringHas(beating), trimmedHas(untrimmed)]);

  beating = keys.slice(16);
  await site.cluster.node(leaderId).kill('SIGKILL');
  await Promise.all([expiringHas(beating), trimmedHas(untrimmed)]);

  beating = [];
  await site.admin.alterTopicConfigs('trimmed', { 'retention.ms': '1' });
  await Promise.all([expiringHas([]), trimmedHas([])]);
});

test('a page that is cut off keeps its rows for longer than their TTL, and reports no deletion for keys that lived on', async () => {
  const site = await Site.start(3, ['--shards', '1']);
  const online = stateTopic('online', { 'key.ttl.ms': '3000' });
  await site.admin.ensureTopic(online);
  const partitions = [0, 1, 2, 3].map((partition) => ({ topic: 'online', partition, replicas: [1, 2] }));
  await site.admin.startReassignments({ partitions });
  await eventually(async () =>
    expect((await site.admin.describeTopic(online)).partitions).toMatchObject(Array(4).fill({ replicas: [1, 2] })),
  );
  const [backend, page] = [await clientOf(site, 1), await clientOf(site, 3)];
  const producer = backend.producer();
  const beat = () => producer.send({ topic: online, key: 'here', value: 1 });
  await Promise.all([beat(), producer.send({ topic: online, key: 'left', value: 1 })]);
  const table = page.table(online);
  const deleted: string[] = [];
  table.on('change', ({ key, value }) => value === undefined && deleted.push(key));
  await table.ready();
  await freeze(site.cluster.node(3).pid);
  await eventually(async () =>
    expect([await beat().then(() => backend.get(online, 'left')), table.status]).toEqual([undefined, 'stale']),
  );
  expect([table.size, deleted]).toEqual([2, []]);
  process.kill(site.cluster.node(3).pid, 'SIGCONT');
  await eventually(async () => expect(await beat().then(() => [table.status, deleted])).toEqual(['live', ['left']]));
});

test('a mirror of a state topic has its rules, its TTL and its offsets, and takes conditional writes once it is promoted', async () => {
  const [source, site] = await Promise.all([Site.start(), Site.start()]);
  const stock = stateTopic('stock', { 'key.ttl.ms': '3600000' });
  await source.admin.ensureTopic(stock);
  for (const key of keys) await source.client.update(stock, key, () => 1);
  await source.client.update(stock, 'key 00', () => null);
  const { offset } = (await source.client.get(stock, 'key 01')) ?? {};
  await site.mirror('stock', source);
  await site.caughtUp('stock', 4);
  await watch(site.client, stock)(keys.slice(1));
  await expect(site.client.update(stock, 'key 01', () => 2)).rejects.toThrow(/read-only/);
  await eventually(() => site.admin.promoteMirror({ mirror: 'stock' }));
  const producer = site.client.producer();
  await eventually(() => producer.send({ topic: stock, key: 'key 01', value: 2, ifOffset: offset }));
  const partition = (partitionOf('key 01') + 1) % 4;
  await expect(producer.send({ topic: stock, key: 'key 01', value: 3, partition })).rejects.toThrow(/does not belong/);
  const { configs } = await site.admin.describeTopic(stock);
  expect(configs).toContainEqual(expect.objectContaining({ name: 'key.ttl.ms', value: '3600000' }));
});
