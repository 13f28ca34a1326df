import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';
import { directoriesOf, partitionsOf, patience, rest, valuesOf } from './moves.js';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const start = (topic: string, replicas: string, ...more: readonly string[]) =>
  `reassignment start --topic ${topic} --partition 0 --replicas ${replicas}`.split(' ').concat(more);

/** Writes 8 MiB to partition 0, in batches of 32 KiB. */
async function fill(client: Client, topic: string): Promise<readonly string[]> {
  const values = Array.from({ length: 256 }, () => randomBytes(16 << 10).toString('hex'));
  const producer = client.producer();
  for (const value of values) await producer.send({ topic, partition: 0, value });
  await producer.close();
  return values;
}

test('a reassignment keeps to its throttle, can be cancelled, and survives the death of the controller', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 4, votersCount: 3 });
  const client = await connect(cluster.gateways);
  const cli = commandsAt(cluster.gateways.join(','));
  const { topicId } = await client.admin.createTopic('orders');
  await cli.out(start('orders', '1,2,3'));
  const values = await fill(client, 'orders');
  const list = () => rest<ReassignmentList>(cluster.node(1).url, 'GET', 'cluster/reassignments');
  const total = async (name: string) => {
    const pages = await Promise.all(cluster.nodeIds.map((nodeId) => metricsOf(cluster.node(nodeId).url)));
    return pages.reduce((sum, page) => sum + totalOf(name, page), 0);
  };

  const [rate, startMs] = [64 << 10, performance.now()];
  expect(await cli.out(start('orders', '2,3,4', '--throttle', String(rate), '--no-wait'))).toBe('started 1 reassignment\n');
  await expect.poll(async () => (await list()).copiedBytes, patience).toBeGreaterThan(3 * rate);
  const { copiedBytes, totalBytes, reassignments } = await list();
  // A slower machine only makes this easier to meet. The throttle may be exceeded by a few batches.
  expect(copiedBytes).toBeLessThan((rate * (performance.now() - startMs)) / 1000 + (128 << 10));
  expect(totalBytes).toBeGreaterThan(8 << 20);
  expect(reassignments).toMatchObject([{ topic: 'orders', adding: [4], removing: [1], catchingUp: [4], throttle: rate }]);
  expect(await cli.out(['reassignment', 'list'])).toMatch(/\norders +0 +1,2,3 +2,3,4 +4 +\S+ .iB +8\.0 MiB +64\.0 KiB\/s\n/);
  expect(await total('millrace_reassigning_partitions')).toBe(1);
  expect(await total('millrace_under_replicated_partitions')).toBe(0);
  await expect.poll(() => total('millrace_replication_throttled_bytes_total'), patience).toBeGreaterThan(3 * rate);

  expect(await cli.out(['reassignment', 'cancel'])).toBe('cancelled 1 reassignment\n');
  await expect.poll(() => partitionsOf(client, 'orders'), patience).toMatchObject([{ replicas: [1, 2, 3] }]);
  await expect.poll(() => directoriesOf(cluster.dataOf(4), topicId), patience).toEqual([]);
  expect(await cli.run(['reassignment', 'cancel', '-t', 'orders', '-p', '0'])).toMatchObject({ status: 1 });
  expect((await cli.run(start('orders', '1,2,9'))).stderr).toContain('node 9 is not registered');

  const waiting = cli.start(start('orders', '4,2,3', '--throttle', String(rate)));
  await expect.poll(async () => (await list()).copiedBytes, patience).toBeGreaterThan(0);
  const { controllerId } = await client.admin.describeCluster();
  await cluster.node(controllerId).kill('SIGKILL');
  await cluster.start(controllerId);
  await expect.poll(list, patience).toMatchObject({ reassignments: [{ throttle: rate }] });
  expect(await cli.out(['reassignment', 'throttle', '0'])).toBe('changed the throttle of 1 reassignment\n');
  expect(await waiting.result).toMatchObject({ status: 0, stdout: 'completed 1 reassignment\n' });
  await expect.poll(() => directoriesOf(cluster.dataOf(1), topicId), patience).toEqual([]);
  expect(directoriesOf(cluster.dataOf(4), topicId)).toHaveLength(1);

  // The new replica alone has every record.
  await cli.out(start('orders', '4'));
  expect(await valuesOf(client, 'orders')).toEqual(values);
  await client.close();
}, 240_000);

