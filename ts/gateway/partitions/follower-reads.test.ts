import { expect, test } from 'vitest';
import { type ClusterNode, noNode } from '../../model/cluster.js';
import type { ClusterView, ClusterWatch, PartitionRoute, TopicRoute } from '../../model/ports.js';
import { FollowerReads, isAtFollower } from './follower-reads.js';
import { type RoutedPartition, Routing } from './routing.js';
import type { ShardCalls } from './shard-calls.js';

// Node 1 is in rack a, nodes 2 and 3 are in rack b, and node 4 is in rack c. Node 1 leads.

const nodes = ['a', 'b', 'b', 'c'].map((rack, index) => ({ nodeId: index + 1, rack, state: 'active' }) as ClusterNode);
const routeOf = (fields: Partial<PartitionRoute> = {}) =>
  ({ partition: 0, leader: 1, isr: [1, 2, 3], shard: 0, handle: -1, followerHandle: 7, ...fields }) as PartitionRoute;
const always = () => true;

function setUp(fields: Partial<ClusterView> = {}, isEnabled = true) {
  const topic = { name: 't', partitions: [routeOf()] };
  const base = { nodeId: 1, nodes, controllerId: 1, deadNodes: [] };
  const view = { ...base, topic: () => topic as unknown as TopicRoute, ...fields };
  const routing = new Routing({ view } as unknown as ClusterWatch, [{} as ShardCalls]);
  const reads = new FollowerReads(routing, isEnabled, { redirected: () => undefined, fetched: () => undefined });
  return { reads, view, topic };
}

test("the in-sync followers in a consumer's rack share its partitions, and other racks stay with the leader", () => {
  const { reads } = setUp();
  expect([0, 1, 2].map((partition) => reads.preferredReplica(routeOf({ partition }), 'b', always))).toEqual([2, 3, 2]);
  expect(reads.preferredReplica(routeOf(), 'b', (nodeId) => nodeId !== 2)).toBe(3);
  for (const rack of ['', 'a', 'c', 'unknown']) expect(reads.preferredReplica(routeOf(), rack, always)).toBeUndefined();
  expect(setUp({ nodeId: 2 }).reads.preferredReplica(routeOf({ leader: 2 }), 'b', always)).toBeUndefined();
});

test.for<[string, Partial<ClusterView>, boolean]>([
  ['the followers are dead', { deadNodes: [2, 3] }, true],
  ['there is no controller', { controllerId: noNode }, true],
  ['follower reads are off', {}, false],
])('a leader keeps its consumers if %s', ([, fields, isEnabled]) => {
  expect(setUp(fields, isEnabled).reads.preferredReplica(routeOf(), 'b', always)).toBeUndefined();
});

test('subscribers use the local follower only while it is in sync, connected and readable', () => {
  const { reads, view, topic } = setUp({ nodeId: 2 });
  const find = () => reads.findForSubscribers('t', 0);
  const local = find() as RoutedPartition;
  expect([local.route.handle, isAtFollower(local)]).toEqual([7, true]);
  reads.avoid(local);
  expect(find()).toBeUndefined();
  topic.partitions = [routeOf({ isr: [1, 3] })];
  expect(find()).toBeUndefined();
  topic.partitions = [routeOf()];
  expect(find()).toBeDefined();
  view.controllerId = noNode;
  expect([reads.sampleIsolation(), find()]).toEqual([true, undefined]);
  expect(setUp({ nodeId: 2 }, false).reads.findForSubscribers('t', 0)).toBeUndefined();
});
