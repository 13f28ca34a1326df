import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import { bytes, errorOf, expectOk, Scenario, subscription } from './scenario.js';
import { reconcile, ScenarioConsumer, withOrders } from './scenario-consumer.js';

const day = 24 * 3_600_000;
const nonMember = { memberId: '', generationId: -1, supportsGroupIdNotFound: true };

function commitAsNonMember(scenario: Scenario, topic: string, offset: number, more: object = {}) {
  const topics = [{ topic, partitions: [{ partition: 0, offset, metadata: '' }] }];
  return scenario.send('commit', { ...nonMember, topics, ...more });
}

function fetchOffset(scenario: Scenario, topic: string, topicId?: TopicId) {
  const pending = scenario.send('fetchOffsets', { topics: [{ topic, topicId, partitions: [0] }] });
  return expectOk(pending).topics[0]?.partitions[0]?.committed;
}

const outcome = (pending: ReturnType<typeof commitAsNonMember>) => expectOk(pending).topics[0]?.partitions[0]?.error;

test('committing a negative offset clears the committed offset', () => {
  const scenario = new Scenario();
  const commit = (offset: number) => {
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset, metadata: '' }] }];
    return errorOf(scenario.send('commit', { ...nonMember, topics }));
  };
  const topicCount = () => expectOk(scenario.send('fetchOffsets', { topics: undefined })).topics.length;
  expect([commit(5), topicCount()]).toEqual(['none', 1]);
  expect([commit(-2), topicCount()]).toEqual(['none', 0]);
  scenario.crash();
  expect(topicCount()).toBe(0);
});

test('a committed offset survives a crash with its leader epoch and metadata', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 42, leaderEpoch: 7, metadata: 'half way' }] }];
  expect(errorOf(a.commit(0, 'orders', { topics }))).toBe('none');
  scenario.crash();
  expect(fetchOffset(scenario, 'orders')).toMatchObject({ offset: 42, leaderEpoch: 7, metadata: 'half way' });
});

test('a non-member may commit only while the group is empty', () => {
  const scenario = new Scenario();
  expect(errorOf(commitAsNonMember(scenario, 'orders', 5))).toBe('none');
  expect(scenario.group.protocolType).toBeUndefined();
  const a = scenario.member();
  scenario.stabilize(a);
  expect(errorOf(commitAsNonMember(scenario, 'orders', 1))).toBe('unknown-member-id');
  expect(fetchOffset(scenario, 'orders')?.offset).toBe(5);
  a.leave();
  expect(errorOf(commitAsNonMember(scenario, 'orders', 9))).toBe('none');
  expect(errorOf(commitAsNonMember(scenario, 'orders', 1, { generationId: 3 }))).toBe('unknown-member-id');
});

test('rejects a commit between join and sync', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.joinAll(a);
  expect(errorOf(a.commit(1))).toBe('rebalance-in-progress');
});

test('a commit keeps the session alive', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  for (let count = 0; count < 5; count++) {
    scenario.advance(9_000);
    expect(errorOf(a.commit(count))).toBe('none');
  }
});

test('an invalid partition in a commit does not affect the others', () => {
  const scenario = new Scenario({ offsetMetadataMax: 10, offsetsMax: 2 });
  const partitionCommit = (partition: number, offset: number, metadata = '') => ({ partition, offset, metadata });
  const partitions = [
    partitionCommit(0, 5),
    partitionCommit(1, 5, 'x'.repeat(11)),
    partitionCommit(2, 2 ** 60),
    partitionCommit(3, 5),
    partitionCommit(4, 5),
    partitionCommit(0, 6),
  ];
  const pending = scenario.send('commit', { ...nonMember, topics: [{ topic: 'orders', partitions }] });
  expect(expectOk(pending).topics[0]?.partitions.map(({ error }) => error)).toEqual([
    undefined,
    'offset-metadata-too-large',
    'offset-out-of-range',
    undefined,
    'invalid-commit-offset-size',
    undefined,
  ]);
  expect(outcome(commitAsNonMember(scenario, 'x'.repeat(250), 1))).toBe('invalid-commit-offset-size');
});

