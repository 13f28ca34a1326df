import { expect, test } from 'vitest';
import { alterNodeConfigs } from '../commands/alter-node-configs.js';
import { TestCluster, testDefaults } from '../commands/cluster.fixture.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import { linkThrottles } from './throttles.js';

/** The rate of each of the node's links, by follower. */
function ratesOf({ image }: TestCluster, nodeId: number) {
  const links = linkThrottles(image, { nodeId, shardsCount: 1 }).flat();
  return Object.fromEntries(links.map((link) => [link.nodeId, link.bytesPerSecond]));
}

function reassign(cluster: TestCluster, targets: readonly (readonly number[])[], throttle?: number): void {
  const partitions = targets.map((replicas, partition) => ({ topic: 't', partition, replicas }));
  cluster.commit(reassignPartitions(cluster.image, { partitions, throttle }, testDefaults));
}

test('copies share the throttle of their leader and of their follower, and one that ends leaves its share to the others', () => {
  const cluster = new TestCluster(4);
  cluster.create('t', { assignments: [[1], [1], [2], [2]] });
  reassign(cluster, [[3], [4], [3], [3]], 600);
  // Node 3 receives three copies, and each leader sends two.
  expect([ratesOf(cluster, 1), ratesOf(cluster, 2)]).toEqual([{ 3: 200, 4: 300 }, { 3: 400 }]);
  cluster.setIsr('t', [1, 3]);
  expect([ratesOf(cluster, 1), ratesOf(cluster, 2)]).toEqual([{ 4: 600 }, { 3: 600 }]);
});

test("a reassignment's throttle spares an old replica that has fallen behind", () => {
  const cluster = new TestCluster(3);
  cluster.create('t', { assignments: [[1, 2]] });
  cluster.setIsr('t', [1]);
  reassign(cluster, [[1, 2, 3]], 600);
  expect(ratesOf(cluster, 1)).toEqual({ 3: 600 });
});

test("Kafka's configs throttle the listed replicas of a node that has a rate, and no others", () => {
  const cluster = new TestCluster(3);
  const configs = { 'leader.replication.throttled.replicas': '0:1', 'follower.replication.throttled.replicas': '0:2' };
  cluster.create('t', { assignments: [[1], [1]], configs });
  const alter = (nodeId: number, set: Record<string, string>, reset: string[] = []) =>
    cluster.commit(alterNodeConfigs(cluster.image, { nodeId, set, reset }));
  reassign(cluster, [[2], [3]]);
  expect(ratesOf(cluster, 1)).toEqual({});
  alter(1, { 'leader.replication.throttled.rate': '500' });
  expect(ratesOf(cluster, 1)).toEqual({ 2: 500 });
  alter(2, { 'follower.replication.throttled.rate': '100' });
  expect(ratesOf(cluster, 1)).toEqual({ 2: 100 });
  alter(1, {}, ['leader.replication.throttled.rate']);
  alter(2, {}, ['follower.replication.throttled.rate']);
  expect(ratesOf(cluster, 1)).toEqual({});
  expect(cluster.image.nodeConfigs.size).toBe(0);
});
