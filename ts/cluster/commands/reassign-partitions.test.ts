import type { ReassignmentRequest } from '@millrace/protocol/admin/reassignment';
import { expect, test } from 'vitest';
import { roleChanges } from '../assignments/roles.js';
import { emptyImage } from '../metadata/image.js';
import { TestCluster, testDefaults } from './cluster.fixture.js';
import { reassignPartitions } from './reassign-partitions.js';

function setUp(replicas: readonly number[], configs: Record<string, string> = {}) {
  const cluster = new TestCluster(5);
  const topicId = cluster.create('t', { assignments: [replicas], configs });
  /** Returns the failure, if any. */
  const reassign = (target?: readonly number[], options: Partial<ReassignmentRequest> = {}, defaults = testDefaults) => {
    const request = { partitions: [{ topic: 't', partition: 0, replicas: target }], ...options };
    return cluster.commit(reassignPartitions(cluster.image, request, defaults))[0]?.failure;
  };
  return { cluster, topicId, reassign, state: () => cluster.partitions('t')[0] };
}

test('old replicas stay until all new ones are in sync, and one entry then moves the leader and drops them', () => {
  const { cluster, reassign, state } = setUp([1, 2, 3]);
  expect(reassign([4, 5, 3], { throttle: 1000 })).toBeUndefined();
  const reassignment = { original: [1, 2, 3], target: [4, 5, 3], throttle: 1000 };
  expect(state()).toMatchObject({ replicas: [4, 5, 3, 1, 2], isr: [3, 1, 2], leader: 1, leaderEpoch: 0, reassignment });
  cluster.setIsr('t', [1, 2, 3, 4]);
  expect(state()).toMatchObject({ reassignment });
  cluster.setIsr('t', [1, 2, 3, 4, 5]);
  expect(state()).toMatchObject({ replicas: [4, 5, 3], isr: [4, 5, 3], leader: 4, leaderEpoch: 1 });
  expect(state()).not.toHaveProperty('reassignment');
  expect([1, 4].map((nodeId) => cluster.image.loads.get(nodeId))).toEqual([
    { layout: { nodeId: 1, shardsCount: 1 }, replicas: [0], leaders: [0] },
    { layout: { nodeId: 4, shardsCount: 1 }, replicas: [1], leaders: [1] },
  ]);
});

test('a partition with one replica accepts writes while it grows to three', () => {
  const { cluster, topicId, reassign } = setUp([1], { 'min.insync.replicas': '2' });
  const minimum = () =>
    roleChanges(emptyImage, cluster.image, [topicId], { nodeId: 1, shardsCount: 1 })[0]?.roles[0]?.minInSyncReplicas;
  reassign([1, 2, 3]);
  expect(minimum()).toBe(1);
  cluster.setIsr('t', [1, 2, 3]);
  expect(minimum()).toBe(2);
});

test('a partition starts a leader epoch when it gets its first follower', () => {
  const { reassign, state } = setUp([1]);
  reassign([1, 2]);
  reassign([1, 2, 3]);
  expect(state()).toMatchObject({ leader: 1, leaderEpoch: 1 });
});

test('an in-sync replica is not dropped while one that stays is out of sync', () => {
  const { cluster, reassign, state } = setUp([1, 2, 3], { 'min.insync.replicas': '1' });
  cluster.setIsr('t', [1, 3]);
  reassign([1, 2]);
  expect(state()?.replicas).toEqual([1, 2, 3]);
  cluster.setIsr('t', [1, 2, 3]);
  expect(state()?.replicas).toEqual([1, 2]);
});

test('a replica on a dead node is replaced without it', () => {
  const { cluster, reassign, state } = setUp([1, 2, 3]);
  cluster.fence(3);
  reassign([1, 2, 4]);
  cluster.setIsr('t', [1, 2, 4]);
  expect(state()?.replicas).toEqual([1, 2, 4]);
});

test('cancelling restores the original order, even after the target was replaced', () => {
  const { reassign, state } = setUp([2, 1]);
  reassign([3, 1]);
  reassign([4, 1]);
  expect(state()?.replicas).toEqual([4, 1, 2]);
  expect(reassign()).toBeUndefined();
  expect(state()).toMatchObject({ replicas: [2, 1], leader: 2 });
  expect(reassign()).toEqual({ error: 'no-reassignment-in-progress' });
});

test('cancelling is refused while the partition depends on a new replica', () => {
  const { cluster, reassign } = setUp([1]);
  reassign([2, 3]);
  cluster.setIsr('t', [1, 2]);
  cluster.fence(1);
  expect(reassign()?.message).toBe(
    'Cannot cancel the reassignment of t-0: only 0 of the replicas [1] are in sync, and 1 must be.',
  );
});

test.each<[readonly number[], string]>([
  [[], 'at least one replica'],
  [[1, 9], 'node 9 is not registered'],
  [[1, 1], 'node 1 is listed twice'],
  [[1, 5], 'node 5 is fenced'],
  [[3], 'would go offline'],
  [[1], 'min.insync.replicas is 2'],
])('the target %j is refused', (target, reason) => {
  const { cluster, reassign, state } = setUp([1, 2, 3], { 'min.insync.replicas': '2' });
  cluster.fence(3, 5);
  expect(reassign(target)?.message).toContain(reason);
  expect(state()).not.toHaveProperty('reassignment');
});

test('an offline partition, a full node and a fixed replication factor are refused', () => {
  const { cluster, reassign } = setUp([1]);
  cluster.create('other', { assignments: [[2]] });
  expect(reassign([2], {}, { ...testDefaults, partitionsMax: 1 })?.message).toContain('partitions-max');
  expect(reassign([1, 2], { allowsReplicationFactorChange: false })?.error).toBe('invalid-replication-factor');
  cluster.fence(1);
  expect(reassign([2])?.message).toContain('no leader to copy from');
});