test('offsets of a deleted topic do not apply to a new topic with the same name', () => {
  const scenario = new Scenario();
  const [old, recreated] = ['0'.repeat(31) + 1, '0'.repeat(31) + 2] as [TopicId, TopicId];
  const topics = [{ topic: 'orders', topicId: old, partitions: [{ partition: 0, offset: 5, metadata: '' }] }];
  commitAsNonMember(scenario, 'orders', 5, { topics });
  expect(fetchOffset(scenario, 'orders', recreated)).toBeUndefined();
  expect(fetchOffset(scenario, 'orders', old)?.offset).toBe(5);
  expect(fetchOffset(scenario, 'orders')?.offset).toBe(5);
  const deleted = { kind: 'topic-deleted', topic: 'orders' } as const;
  scenario.apply({ ...deleted, topicId: recreated });
  expect(fetchOffset(scenario, 'orders')?.offset).toBe(5);
  scenario.apply({ ...deleted, topicId: old });
  expect(fetchOffset(scenario, 'orders')).toBeUndefined();
});

test('an offset with an expiry time is not served for a new topic of the same name, even if the deletion was never seen', () => {
  const scenario = new Scenario();
  const [old, recreated] = ['1'.repeat(32) as TopicId, '2'.repeat(32) as TopicId];
  const topics = [{ topic: 'orders', topicId: old, partitions: [{ partition: 0, offset: 5, metadata: '' }] }];
  commitAsNonMember(scenario, 'orders', 5, { topics, retentionMs: 60_000 });
  expect(fetchOffset(scenario, 'orders', old)).toMatchObject({ offset: 5, expiresAtMs: scenario.wallMs + 60_000 });
  expect(fetchOffset(scenario, 'orders', recreated)).toBeUndefined();
});

test('fetches all offsets of a group at once', () => {
  const scenario = new Scenario();
  commitAsNonMember(scenario, 'a', 1);
  commitAsNonMember(scenario, 'b', 2);
  const all = expectOk(scenario.send('fetchOffsets', { topics: undefined }));
  expect(all.topics.map(({ topic, partitions }) => [topic, partitions[0]?.committed?.offset])).toEqual([
    ['a', 1],
    ['b', 2],
  ]);
});

const deleteOffsets = (scenario: Scenario, ...topics: readonly string[]) =>
  scenario.send('deleteOffsets', { topics: topics.map((topic) => ({ topic, partitions: [0, 1] })) });

test.each([
  ['that subscribes to other topics', subscription('orders', 'other'), [undefined, 'group-subscribed-to-topic']],
  ['with an unreadable subscription', bytes('?'), ['group-subscribed-to-topic', 'group-subscribed-to-topic']],
  [
    'whose subscription has an impossible topic count',
    Uint8Array.of(0, 1, 127, 255, 255, 255),
    ['group-subscribed-to-topic', 'group-subscribed-to-topic'],
  ],
])('deletes only provably unsubscribed offsets of an active consumer group %s', (_, metadata, errors) => {
  const scenario = new Scenario();
  commitAsNonMember(scenario, 'old', 1);
  const a = scenario.member({ protocols: [{ name: 'range', metadata }] });
  scenario.stabilize(a);
  const { topics } = expectOk(deleteOffsets(scenario, 'old', 'orders'));
  expect(topics.map(({ partitions }) => partitions[0]?.error)).toEqual(errors);
  expect(fetchOffset(scenario, 'old') === undefined).toBe(errors[0] === undefined);
});

test('deletes the offsets of a non-consumer group only when it is empty', () => {
  const scenario = new Scenario();
  commitAsNonMember(scenario, 'old', 1);
  const worker = scenario.member({ protocolType: 'connect' });
  scenario.stabilize(worker);
  expect(errorOf(deleteOffsets(scenario, 'old'))).toBe('non-empty-group');
  worker.leave();
  expect(errorOf(deleteOffsets(scenario, 'old'))).toBe('none');
  scenario.crash();
  expect(fetchOffset(scenario, 'old')).toBeUndefined();
});

test('deletes an empty group with all its offsets', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  a.commit(5);
  expect(errorOf(scenario.send('deleteGroup', {}))).toBe('non-empty-group');
  a.leave();
  expect(errorOf(scenario.send('deleteGroup', {}))).toBe('none');
  expect(scenario.state).toBe('Dead');
  expect(errorOf(a.heartbeat())).toBe('coordinator-not-available');
  scenario.crash();
  expect(scenario.group.stored.isEmpty).toBe(true);
});

const sweepAfter = (scenario: Scenario, afterMs: number) => {
  scenario.nowMs += afterMs;
  scenario.apply({ kind: 'sweep' });
};

