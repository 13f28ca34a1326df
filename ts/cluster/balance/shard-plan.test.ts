import { expect, test } from 'vitest';
import type { ShardMove } from '../../model/shard-moves.js';
import { TestCluster, testDefaults } from '../commands/cluster.fixture.js';
import { describeShards, moveToShards } from '../commands/move-to-shards.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import { planShardMoves } from './shard-plan.js';

/** Two topics of six partitions, all on shard 0 of node 1. */
function setUp() {
  const cluster = new TestCluster(2, () => ({ shardsCount: 3 }));
  const replicasOf = (topic: string) => {
    const described = describeShards(cluster.image, topic);
    return described.ok ? described.value : expect.unreachable();
  };
  const move = (moves: readonly ShardMove[]) => cluster.commit(moveToShards(cluster.image, { moves }));
  for (const topic of ['a', 'b']) {
    cluster.create(topic, { assignments: Array(6).fill([1]) });
    move(replicasOf(topic).map((replica) => ({ ...replica, shard: 0 })));
  }
  return { cluster, replicasOf, move };
}

test('a plan evens out the shards and spreads each topic with the fewest moves, and a second plan is empty', () => {
  const { cluster, replicasOf, move } = setUp();
  expect(cluster.image.loads.get(1)?.replicas).toEqual([12, 0, 0]);
  const moves = planShardMoves(cluster.image);
  expect(moves).toHaveLength(8);
  move(moves);
  expect(cluster.image.loads.get(1)?.replicas).toEqual([4, 4, 4]);
  expect(
    replicasOf('a')
      .map(({ shard }) => shard)
      .sort(),
  ).toEqual([0, 0, 1, 1, 2, 2]);
  expect(planShardMoves(cluster.image)).toEqual([]);
});

test('a move starts a leader epoch, and is forgotten when the replica leaves its node', () => {
  const { cluster } = setUp();
  const partition = cluster.partitions('a').findIndex(({ shards }) => shards !== undefined);
  expect(cluster.partitions('a')[partition]).toMatchObject({ shards: { 1: 0 }, leader: 1, leaderEpoch: 1 });
  cluster.commit(reassignPartitions(cluster.image, { partitions: [{ topic: 'a', partition, replicas: [2] }] }, testDefaults));
  cluster.setIsr('a', [1, 2], partition);
  expect(cluster.partitions('a')[partition]).not.toHaveProperty('shards');
});

test.each([
  [{ partition: 6 }, 'no such partition'],
  [{ nodeId: 2 }, 'its replicas are on nodes [1]'],
  [{ shard: 3 }, 'shards 0 to 2'],
])('the move %j is refused', (change, reason) => {
  const moves = [{ topic: 'a', partition: 0, nodeId: 1, shard: 1, ...change }];
  expect(moveToShards(setUp().cluster.image, { moves })).toMatchObject({ error: { message: expect.stringContaining(reason) } });
});
