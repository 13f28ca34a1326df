import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { startKafkaFromJars } from '../../bench/peers/kafka.js';
import { isAvailable } from '../../bench/peers/outcome.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { killAll, startNode } from '../support/node-process.mjs';
import { installedJars, openJava } from './java.js';
import { kcatRead } from './kafka-clients.js';
import { Framework, killFrameworks, propertiesFile } from './kafka-frameworks.js';

// MirrorMaker 2: one process that copies the topics of two clusters to each other, prefixed with their source cluster. It
// uses groups, compacted topics and configs on both clusters, and queries ACLs, which Millrace does not have.

removeDirectoriesAfterwards();
afterAll(killFrameworks);
afterAll(killDrivers);
afterAll(killAll);

const pollOptions = { timeout: 60_000, interval: 200 };
const nodeOptions = ['--group-initial-rebalance-delay-ms', '0'];

interface Cluster {
  readonly name: 'east' | 'west';
  readonly kafka: string;
  readonly client: Driver;
}

async function clusterAt(name: Cluster['name'], kafka: string): Promise<Cluster> {
  return { name, kafka, client: await openJava('KafkaClient', kafka) };
}

async function startMirrorMaker(...clusters: readonly Cluster[]): Promise<Framework> {
  const singleReplica = [
    ...['config.storage', 'offset.storage', 'status.storage'],
    ...['offset-syncs.topic', 'checkpoints.topic', 'heartbeats.topic'],
  ].map((what) => [`${what}.replication.factor`, 1]);
  const shortIntervals = [
    ...['refresh.topics', 'refresh.groups', 'sync.topic.configs'],
    ...['emit.heartbeats', 'emit.checkpoints', 'sync.group.offsets'],
  ].map((what) => [`${what}.interval.seconds`, 1]);
  const file = await propertiesFile({
    clusters: clusters.map(({ name }) => name).join(','),
    ...Object.fromEntries(clusters.map(({ name, kafka }) => [`${name}.bootstrap.servers`, kafka])),
    'east->west.enabled': true,
    'west->east.enabled': true,
    'replication.factor': 1,
    ...Object.fromEntries([...singleReplica, ...shortIntervals]),
    'sync.group.offsets.enabled': true,
    'offset.lag.max': 0,
    // Scanning the jars for plugins would take most of the start.
    'plugin.discovery': 'service_load',
    'offset.flush.interval.ms': 500,
    'reconnect.backoff.max.ms': 200,
  });
  return Framework.start('org.apache.kafka.connect.mirror.MirrorMaker', file);
}

async function recordsAt({ kafka }: Cluster, topic: string) {
  const records = (await kcatRead(kafka, topic)).map(({ partition, offset, ts, headers, key, payload }) => {
    return { partition, offset, ts, headers, key, payload };
  });
  return records.sort((one, other) => one.partition - other.partition || one.offset - other.offset);
}

/** Waits until the target has an identical copy of all records now in the source topic. */
async function expectCopied(from: Cluster, to: Cluster, topic: string, count: number): Promise<void> {
  const records = await recordsAt(from, topic);
  expect(records).toHaveLength(count);
  await expect.poll(() => recordsAt(to, `${from.name}.${topic}`), pollOptions).toEqual(records);
}

const codecs = ['none', 'gzip', 'zstd'];

async function fill({ client }: Cluster, topic: string, partition: number): Promise<void> {
  const now = Date.now();
  const records = [
    {
      timestamp: now - 1000,
      key: 'ключ',
      value: 'value',
      headers: [
        ['größe', '五千'],
        ['absent', null],
      ],
    },
    { timestamp: now, key: 'tombstone', value: null, headers: [] },
    { timestamp: now - 2000, key: null, value: 'x'.repeat(3000), headers: [] },
  ];
  for (const codec of codecs) await client.call('produce', { topic, partition, records, codec });
}

const recordsPerFill = 3 * codecs.length;

async function create(cluster: Cluster, topic: string, partitions: number): Promise<void> {
  await cluster.client.call('createTopic', { topic, partitions, configs: { 'retention.ms': '1000000000000' } });
  for (let partition = 0; partition < partitions; partition += 1) await fill(cluster, topic, partition);
}

