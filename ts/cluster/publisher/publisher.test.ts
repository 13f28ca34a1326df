import type { Clock } from '@millrace/common/clock';
import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import { retryOf } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import type { ShardAssignment } from '../../model/assignment.js';
import { noNode } from '../../model/cluster.js';
import type { RoleUpdate } from '../../model/replication.js';
import { shardOf } from '../assignments/shard-of.js';
import { alterTopic, deleteTopic } from '../commands/alter-topic.js';
import { deltaOf, TestCluster } from '../commands/cluster.fixture.js';
import { moveToShards } from '../commands/move-to-shards.js';
import { alterTopicDefaults } from '../commands/topic-defaults.js';
import { decide } from '../controller/requests.js';
import type { ControllerSettings } from '../controller/settings.js';
import { emptyImage } from '../metadata/image.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { View } from '../view.js';
import { MetadataPublisher } from './publisher.js';

const clock: Clock = { monotonicMs: () => 0, wallMs: () => 0, after: () => () => undefined };
const shardsCount = 2;

/** Node 1 of three. Its shards respond when `settle` is called, and never finish a handover. Node N has N + 1 shards. */
class Harness {
  readonly cluster = new TestCluster(3, (nodeId) => ({ shardsCount: nodeId + 1 }));
  readonly view = new View({ nodeId: 1, autoCreateTopics: true });
  readonly assignments: { readonly number: number; readonly assignment: ShardAssignment }[] = [];
  readonly updates: RoleUpdate[] = [];
  readonly order: string[] = [];
  readonly publisher: MetadataPublisher;
  lastChange = 0;
  sentRoutesCount = 0;
  #version = 0;

  constructor() {
    this.publisher = new MetadataPublisher(
      { nodeId: 1, shardsCount, clock },
      {
        onAssignment: (number, assignment) => {
          this.order.push('assignment');
          this.assignments.push({ number, assignment });
        },
        handOver: () => new Promise(() => undefined),
        onShardMoveFailed: () => undefined,
        recordDrive: () => undefined,
        onDriveMoveFailed: () => undefined,
        onRoles: (update) => {
          this.order.push('roles');
          this.updates.push(update);
        },
        onView: (change) => {
          this.order.push('view');
          const sent = [
            ...change.changed.map(({ route }) => route.partitions),
            ...(change.rerouted ?? []).map(({ routes }) => routes),
          ];
          this.sentRoutesCount += sent.flat().length;
          this.view.apply(structuredClone(change));
          this.#version = change.version;
        },
      },
    );
    this.cluster.onDelta = ({ before, after, touched }) => {
      this.lastChange = this.publisher.update(before, after, touched);
    };
  }

  /** Starts the publisher, and forgets what it sent for that. */
  started(): this {
    this.publisher.start(this.cluster.image, () => undefined);
    return this.settle();
  }

