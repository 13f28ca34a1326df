import { targetReplicas } from '@millrace/protocol/admin/reassignment';
import { expect, test } from 'vitest';
import { TestCluster, testDefaults } from './cluster.fixture.js';
import { setDeparture } from './departures.js';
import { reassignPartitions } from './reassign-partitions.js';
import { changeReplicationFactor, growTopics } from './replication-factor.js';

const change = ({ image }: TestCluster, replicationFactor: number) =>
  changeReplicationFactor(image, { topic: 't', replicationFactor }, testDefaults);
const targetsOf = (cluster: TestCluster) => cluster.partitions('t').map(targetReplicas);

test('a higher replication factor keeps the replicas, and spreads the new ones over the other racks', () => {
  const cluster = new TestCluster(4, (nodeId) => ({ rack: nodeId <= 2 ? 'a' : 'b' }));
  cluster.create('t', { assignments: [[1], [1], [2], [2]] });
  expect(cluster.commit(change(cluster, 2))).toBe(4);
  expect(targetsOf(cluster)).toEqual([
    [1, 3],
    [1, 4],
    [2, 3],
    [2, 4],
  ]);
  expect(cluster.commit(change(cluster, 2))).toBe(0);
});

test('a lower replication factor drops replicas that are out of sync first, and keeps the preferred leader', () => {
  const cluster = new TestCluster(3);
  cluster.create('t', {
    assignments: [
      [1, 2, 3],
      [2, 3, 1],
    ],
  });
  cluster.setIsr('t', [1, 3]);
  cluster.commit(change(cluster, 2));
  expect(cluster.partitions('t')).toMatchObject([{ replicas: [1, 3] }, { replicas: [2, expect.any(Number)] }]);
});

test('a replication factor that lacks nodes, or is below min.insync.replicas, changes no partition', () => {
  const cluster = new TestCluster(3);
  cluster.create('t', { assignments: [[1, 2]], configs: { 'min.insync.replicas': '2' } });
  cluster.fence(3);
  expect(change(cluster, 3)).toMatchObject({ error: { message: expect.stringContaining('only 2 node(s) are available') } });
  expect(change(cluster, 1)).toMatchObject({ error: { message: expect.stringContaining('min.insync.replicas is 2') } });
  expect(change(cluster, 0)).toMatchObject({ error: { error: 'invalid-replication-factor' } });
});

test('a topic grows only once the cluster has enough nodes, and never shrinks', () => {
  const cluster = new TestCluster(2);
  cluster.create('t', { assignments: [[1], [2]] });
  const grow = (factor: number) => cluster.commit(growTopics(cluster.image, new Map([['t', factor]]), testDefaults, 1000));
  expect(grow(3)).toEqual([]);
  cluster.start(3);
  grow(3);
  expect(cluster.partitions('t').map(({ reassignment }) => reassignment)).toEqual([
    { original: [1], target: [1, 3, 2], throttle: 1000 },
    { original: [2], target: [2, 3, 1], throttle: 1000 },
  ]);
  cluster.setIsr('t', [1, 2, 3]);
  expect([grow(3), grow(2)]).toEqual([[], []]);
});

test('repeating a change that is in progress changes its throttle, but not that of a move between nodes', () => {
  const cluster = new TestCluster(3);
  cluster.create('t', { assignments: [[1, 2]] });
  const move = { partitions: [{ topic: 't', partition: 0, replicas: [1, 3] }], throttle: 7 };
  cluster.commit(reassignPartitions(cluster.image, move, testDefaults));
  const throttleAfter = (replicationFactor: number, throttle: number) => {
    cluster.commit(changeReplicationFactor(cluster.image, { topic: 't', replicationFactor, throttle }, testDefaults));
    return cluster.partitions('t')[0]?.reassignment?.throttle;
  };
  expect([throttleAfter(2, 10), throttleAfter(3, 10), throttleAfter(3, 5000)]).toEqual([7, 10, 5000]);
});

test('a replication factor that the controller would raise again at once is rejected', () => {
  const cluster = new TestCluster(3);
  cluster.create('t', { assignments: [[1, 2, 3]] });
  const minimum = { factor: 3, setting: 'offsets.topic.replication.factor' };
  const lower = () => changeReplicationFactor(cluster.image, { topic: 't', replicationFactor: 2 }, testDefaults, minimum);
  expect(lower()).toMatchObject({ error: { message: expect.stringContaining('offsets.topic.replication.factor=2') } });
  cluster.fence(3);
  expect(cluster.commit(lower())).toBe(1);
});

test('a lower replication factor drops the replica of a leaving node, even if it is the preferred leader', () => {
  const cluster = new TestCluster(4);
  cluster.create('t', { assignments: [[1, 2, 3]] });
  cluster.commit(setDeparture(cluster.image, { nodeId: 1, departure: 'draining' }, { ...testDefaults, throttle: 0 }));
  cluster.commit(change(cluster, 2));
  expect(targetsOf(cluster)).toEqual([[2, 3]]);
});
