import type { TopicId } from '@millrace/protocol/ids';
import { topicNameError } from '@millrace/protocol/topic-name';
import { expect, test } from 'vitest';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import type { Image, SettingValues } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import { addPartitions, alterTopic, deleteTopic } from './alter-topic.js';
import { nextStart, TestCluster } from './cluster.fixture.js';
import { type CreateTopic, createTopic } from './create-topic.js';
import type { ClusterDefaults, Decision } from './decision.js';
import { registerNode } from './register-node.js';

const defaults: ClusterDefaults = {
  partitions: 3,
  replicationFactor: 1,
  partitionsMax: 100,
};
const topicId = '1'.repeat(32) as TopicId;
const request: CreateTopic = { name: 'clicks', configs: { durability: 'buffered' }, topicId };

function after(image: Image, decision: Decision<unknown>): Image {
  const result = decision.ok ? reduce(image, decision.value.records) : decision;
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value.after;
}

const started = new TestCluster(1).image;
const image = after(started, createTopic(started, request, defaults));

test('a new topic gets the broker defaults for everything it does not set', () => {
  expect(image.byName.get('clicks')).toMatchObject({
    configs: { 'flush.messages': '9223372036854775807' },
    settings: { durability: 'buffered', batchSizeMax: 1_048_588 },
    partitions: [{ leader: 1, leaderEpoch: 0 }, {}, {}],
  });
});

/** Restarts the node with these settings. */
function restarted(from: Image, settings: SettingValues): Image {
  return after(from, registerNode(from, nextStart(from, 1, settings)));
}

test('broker defaults affect log settings but not topic configs, and changed defaults apply on restart', () => {
  const keeping = restarted(started, { 'log.retention.ms': '5', 'log.roll.ms': '6' });
  const created = after(keeping, createTopic(keeping, { ...request, configs: { 'segment.ms': '7' } }, defaults));
  const topicIn = (image: Image) => image.byName.get('clicks');
  expect(topicIn(created)).toMatchObject({ configs: { 'segment.ms': '7' }, settings: { retentionMs: 5, segmentAgeMaxMs: 7 } });
  const reset = after(created, alterTopic(created, { name: 'clicks', set: {}, reset: ['segment.ms'] }));
  expect(topicIn(reset)).toMatchObject({ configs: {}, settings: { retentionMs: 5, segmentAgeMaxMs: 6 } });

  const others = { 'log.retention.ms': '8', 'log.flush.interval.messages': '2' };
  const changed = restarted(created, others);
  const settings = { retentionMs: 8, segmentAgeMaxMs: 7, durability: 'buffered' };
  expect(topicIn(changed)).toMatchObject({ configs: { 'segment.ms': '7' }, settings });
  expect(topicIn(changed)?.configs).toEqual({ 'segment.ms': '7' });
  const again = registerNode(changed, nextStart(changed, 1, others));
  expect(again.ok && again.value.records.map(({ type }) => type)).toEqual(['node-started', 'node-registered']);
});

test('conflict checks and list operations take broker defaults into account', () => {
  const lagging = restarted(image, { 'log.cleaner.max.compaction.lag.ms': '4', 'log.cleanup.policy': 'compact' });
  const lag = { 'min.compaction.lag.ms': '5' };
  expect(createTopic(lagging, { ...request, name: 'b', configs: lag }, defaults)).toMatchObject({
    error: { error: 'invalid-config' },
  });
  expect(alterTopic(lagging, { name: 'clicks', set: lag, reset: [] })).toMatchObject({ ok: false });
  const change = { name: 'clicks', set: {}, reset: [], append: { 'cleanup.policy': ['delete'] } };
  expect(after(lagging, alterTopic(lagging, change)).byName.get('clicks')?.configs['cleanup.policy']).toBe('compact,delete');
});