test.for(['fsync', 'buffered'] as const)(
  'a %s topic changes its replicas and its replication factor under load',
  { timeout: 240_000 },
  async (durability) => {
    const cluster = await ProcessCluster.start(await newDirectory());
    const client = await connect(cluster.gateways);
    const cli = commandsAt(cluster.gateways.join(','));
    await client.admin.createTopic('t', { partitions: 3, replicationFactor: 1, configs: { durability } });
    const load = new SdkLoad(client, 't', 3);
    for (const factor of [3, 2, 1]) {
      await load.progress();
      expect(await cli.out(['topic', 'alter', 't', '--replication-factor', String(factor)])).toBe(
        `altered t: replication factor ${factor}\n`,
      );
      const lengths = async () => (await partitionsOf(client, 't')).map(({ inSyncReplicas }) => inSyncReplicas.length);
      await expect.poll(lengths, patience).toEqual([factor, factor, factor]);
    }
    // A node gets back a replica that it has just deleted.
    for (const replicas of ['1', '2', '1', '3,2', '1']) {
      await cli.out(start('t', replicas));
      await load.progress();
    }
    expect((await cli.run(['topic', 'alter', 't', '--replication-factor', '4'])).stderr).toContain(
      'only 3 node(s) are available',
    );
    await load.finish();
    await client.close();
  },
);

test('internal topics grow to three replicas once there are three nodes, with their offsets and open transactions', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { votersCount: 1, options: smallInternalTopics });
  await cluster.start(1);
  const client = await connect(cluster.addressesOf(1).gateway);
  await client.admin.createTopic('t');
  const producer = client.producer({ transactionalId: 'billing' });
  await producer.transaction((tx) => tx.sendOffsets({ groupId: 'g', offsets: [{ topic: 't', partition: 0, offset: 7 }] }));
  const open = await holdOpen(producer, [{ topic: 't', partition: 0, value: 'open' }]);
  const topics = ['__consumer_offsets', '__transaction_state'];
  const isrs = async () =>
    (await Promise.all(topics.map((name) => partitionsOf(client, name)))).flat().map((each) => each.inSyncReplicas.toSorted());

  await cluster.start(2);
  expect(await isrs()).toEqual(Array(6).fill([1]));
  await cluster.start(3);
  await expect.poll(isrs, patience).toEqual(Array(6).fill([1, 2, 3]));
  expect(await partitionsOf(client, 't')).toMatchObject([{ replicas: [1] }]);

  // The coordinators move to the new replicas.
  const partitions = topics.flatMap((topic) => [0, 1, 2].map((partition) => ({ topic, partition, replicas: [2, 3] })));
  await rest(cluster.node(1).url, 'POST', 'cluster/reassignments', { partitions });
  await open.commit();
  expect((await client.admin.fetchOffsets('g')).get('t')?.get(0)?.offset).toBe(7);
  await expect.poll(() => valuesOf(client, 't'), patience).toEqual(['open']);
  await client.close();
}, 240_000);

test('mistakes in reassignment commands are reported, and a copy in progress is not shown as a replica in sync', async () => {
  const directory = await newDirectory();
  const cluster = await ProcessCluster.start(directory, { options: smallInternalTopics });
  const client = await connect(cluster.gateways);
  const cli = commandsAt(cluster.gateways.join(','));
  await client.admin.createTopic('orders', { replicationFactor: 1 });
  await fill(client, 'orders');
  await cli.out(['topic', 'alter', 'orders', '--replication-factor', '3', '--throttle', '1', '--no-wait']);

  for (const command of [['list'], ['cancel'], ['throttle', '0']]) {
    const result = await cli.run(['reassignment', ...command, '--topic', 'ordrs']);
    expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining("topic 'ordrs' does not exist") });
  }
  await expect.poll(() => cli.out(['topic', 'describe', 'orders']), patience).toContain('1 partition is being reassigned');

  const file = join(directory, 'plan.json');
  const startPlan = async (...partitions: readonly object[]) => {
    await writeFile(file, JSON.stringify({ partitions }));
    return (await cli.run(['reassignment', 'start', '--file', file, '--no-wait'])).stderr;
  };
  const first = { topic: 'orders', partition: 0 };
  expect(await startPlan({ ...first, replicas: [1] }, { ...first, replicas: [2] })).toContain('lists orders-0 twice');
  expect(await startPlan({ ...first, replica: [1] })).toContain('entry 1 needs "topic", "partition" and "replicas"');

  await cli.out(['topic', 'alter', 'orders', '--replication-factor', '3', '--throttle', '0']);
  expect(await cli.out(['topic', 'describe', 'orders'])).not.toContain('being reassigned');
  await client.admin.fetchOffsets('g');
  const lowered = await cli.run(['topic', 'alter', '__consumer_offsets', '--replication-factor', '1']);
  expect(lowered.stderr).toContain('offsets.topic.replication.factor=1');
  await client.close();
}, 240_000);