  /** Each partition's handle is its number plus 100. */
  settle(): this {
    for (let next = this.assignments.shift(); next !== undefined; next = this.assignments.shift()) {
      const results = next.assignment.host.map(({ topicId, partition }) => ({ topicId, partition, handle: 100 + partition }));
      this.publisher.assigned(next.number, next.assignment.shard, results);
    }
    this.publisher.viewApplied(this.#version);
    this.updates.length = 0;
    this.order.length = 0;
    return this;
  }

  get roles() {
    return this.updates.flatMap(({ roles }) => roles).sort((a, b) => a.partition - b.partition);
  }
}

const ledHere = [1, 2];
const followed = [2, 1];
const remote = [2, 3];

test('publishes nothing before the start, and then the whole image', () => {
  const harness = new Harness();
  const { cluster, publisher, view } = harness;
  const topicId = cluster.create('t', { assignments: [ledHere, followed, remote] });
  const gone = cluster.create('gone');
  cluster.commit(deleteTopic(cluster.image, { name: 'gone' }));
  publisher.setQuorumStatus({ controllerId: 3, deadNodes: [], voters: [] });
  expect(harness.order).toEqual([]);
  let isReady = false;
  publisher.start(cluster.image, () => {
    isReady = true;
  });
  expect(harness.order).toEqual(['roles', 'roles', 'view', 'assignment', 'assignment']);
  expect(harness.assignments.map(({ assignment }) => assignment.knownTopics)).toEqual([
    [gone, topicId],
    [gone, topicId],
  ]);
  expect(harness.assignments.flatMap(({ assignment }) => assignment.host.map(({ partition }) => partition)).sort()).toEqual([
    0, 1,
  ]);
  expect(harness.roles).toMatchObject([
    { partition: 0, leader: 1, isr: [1, 2], minInSyncReplicas: 2 },
    { partition: 1, leader: 2, leaderShard: shardOf(topicId, 1, 3) },
  ]);
  expect(isReady).toBe(false);
  harness.settle();
  expect(isReady).toBe(true);
  expect(view).toMatchObject({ clusterId: 'cluster', controllerId: 3, metadataVersion: 1, nodes: { length: 3 } });
  expect(view.topic('t')?.partitions.map(({ leader, handle, followerHandle }) => [leader, handle, followerHandle])).toEqual([
    [1, 100, undefined],
    [2, -1, 101],
    [2, -1, undefined],
  ]);
  publisher.setQuorumStatus({ controllerId: noNode, deadNodes: [], voters: [] });
  expect(view.controllerId).toBe(noNode);
});

test('a failover reaches shards and gateways while 2,000 partitions are still being created', () => {
  const harness = new Harness().started();
  const { cluster, view } = harness;
  const topicId = cluster.create('t', { assignments: [followed] });
  harness.settle();
  cluster.create('large', { partitions: 2000 });
  cluster.create('queued', { partitions: 2 });
  const unanswered = [...harness.assignments];
  cluster.fence(2);
  expect(harness.assignments).toEqual(unanswered);
  expect(harness.roles.filter((role) => role.topicId === topicId)).toMatchObject([{ leader: 1, leaderEpoch: 1, isr: [1] }]);
  expect(view.topic('t')?.partitions).toMatchObject([{ leader: 1, leaderEpoch: 1, handle: 100 }]);
  expect(view.topic('large')?.partitions.some(({ leader }) => leader === 2)).toBe(false);
});

test('losing the leadership of a partition does not remove it', () => {
  const harness = new Harness().started();
  harness.cluster.create('t', { assignments: [ledHere] });
  harness.settle().cluster.fence(1);
  expect(harness.order).toEqual(['roles', 'roles', 'view']);
  expect(harness.view.topic('t')?.partitions).toMatchObject([{ leader: 2, handle: -1, followerHandle: 100 }]);
});

test('a topic that this node is still creating shows all its partitions, and its creation waits for the shards', () => {
  const harness = new Harness().started();
  const topicId = harness.cluster.create('t', { assignments: [ledHere, remote] });
  const outcomes: unknown[] = [];
  harness.publisher.wait(harness.lastChange, topicId, (failure) => outcomes.push(failure));
  harness.publisher.viewApplied(Number.MAX_SAFE_INTEGER);
  const partitions = harness.view.topic('t')?.partitions;
  expect(partitions?.map(({ leader, handle, offlineReason }) => [leader, handle, offlineReason])).toEqual([
    [1, -1, undefined],
    [2, -1, undefined],
  ]);
  expect(outcomes).toEqual([]);
  harness.settle();
  expect(outcomes).toEqual([undefined]);
});

test('a leader change does not publish a durability that the shard has yet to apply', () => {
  const harness = new Harness().started();
  const { cluster, view } = harness;
  cluster.create('t', { assignments: [followed], configs: { durability: 'buffered' } });
  harness.settle();
  cluster.commit(alterTopic(cluster.image, { name: 't', set: { durability: 'fsync' }, reset: [] }));
  cluster.fence(2);
  expect(view.topic('t')).toMatchObject({ durability: 'buffered', partitions: [{ leader: 1 }] });
  harness.settle();
  expect(view.topic('t')?.durability).toBe('fsync');
});

test('changed defaults reach the roles, the routes and the view', () => {
  const harness = new Harness().started();
  const { cluster, view } = harness;
  cluster.create('t', { assignments: [ledHere] });
  harness.settle();
  cluster.commit(alterTopicDefaults(cluster.image, { set: { 'min.insync.replicas': '1' }, reset: [] }));
  expect(harness.roles).toMatchObject([{ minInSyncReplicas: 1, partitionEpoch: 1 }]);
  expect([view.topic('t')?.minInSyncReplicas, view.topicDefaults['min.insync.replicas']?.value]).toEqual([1, '1']);
});

test('a snapshot publishes only what differs from the previous image', () => {
  const harness = new Harness().started();
  const { cluster, publisher, view } = harness;
  cluster.create('t', { assignments: [ledHere, followed] });
  const gone = cluster.create('u', { assignments: [ledHere] });
  harness.settle();
  const before = cluster.image;
  cluster.onDelta = () => undefined;
  cluster.setIsr('t', [2], 1);
  cluster.commit(deleteTopic(cluster.image, { name: 'u' }));
  const reborn = cluster.create('u', { assignments: [remote] });
  const { after, touched } = deltaOf(emptyImage, { ok: true, value: { records: snapshotRecords(cluster.image), response: 0 } });
  publisher.update(before, after, new Set([...before.topics.keys(), ...touched]));
  expect(harness.roles).toMatchObject([{ partition: 1, isr: [2] }]);
  expect(harness.assignments).toMatchObject([{ assignment: { host: [], remove: [{ topicId: gone }] } }]);
  expect([view.topicById(gone), view.topic('u')?.topicId]).toEqual([undefined, reborn]);
});

test('a change to some partitions sends only their routes, and the view equals one that was built anew', () => {
  const harness = new Harness();
  const { cluster, publisher, view } = harness;
  cluster.create('t', { assignments: Array.from({ length: 500 }, (_, partition) => (partition < 7 ? remote : ledHere)) });
  harness.started();
  const routesSentBy = (change: () => void) => {
    harness.sentRoutesCount = 0;
    change();
    harness.settle();
    for (const topic of cluster.image.topics.values()) expect(view.topic(topic.name)).toEqual(publisher.routeOf(topic));
    return harness.sentRoutesCount;
  };
  expect(routesSentBy(() => cluster.setIsr('t', [1], 250))).toBe(1);
  expect(routesSentBy(() => cluster.fence(3))).toBe(7);
  expect(
    routesSentBy(() => cluster.commit(alterTopic(cluster.image, { name: 't', set: { 'min.insync.replicas': '1' }, reset: [] }))),
  ).toBe(500);
});

test("a replica whose move hangs holds up the changes of its own topic, and no other topic's", () => {
  const harness = new Harness().started();
  const { cluster } = harness;
  const moving = cluster.create('moving', { assignments: [ledHere] });
  harness.settle();
  const shard = 1 - shardOf(moving, 0, shardsCount);
  cluster.commit(moveToShards(cluster.image, { moves: [{ topic: 'moving', partition: 0, nodeId: 1, shard }] }));
  cluster.commit(deleteTopic(cluster.image, { name: 'moving' }));
  const other = cluster.create('other', { assignments: [ledHere] });
  const assigned = harness.assignments.flatMap(({ assignment }) => [...assignment.host, ...assignment.remove]);
  expect(assigned.map(({ topicId }) => topicId)).toEqual([other]);
});

test('a leader without a successor tells producers to retry after a disk failure, unless it has the only replica', () => {
  const harness = new Harness();
  const { cluster, publisher, view } = harness;
  const drivesIn = (state: DriveState) =>
    [1, 2].map((id) => ({ id, path: `/${id}`, state, shardsCount: 1, totalSize: 300, freeSize: 100 }));
  const retries = (field: 'offlineReason' | 'produceRejection') =>
    ['replicated', 'single'].map((name) => view.topic(name)?.partitions[0]?.[field]).map((each) => each && retryOf(each));
  cluster.start(1, { drives: drivesIn('online') });
  harness.started();
  cluster.create('replicated', { assignments: [ledHere] });
  cluster.create('single', { assignments: [[1]] });
  for (let next = harness.assignments.shift(); next !== undefined; next = harness.assignments.shift()) {
    const results = next.assignment.host.map((name) => ({ ...name, failure: { error: 'storage-failed' } as const }));
    publisher.assigned(next.number, next.assignment.shard, results);
  }
  expect(retries('offlineReason')).toEqual(['refresh', 'never']);

  cluster.fence(2);
  const body = { ...cluster.run(1), drives: drivesIn('failed') };
  cluster.commit(decide(cluster.image, { name: 'reportDrives', body }, {} as ControllerSettings));
  expect(retries('produceRejection')).toEqual(['refresh', 'never']);
});