test.each<[string, Partial<CreateTopic>]>([
  ['topic-exists', {}],
  ['invalid-topic', { name: '__consumer_offsets' }],
  ['invalid-topic', { name: '__consumer.offsets' }],
  ['invalid-partitions', { name: 'b', partitions: 0 }],
  ['invalid-partitions', { name: 'b', partitions: 1.5 }],
  ['invalid-partitions', { name: 'b', partitions: 98 }],
  ['invalid-replication-factor', { name: 'b', replicationFactor: 2 }],
  ['invalid-replication-factor', { name: 'b', replicationFactor: 0 }],
  ['invalid-config', { name: 'b', configs: { 'retention.m': '1' } }],
  ['internal', { name: 'b' }],
])('%s: %j', (error, change) => {
  expect(createTopic(image, { ...request, ...change }, defaults)).toMatchObject({ ok: false, error: { error } });
});

test.each(['', '.', '..', 'a b', 'é', 'a/b', 'x'.repeat(250), '__transaction_state'])('rejects the topic name %j', (name) => {
  expect(topicNameError(name)).toBeDefined();
});

test.each(['a', '...', '__mine', 'A-b_c.9', 'x'.repeat(249)])('accepts the topic name %j', (name) => {
  expect(topicNameError(name)).toBeUndefined();
});

test('rejects names that differ only in "." and "_", because they collide in metrics', () => {
  const other = (name: string, digit: string) => ({ ...request, name, topicId: digit.repeat(32) as TopicId });
  const dotted = after(image, createTopic(image, other('a.b_c', '2'), defaults));
  for (const name of ['a_b.c', 'a.b.c', 'a_b_c']) {
    const message = `Topic '${name}' collides with existing topic: a.b_c. The characters '.' and '_' are treated as equal.`;
    expect(createTopic(dotted, other(name, '3'), defaults)).toEqual({ ok: false, error: { error: 'invalid-topic', message } });
  }
  expect(createTopic(dotted, other('a.b_c', '3'), defaults)).toMatchObject({ error: { error: 'topic-exists' } });
  for (const name of ['abc', 'a-b_c', 'a.b_cd']) expect(createTopic(dotted, other(name, '3'), defaults).ok).toBe(true);
  const gone = after(dotted, deleteTopic(dotted, { name: 'a.b_c' }));
  expect(createTopic(gone, other('a_b_c', '3'), defaults).ok).toBe(true);
});

test('the partition count can only increase', () => {
  for (const partitions of [0, 2, 3, 101, Number.NaN]) {
    expect(addPartitions(image, { name: 'clicks', partitions }, defaults)).toMatchObject({
      ok: false,
      error: { error: 'invalid-partitions' },
    });
  }
  const grown = after(image, addPartitions(image, { name: 'clicks', partitions: 5 }, defaults));
  expect(grown.byName.get('clicks')?.partitions.map(({ leader }) => leader)).toEqual([1, 1, 1, 1, 1]);
});

test('sets and resets configs, and writes no records when nothing changes', () => {
  const set = after(image, alterTopic(image, { name: 'clicks', set: { 'retention.ms': '5' }, reset: ['durability'] }));
  expect(set.byName.get('clicks')).toMatchObject({
    configs: { 'retention.ms': '5' },
    settings: { retentionMs: 5, durability: 'fsync' },
  });
  const same = alterTopic(set, { name: 'clicks', set: { 'retention.ms': '5' }, reset: ['segment.ms'] });
  expect(same).toMatchObject({ ok: true, value: { records: [] } });
  const both = alterTopic(set, { name: 'clicks', set: { durability: 'fsync' }, reset: ['flush.messages'] });
  expect(both).toMatchObject({
    ok: false,
    error: { error: 'invalid-config', message: 'Config flush.messages cannot be both set and reset in one request.' },
  });
  expect(alterTopic(set, { name: 'clicks', set: {}, reset: ['x'] })).toMatchObject({
    error: { error: 'invalid-config' },
  });
});

