import { expect, test } from 'vitest';
import { roleChanges } from '../assignments/roles.js';
import { TestCluster } from '../commands/cluster.fixture.js';
import { failReplicas, setDiskFull } from '../commands/node-state.js';
import { fullFollowerRejection, whenFull } from '../metadata/full-disks.js';
import { FailedReplicas } from './failed-replicas.js';

/** A partition on three nodes that node 1 leads. `setFull` does what a node does when its disk fills or is freed. */
function partitionWith(minInSyncReplicas: number) {
  const cluster = new TestCluster(3);
  const configs = { 'min.insync.replicas': String(minInSyncReplicas) };
  const topicId = cluster.create('t', { assignments: [[1, 2, 3]], configs });
  const topic = () => cluster.image.topics.get(topicId) ?? expect.unreachable();
  const state = () => topic().partitions[0] ?? expect.unreachable();
  const setFull = (nodeId: number, isFull = true) => {
    cluster.commit(setDiskFull(cluster.image, { ...cluster.run(nodeId), isFull }));
    const replicas = new FailedReplicas();
    replicas.setDiskFull(isFull);
    for (const report of replicas.takeReports(cluster.image, cluster.image.nodes.get(nodeId) ?? expect.unreachable()))
      cluster.commit(failReplicas(cluster.image, { ...cluster.run(nodeId), ...report }));
  };
  const rejection = () => fullFollowerRejection(cluster.image, topic(), state())?.error;
  return { cluster, topicId, topic, state, setFull, rejection };
}

test.each([
  [1, [3]],
  [2, [2, 3]],
  [3, [1, 2, 3]],
])('with min.insync.replicas=%i, disks that fill in turn leave the ISR %j', (min, isr) => {
  const { state, setFull } = partitionWith(min);
  for (const nodeId of [1, 2, 3]) setFull(nodeId);
  expect(state().isr).toEqual(isr);
});

test('a leader with room rejects producers exactly while it relies on a full follower', () => {
  const { setFull, rejection, state } = partitionWith(2);
  setFull(3);
  expect([state().isr, rejection()]).toEqual([[1, 2], undefined]);
  setFull(2);
  expect([state().isr, rejection()]).toEqual([[1, 2], 'disk-full']);
  setFull(2, false);
  expect(rejection()).toBeUndefined();
});

test('a follower learns from its role that it is needed, and a restart does not make the controller forget a full disk', () => {
  const { cluster, topicId, setFull } = partitionWith(2);
  setFull(3);
  const before = cluster.image;
  setFull(2);
  const updates = roleChanges(before, cluster.image, [topicId], { nodeId: 3, shardsCount: 1 });
  expect(updates.flatMap(({ roles }) => roles)).toMatchObject([{ whenFull: 'keep-up' }]);
  cluster.start(3);
  expect(cluster.image.nodes.get(3)?.isDiskFull).toBe(true);
});

test("the replicas of the coordinators' topics always copy everything", () => {
  const { cluster, topic, state } = partitionWith(2);
  expect(whenFull(cluster.image, { ...topic(), name: '__consumer_offsets' }, state())).toBe('catch-up');
});
