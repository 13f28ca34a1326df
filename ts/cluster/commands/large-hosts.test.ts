import { expect, test } from 'vitest';
import type { DriveReport } from '../../model/drives.js';
import { replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import { addPartitions } from './alter-topic.js';
import { TestCluster, testDefaults } from './cluster.fixture.js';

/** Drives of about the same size, which divide the shards as a node does. */
function hostWith(drivesCount: number, shardsCount: number) {
  const driveAt = (_: unknown, index: number): DriveReport => ({
    ...{ id: index + 1, path: `/${index}`, state: 'online', totalSize: 1000, freeSize: 900 + 7 * index },
    shardsCount: Math.floor(shardsCount / drivesCount) + (index < shardsCount % drivesCount ? 1 : 0),
  });
  return { shardsCount, ...(drivesCount > 1 && { drives: Array.from({ length: drivesCount }, driveAt) }) };
}

/** The difference between the shards with the most and the fewest of the topic's replicas, and the same for its leaders. */
function differences({ image }: TestCluster, name: string): number[] {
  const { topicId, partitions } = [...image.topics.values()].find((topic) => topic.name === name) ?? expect.unreachable();
  const shardOf = shardsOfTopic(topicId);
  return [false, true].map((areLeaders) => {
    const counts = [...image.nodes.values()].flatMap((node) => {
      const ofNode = new Array<number>(node.shardsCount).fill(0);
      for (const [partition, state] of partitions.entries()) {
        const shard = replicaShard(shardOf, partition, state, node);
        if ((areLeaders ? [state.leader] : state.replicas).includes(node.nodeId)) ofNode[shard] = (ofNode[shard] ?? 0) + 1;
      }
      return ofNode;
    });
    return Math.max(...counts) - Math.min(...counts);
  });
}

const sites = [
  [1, 1],
  [3, 1],
  [3, 3],
  [6, 1],
  [6, 3],
] as const;

test.each(sites)(
  "on %i nodes in %i racks, a topic's replicas and leaders per shard differ by at most two",
  (nodesCount, racksCount) => {
    const uneven: string[] = [];
    for (const drivesCount of [1, 2, 3, 4]) {
      for (const shardsCount of [4, 5, 16, 21, 31, 32, 64]) {
        const host = hostWith(drivesCount, shardsCount);
        const cluster = new TestCluster(nodesCount, (nodeId) => ({
          ...host,
          ...(racksCount > 1 && { rack: `${nodeId % racksCount}` }),
        }));
        for (const partitions of [50, 12, 128]) {
          cluster.create(`t${partitions}`, { partitions });
          const found = differences(cluster, `t${partitions}`);
          const hasMoves = cluster.partitions(`t${partitions}`).some(({ shards }) => shards !== undefined);
          if (Math.max(...found) > 2 || (hasMoves && shardsCount % drivesCount === 0))
            uneven.push(`${partitions} partitions, ${drivesCount} drives, ${shardsCount} shards: ${found}`);
        }
      }
    }
    expect(uneven).toEqual([]);
  },
);

test('the shards of a node are as even after its restart, and after a topic has grown', () => {
  const host = hostWith(4, 32);
  const cluster = new TestCluster(1, () => host);
  cluster.create('t', { partitions: 50 });
  cluster.commit(addPartitions(cluster.image, { name: 't', partitions: 128 }, testDefaults));
  cluster.start(1, host);
  expect(differences(cluster, 't')).toEqual([0, 0]);
});