test('accepts a manual assignment only if every partition is on this node', () => {
  const create = (assignments: readonly (readonly number[])[]) =>
    createTopic(image, { name: 'b', configs: {}, topicId: '2'.repeat(32) as TopicId, assignments }, defaults);
  expect(after(image, create([[1], [1], [1], [1]])).byName.get('b')?.partitions).toHaveLength(4);
  const wrong = { ok: false, error: { error: 'invalid-assignment' } };
  for (const assignments of [[[1], [2]], [[1], []], [[1, 1]]]) expect(create(assignments)).toMatchObject(wrong);
  const grown = (partitions: number, assignments: readonly (readonly number[])[]) =>
    addPartitions(image, { name: 'clicks', partitions, assignments }, defaults);
  expect(after(image, grown(5, [[1], [1]])).byName.get('clicks')?.partitions).toHaveLength(5);
  for (const assignments of [[], [[1]], [[1], [1], [1]], [[1], [2]]]) expect(grown(5, assignments)).toMatchObject(wrong);
});

test('appends to and subtracts from the current value of a list config', () => {
  const change = (request: Partial<ConfigChange>) => alterTopic(image, { name: 'clicks', set: {}, reset: [], ...request });
  const policy = (request: Partial<ConfigChange>) =>
    after(image, change(request)).byName.get('clicks')?.configs['cleanup.policy'];
  expect(policy({ append: { 'cleanup.policy': ['delete', 'compact'] } })).toBe('delete,compact');
  expect(policy({ subtract: { 'cleanup.policy': ['delete', 'compact'] } })).toBe('');
  const rejected: Partial<ConfigChange>[] = [
    { append: { 'retention.ms': ['1'] } },
    { append: { durability: ['fsync'] } },
    { append: { 'cleanup.polic': ['delete'] } },
    { append: { 'cleanup.policy': ['archive'] } },
    { append: { 'cleanup.policy': ['delete'] }, subtract: { 'cleanup.policy': ['compact'] } },
    { append: { 'cleanup.policy': ['delete'] }, set: { 'cleanup.policy': 'compact' } },
    { append: { 'cleanup.policy': ['delete'] }, reset: ['cleanup.policy'] },
    // Each item is valid, but the combined value is too long to keep in every node's memory.
    { append: { 'leader.replication.throttled.replicas': Array.from({ length: 1000 }, (_, partition) => `${partition}:1`) } },
  ];
  for (const request of rejected) {
    expect(change(request), JSON.stringify(request)).toMatchObject({ ok: false, error: { error: 'invalid-config' } });
  }
});

test('rejects conflicting configs, whether set together or in separate requests', () => {
  const lag = (name: string, value: string) => ({ [`${name}.compaction.lag.ms`]: value });
  const alter = (from: Image, set: Record<string, string>) => alterTopic(from, { name: 'clicks', set, reset: [] });
  expect(alter(image, { ...lag('min', '2'), ...lag('max', '1') })).toMatchObject({ error: { error: 'invalid-config' } });
  const first = after(image, alter(image, lag('min', '2')));
  expect(alter(first, lag('max', '1'))).toMatchObject({ error: { error: 'invalid-config' } });
  expect(alter(first, lag('max', '2'))).toMatchObject({ ok: true });
});

test('the lists of throttled replicas of all topics are limited together, and can always shrink', () => {
  const cluster = new TestCluster(1);
  const key = 'leader.replication.throttled.replicas';
  cluster.create('t', { configs: { [key]: '0:1,1:1' } });
  const topic = cluster.image.byName.get('t');
  const topics = new Map(cluster.image.topics);
  if (topic !== undefined) topics.set('f'.repeat(32) as TopicId, { ...topic, configs: { [key]: 'x'.repeat(8 << 20) } });
  const alter = (list: string) => alterTopic({ ...cluster.image, topics }, { name: 't', set: { [key]: list }, reset: [] });
  expect([alter('0:1,1:1,2:1'), alter('0:1')]).toMatchObject([{ error: { error: 'policy-violation' } }, { ok: true }]);
});