/** Consumes the whole topic as a group, committing its offsets. */
async function readBy(group: string, { client }: Cluster, topic: string, count: number): Promise<void> {
  await client.call('join', { member: group, group, topic, sessionMs: 6000 });
  const read = async () =>
    (await client.call<{ readonly values: readonly unknown[] }>('member', { member: group })).values.length;
  await expect.poll(read, pollOptions).toBe(count);
  await client.call('leave', { member: group });
}

async function testMirroring(east: Cluster, west: Cluster): Promise<Framework> {
  await create(east, 'orders', 2);
  await create(west, 'bills', 1);
  await readBy('readers', east, 'orders', 2 * recordsPerFill);
  const mirrorMaker = await startMirrorMaker(east, west);
  await expectCopied(east, west, 'orders', 2 * recordsPerFill);
  await expectCopied(west, east, 'bills', recordsPerFill);

  const copy = { topic: 'east.orders', name: 'retention.ms' };
  expect(await west.client.call('config', copy)).toBe('1000000000000');
  const committed = (partition: number) => west.client.call('committed', { group: 'readers', topic: 'east.orders', partition });
  for (const partition of [0, 1]) await expect.poll(() => committed(partition), pollOptions).toBe(recordsPerFill);

  // Changes made while mirroring is running.
  await east.client.call('alterConfig', { ...copy, topic: 'orders', value: '2000000000000' });
  await east.client.call('growTopic', { topic: 'orders', partitions: 3 });
  await fill(east, 'orders', 2);
  await create(west, 'late', 1);
  await expect.poll(() => west.client.call('config', copy), pollOptions).toBe('2000000000000');
  await expectCopied(east, west, 'orders', 3 * recordsPerFill);
  await expectCopied(west, east, 'late', recordsPerFill);
  for (const topic of ['heartbeats', 'west.heartbeats'])
    await expect.poll(async () => (await recordsAt(east, topic)).length, pollOptions).toBeGreaterThan(1);
  return mirrorMaker;
}

test('mirrors topics, configs and offsets between two nodes, and survives a kill -9 of both', async () => {
  const directories = await Promise.all(['east', 'west'].map(async (name) => join(await newDirectory(), name)));
  const nodes = await Promise.all(directories.map((data) => startNode(data, nodeOptions)));
  const kafkas = nodes.map(({ kafka }) => kafka);
  const [east, west] = [await clusterAt('east', kafkas[0] ?? ''), await clusterAt('west', kafkas[1] ?? '')];
  const mirrorMaker = await testMirroring(east, west);

  await east.client.call('createTopic', { topic: 'numbers', partitions: 1 });
  await east.client.call('begin', { topic: 'numbers' });
  const acked = () => east.client.call<number>('acked');
  const copied = async () => new Set((await recordsAt(west, 'east.numbers')).map(({ payload }) => Number(payload)));
  await expect.poll(async () => (await copied()).size, pollOptions).toBeGreaterThan(0);
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
  await Promise.all(directories.map((data, index) => startNode(data, [...nodeOptions, '--kafka', kafkas[index] ?? ''])));
  const before = await acked();
  await expect.poll(acked, pollOptions).toBeGreaterThan(before + 100);
  const acks = await east.client.call<readonly (readonly [number, number])[]>('end');
  // Records that were copied before their source offsets were saved arrive twice.
  await expect.poll(copied, pollOptions).toEqual(new Set(acks.map(([number]) => number)));
  await mirrorMaker.stop('SIGTERM');
});

test('mirrors topics, configs and offsets between a node and Apache Kafka', async () => {
  const node = await startNode(join(await newDirectory(), 'data'), nodeOptions);
  const kafka = await startKafkaFromJars(await installedJars('kafka-server'), join(await newDirectory(), 'kafka'));
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  try {
    const mirrorMaker = await testMirroring(await clusterAt('east', node.kafka), await clusterAt('west', kafka.value.address));
    await mirrorMaker.stop('SIGTERM');
  } finally {
    await kafka.value.end('SIGKILL');
  }
});
