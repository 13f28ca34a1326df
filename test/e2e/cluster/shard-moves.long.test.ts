import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import type { ShardMove } from '../../../ts/model/shard-moves.js';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { CompactedPartition, eagerCleaner, eagerCompaction, updates } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';
import { directoriesOf, partitionsOf, patience, rest, valuesOf } from './moves.js';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterEach(killAll);

async function shardsOf(url: string): Promise<readonly ShardMove[]> {
  return (await rest<{ replicas: ShardMove[] }>(url, 'GET', 'topics/t/shards')).replicas;
}

/** Moves every replica of the topic `t` to the shard that `shardOf` picks. */
async function moveAll(url: string, shardOf: (replica: ShardMove) => number): Promise<void> {
  const moves = (await shardsOf(url)).map((replica) => ({ ...replica, shard: shardOf(replica) }));
  await rest(url, 'POST', 'cluster/shard-moves', { moves });
}

const toOtherShard = ({ shard }: ShardMove) => 1 - shard;

test.for([
  [1, 'fsync'],
  [3, 'fsync'],
  [3, 'buffered'],
] as const)(
  'on %i node(s), a %s topic loses nothing if a node is killed while its replicas change shards',
  { timeout: 400_000 },
  async ([size, durability]) => {
    const cluster = await ProcessCluster.start(await newDirectory(), { size });
    const client = await connect(cluster.gateways);
    const { topicId } = await client.admin.createTopic('t', { partitions: 4, configs: { durability } });
    const load = new SdkLoad(client, 't', 4);
    const isrSizes = async () => (await partitionsOf(client, 't')).map(({ inSyncReplicas }) => inSyncReplicas.length);
    for (const [round, killAfterMs] of [undefined, undefined, 0, 5, 15, 40, 100, 300].entries()) {
      const nodeId = 1 + (round % size);
      await moveAll(cluster.node(nodeId).url, toOtherShard);
      if (killAfterMs !== undefined) {
        await sleep(killAfterMs);
        await cluster.node(nodeId).kill('SIGKILL');
        await cluster.start(nodeId);
      }
      await load.progress();
      await expect.poll(isrSizes, patience).toEqual(Array(4).fill(size));
    }
    await moveAll(cluster.node(1).url, () => 1);
    await load.progress();
    await load.finish();
    for (const nodeId of cluster.nodeIds) {
      const partitionsOn = async (shard: number) =>
        totalOf('millrace_shard_partitions', await metricsOf(cluster.node(nodeId).url), `shard="${shard}"`);
      await expect.poll(async () => [await partitionsOn(0), await partitionsOn(1)], patience).toEqual([0, 4]);
    }
    await client.admin.deleteTopic('t');
    for (const nodeId of cluster.nodeIds)
      await expect.poll(() => directoriesOf(cluster.dataOf(nodeId), topicId), patience).toEqual([]);
    await client.close();
  },
);

test('open and aborted transactions move with their partition, and cluster rebalance --shards evens the shards out', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 1, options: smallInternalTopics });
  const { url, gateway } = cluster.node(1);
  const [client, cli] = [await connect(gateway), commandsAt(gateway)];
  await client.admin.createTopic('t', { partitions: 4 });
  const producer = client.producer({ transactionalId: 'billing' });
  const aborting = producer.transaction(async (tx) => {
    await tx.send({ topic: 't', partition: 0, value: 'aborted' });
    throw new Error('stop');
  });
  await expect(aborting).rejects.toThrow('stop');
  const open = await holdOpen(producer, [{ topic: 't', partition: 0, value: 'open' }]);
  const to = 1 - ((await shardsOf(url))[0]?.shard ?? 0);
  await cli.out(['shard', 'move', 't', '--partition', '0', '--node', '1', '--to', String(to)]);
  expect(await cli.out(['shard', 'list', 't'])).toMatch(new RegExp(`\\nt +0 +1 +${to}\\n`));
  await client.producer().send({ topic: 't', partition: 0, value: 'plain' });
  expect(await valuesOf(client, 't')).toEqual([]);
  await open.commit();
  await expect.poll(() => valuesOf(client, 't'), patience).toEqual(['open', 'plain']);
  expect(totalOf('millrace_moved_replicas', await metricsOf(url))).toBe(1);
  expect((await cli.run(['shard', 'move', 't', '-p', '0', '--node', '1', '--to', '2'])).stderr).toContain(
    'the node has shards 0 to 1',
  );

  await moveAll(url, () => 0);
  expect(await cli.out(['cluster', 'rebalance', '--shards', '--execute'])).toMatch(/\nmoving 2 replicas\n$/);
  expect(await cli.out(['cluster', 'rebalance', '--shards'])).toBe('nothing to move\n');
  await client.close();
}, 120_000);

test('a compacted topic keeps being compacted, and a queue keeps delivering, while their replicas change shards', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: [...smallInternalTopics, ...eagerCleaner] });
  const client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { configs: eagerCompaction });
  const partition = new CompactedPartition('t');
  const queue = client.queue({ group: 'workers', topics: ['t'], from: 'beginning' });
  let deliveredEnd = 0;
  const working = queue.run({
    eachMessage: ({ offset }) => {
      deliveredEnd = Math.max(deliveredEnd, offset + 1);
    },
  });
  for (let round = 0; round < 5; round++) {
    await Promise.all([partition.write(client, updates(200, 20, `round-${round}`)), moveAll(cluster.node(1).url, toOtherShard)]);
    await expect.poll(() => deliveredEnd, patience).toBe(partition.end);
  }
  await partition.untilCompacted(client);
  expect(await partition.read(client)).toEqual(partition.latest);
  await queue.close();
  await working;
  await client.close();
}, 240_000);
