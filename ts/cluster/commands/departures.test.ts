import type { Departure } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import { planCluster } from '../balance/cluster-plan.js';
import { emptyImage } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { TestCluster, testDefaults } from './cluster.fixture.js';
import { completeRemoval, setDeparture } from './departures.js';
import { restoreLeaders } from './elect-leaders.js';
import { reassignPartitions } from './reassign-partitions.js';

const decide = ({ image }: TestCluster, nodeId: number, departure: Departure | undefined, throttle?: number) =>
  setDeparture(image, { nodeId, departure, throttle }, { ...testDefaults, throttle: 1000 });
const move = ({ image }: TestCluster, replicas: readonly number[]) =>
  reassignPartitions(image, { partitions: [{ topic: 't', partition: 0, replicas }] }, testDefaults);

function clusterWith(nodesCount: number, replicas: readonly number[]): TestCluster {
  const cluster = new TestCluster(nodesCount);
  cluster.create('t', { assignments: [replicas] });
  return cluster;
}

function targetsOf({ image }: TestCluster, goal: 'balance' | 'drain') {
  const report = { sizes: Object.fromEntries([...image.topics.keys()].map((topicId) => [topicId, [[0, 0]]])) };
  const steps = planCluster(image, new Map([...image.nodes.keys()].map((nodeId) => [nodeId, report as never])), goal);
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value.moves.map(({ to }) => to.toSorted());
}

test.for([
  { nodesCount: 3, replicas: [1, 2, 3], down: [], departure: 'draining', reason: 'fall below the replication factor of 3' },
  { nodesCount: 3, replicas: [1, 2, 3], down: [1], departure: 'removing', reason: 'fall below the replication factor of 3' },
  { nodesCount: 4, replicas: [1, 2, 3], down: [4], departure: 'draining', reason: 'fall below the replication factor of 3' },
  { nodesCount: 2, replicas: [1], down: [], departure: 'removing', reason: 'holds the last replica of t-0' },
  { nodesCount: 2, replicas: [1], down: [1], departure: 'removing', reason: 'the last complete replica of t-0' },
  { nodesCount: 1, replicas: [1], down: [], departure: 'draining', reason: 'no other running node' },
] as const)('$departure node 1 of $nodesCount is refused: $reason', ({ nodesCount, replicas, down, departure, reason }) => {
  const cluster = clusterWith(nodesCount, replicas);
  cluster.fence(...down);
  expect(decide(cluster, 1, departure)).toMatchObject({ ok: false, error: { message: expect.stringContaining(reason) } });
});

test('a draining node hands over its leaderships but stays in sync, and leads again only as the last candidate', () => {
  const cluster = clusterWith(3, [1, 2]);
  cluster.commit(decide(cluster, 1, 'draining'));
  expect(cluster.commit(restoreLeaders(cluster.image))).toBe(0);
  expect(cluster.partitions('t')).toMatchObject([{ leader: 2, isr: [1, 2] }]);
  cluster.fence(2);
  expect(cluster.partitions('t')).toMatchObject([{ leader: 1 }]);
});

test('a draining node gets no replica from a new topic, a reassignment or a rebalance, also after a restart', () => {
  const cluster = clusterWith(4, [2, 3]);
  for (const name of ['u', 'v', 'w']) cluster.create(name, { assignments: [[2, 3]] });
  expect(targetsOf(cluster, 'balance').flat()).toContain(1);
  cluster.commit(decide(cluster, 1, 'draining'));
  cluster.start(1);
  expect(targetsOf(cluster, 'balance').flat()).not.toContain(1);
  cluster.create('new', { partitions: 8 });
  expect(cluster.partitions('new').flatMap(({ replicas }) => replicas)).not.toContain(1);
  expect(() => cluster.create('wide', { replicationFactor: 4 })).toThrow('only 3 broker(s) are not leaving');
  expect(() => cluster.create('manual', { assignments: [[1]] })).toThrow('is leaving the cluster');
  expect(cluster.commit(move(cluster, [1, 2]))[0]?.failure?.message).toContain('node 1 is leaving the cluster');
});

test('a reassignment to a node that dies is redirected by its removal', () => {
  const cluster = clusterWith(4, [1, 2]);
  cluster.commit(move(cluster, [2, 3]));
  cluster.fence(3);
  cluster.commit(decide(cluster, 3, 'removing'));
  expect(targetsOf(cluster, 'drain').flat()).toEqual(expect.arrayContaining([2]));
  expect(targetsOf(cluster, 'drain').flat()).not.toContain(3);
});

test('repeating a drain changes the throttle of its moves, and undoing it cancels them', () => {
  const cluster = clusterWith(3, [1, 2]);
  cluster.commit(decide(cluster, 1, 'draining'));
  expect(cluster.image.nodes.get(1)?.drainThrottle).toBe(1000);
  cluster.commit(move(cluster, [2, 3]));
  cluster.commit(decide(cluster, 1, 'draining', 5));
  cluster.commit(decide(cluster, 1, 'draining'));
  expect([cluster.image.nodes.get(1)?.drainThrottle, cluster.partitions('t')[0]?.reassignment?.throttle]).toEqual([5, 5]);
  cluster.commit(decide(cluster, 1, undefined));
  expect(cluster.partitions('t')[0]?.replicas).toEqual([1, 2]);
  expect(cluster.image.nodes.get(1)).not.toHaveProperty('departure');
});

test('a node is removed only without replicas and without a vote, and a snapshot remembers that', () => {
  const cluster = clusterWith(3, [1, 2]);
  cluster.commit(decide(cluster, 1, 'draining'));
  cluster.commit(decide(cluster, 1, 'removing'));
  const isRemovedWith = (voters: readonly number[] | undefined) => {
    cluster.commit(completeRemoval(cluster.image, voters));
    return !cluster.image.nodes.has(1);
  };
  expect(isRemovedWith([2])).toBe(false);
  cluster.commit(move(cluster, [2, 3]));
  cluster.setIsr('t', [1, 2, 3]);
  expect([[1, 2], undefined, [2]].map(isRemovedWith)).toEqual([false, false, true]);
  expect(reduce(emptyImage, snapshotRecords(cluster.image))).toMatchObject({ value: { after: cluster.image } });
  expect(() => cluster.start(1)).toThrow('returns after its removal');
});