test.each(['connect', 'consumer'])(
  'offsets do not expire in a %s group that is rebalancing or has an unknown protocol type',
  (protocolType) => {
    const scenario = new Scenario({ sessionTimeoutMsMax: 100 * day });
    const a = scenario.member({ sessionTimeoutMs: 99 * day, protocolType });
    scenario.stabilize(a);
    a.commit(5, 'elsewhere');
    if (protocolType === 'consumer') scenario.member({ protocols: [{ name: 'range', metadata: subscription('orders') }] }).join();
    scenario.nowMs += 30 * day;
    scenario.apply({ kind: 'sweep' });
    expect(fetchOffset(scenario, 'elsewhere')?.offset).toBe(5);
  },
);

test('retention starts when the group becomes empty, and the group expires with its last offset', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  a.commit(5);
  a.leave();
  sweepAfter(scenario, 7 * day - 1);
  expect(fetchOffset(scenario, 'orders')?.offset).toBe(5);
  sweepAfter(scenario, 1);
  expect([fetchOffset(scenario, 'orders'), scenario.state]).toEqual([undefined, 'Dead']);
  expect(scenario.group.stored.isEmpty).toBe(true);
});

test('retention of an offset committed to an empty group starts at the commit', () => {
  const scenario = new Scenario();
  const a = scenario.member();
  scenario.stabilize(a);
  a.commit(5);
  a.leave();
  scenario.nowMs += 6 * day;
  commitAsNonMember(scenario, 'orders', 0);
  sweepAfter(scenario, 2 * day);
  expect(fetchOffset(scenario, 'orders')?.offset).toBe(0);
  sweepAfter(scenario, 5 * day);
  expect(fetchOffset(scenario, 'orders')).toBeUndefined();
});

test('a standalone offset expires after the retention period or its requested retention', () => {
  const scenario = new Scenario();
  commitAsNonMember(scenario, 'orders', 5);
  commitAsNonMember(scenario, 'short', 6, { retentionMs: 1_000 });
  scenario.crash();
  sweepAfter(scenario, 1_000);
  expect([fetchOffset(scenario, 'orders')?.offset, fetchOffset(scenario, 'short')]).toEqual([5, undefined]);
  sweepAfter(scenario, 7 * day);
  expect(fetchOffset(scenario, 'orders')).toBeUndefined();
});

test('a stable consumer group keeps the offsets of subscribed topics and expires the others', () => {
  const scenario = new Scenario({ sessionTimeoutMsMax: 100 * day });
  commitAsNonMember(scenario, 'old', 1);
  const a = scenario.member({ sessionTimeoutMs: 99 * day });
  scenario.stabilize(a);
  a.commit(5);
  sweepAfter(scenario, 8 * day);
  expect([fetchOffset(scenario, 'orders')?.offset, fetchOffset(scenario, 'old')]).toEqual([5, undefined]);
});

function skip(scenario: Scenario, committedOffset: number) {
  const topicId = scenario.cluster.topic('orders')?.topicId as TopicId;
  const offsets = { committedOffset: committedOffset as Offset, nextOffset: (committedOffset + 1) as Offset };
  return scenario.send('skipRecord', { topic: 'orders', topicId, partition: 0, ...offsets });
}

test('a skip moves only the expected offset, keeps its metadata, survives a crash and waits for a transaction', () => {
  const scenario = withOrders();
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, metadata: 'state' }] }];
  commitAsNonMember(scenario, 'orders', 5, { topics });
  expect([4, 6, 5, 5].map((expected) => expectOk(skip(scenario, expected)).foundOffset)).toEqual([5, 5, 5, 6]);
  scenario.crash();
  expect(fetchOffset(scenario, 'orders')).toMatchObject({ offset: 6, metadata: 'state' });
  commitAsNonMember(scenario, 'orders', 9, { producer: { producerId: 1, producerEpoch: 0 } });
  expect(errorOf(skip(scenario, 6))).toBe('unstable-offset-commit');
});

test('a skip removes only the member that holds the partition, which then cannot commit its old position', () => {
  const scenario = withOrders();
  const [owner, other] = [new ScenarioConsumer(scenario, 'owner').heartbeat(), new ScenarioConsumer(scenario, 'other')];
  reconcile(owner, other);
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, metadata: '' }] }];
  owner.commit(0, { topics });
  expect(expectOk(skip(scenario, 4)).removedMembers).toEqual([]);
  expect(expectOk(skip(scenario, 5)).removedMembers).toEqual(['owner']);
  expect([errorOf(owner.commit(0, { topics })), other.heartbeat().partitions]).toEqual(['unknown-member-id', [0, 1, 2, 3]]);
});
