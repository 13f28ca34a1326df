import { join } from 'node:path';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { describeConfigs, incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { createPartitions, createTopics, deleteTopics, describeTopicPartitions } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness, versionsOf } from '../../support/kafka/harness.js';

removeDirectoriesAfterwards();

let harness: KafkaHarness;
beforeAll(async () => {
  harness = await KafkaHarness.open(join(await newDirectory(), 'data'));
});
afterAll(() => harness.close());

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

interface TopicOptions {
  readonly numPartitions?: number;
  readonly replicationFactor?: number;
  readonly assignments?: readonly { readonly partitionIndex: number; readonly brokerIds: readonly number[] }[];
  readonly configs?: Readonly<Record<string, string | null>>;
}

function newTopic(
  name: string,
  { numPartitions = -1, replicationFactor = -1, assignments = [], configs = {} }: TopicOptions = {},
) {
  const pairs = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  return { name, numPartitions, replicationFactor, assignments, configs: pairs };
}

async function create(name: string, options?: TopicOptions, version = 7, validateOnly = false) {
  const { topics } = await harness.request(createTopics, version, { topics: [newTopic(name, options)], validateOnly });
  return topics[0];
}

async function describe(name: string) {
  const { topics } = await harness.request(metadata, 12, {
    topics: [{ topicId: noTopicId, name }],
    allowAutoTopicCreation: false,
  });
  return topics[0];
}

test('creates, describes, grows and deletes a topic in every version', async () => {
  for (const version of versionsOf(createTopics)) {
    const created = await create(`every-${version}`, { numPartitions: 1, replicationFactor: 1 }, version);
    expect(created).toMatchObject({ name: `every-${version}`, errorCode: 0, errorMessage: null });
    expect((await describe(`every-${version}`))?.partitions).toHaveLength(1);
  }
  for (const version of versionsOf(createPartitions)) {
    const topics = [{ name: `every-${version + 2}`, count: 3, assignments: null }];
    const { results } = await harness.request(createPartitions, version, { topics, timeoutMs: 1000, validateOnly: false });
    expect(results).toEqual([{ name: `every-${version + 2}`, errorCode: 0, errorMessage: null }]);
    expect((await describe(`every-${version + 2}`))?.partitions).toHaveLength(3);
  }
  for (const version of versionsOf(deleteTopics)) {
    const name = `every-${version + 1}`;
    const request = version < 6 ? { topicNames: [name] } : { topics: [{ name, topicId: noTopicId }] };
    const { responses } = await harness.request(deleteTopics, version, { ...request, timeoutMs: 1000 });
    expect(responses).toMatchObject([{ name, errorCode: 0 }]);
    expect((await describe(name))?.errorCode).toBe(code('UNKNOWN_TOPIC_OR_PARTITION'));
  }
});

test('handles a request with more topics than the controller queue holds', async () => {
  const names = Array.from({ length: 1_100 }, (_, index) => `none-${index}`);
  const created = await harness.request(createTopics, 7, {
    topics: names.map((name) => newTopic(`${name}/`)),
    validateOnly: false,
  });
  const deleted = await harness.request(deleteTopics, 5, { topicNames: names, timeoutMs: 1000 });
  const grown = await harness.request(createPartitions, 3, {
    topics: names.map((name) => ({ name, count: 3, assignments: null })),
    timeoutMs: 1000,
    validateOnly: false,
  });
  const resources = names.map((resourceName) => ({ resourceType: 2, resourceName, configs: [] }));
  const altered = await harness.request(incrementalAlterConfigs, 1, { resources, validateOnly: false });
  const resultLists = [created.topics, deleted.responses, grown.results, altered.responses];
  const codes = resultLists.map((all) => [...new Set(all.map(({ errorCode }) => errorCode))]);
  const unknown = code('UNKNOWN_TOPIC_OR_PARTITION');
  expect(codes).toEqual([[code('INVALID_TOPIC_EXCEPTION')], [unknown], [unknown], [unknown]]);
});

test('CreateTopics returns the topic’s settings from version 5 and its id from version 7', async () => {
  const options = { configs: { 'retention.ms': '5000', 'flush.messages': '9223372036854775807' } };
  expect(await create('reported-4', options, 4)).toMatchObject({ errorCode: 0, numPartitions: -1, replicationFactor: -1 });
  const response = await create('reported-5', options, 5);
  expect(response).toMatchObject({ topicId: noTopicId, numPartitions: 2, replicationFactor: 1, topicConfigErrorCode: 0 });
  const entry = (name: string) => response?.configs?.find((config) => config.name === name);
  expect(entry('retention.ms')).toEqual({
    name: 'retention.ms',
    value: '5000',
    readOnly: false,
    configSource: 1,
    isSensitive: false,
  });
  expect(entry('segment.ms')).toMatchObject({ value: '604800000', configSource: 5 });
  expect(entry('flush.messages')).toMatchObject({ value: '9223372036854775807', configSource: 1 });
  expect(entry('durability')).toBeUndefined();
  expect(harness.operations.routing.topic('reported-5')?.durability).toBe('buffered');
  expect((await create('reported-7', options, 7))?.topicId).toBe(harness.operations.routing.topic('reported-7')?.topicId);
});

test('validateOnly does not create the topic', async () => {
  const response = await create('thought', { numPartitions: 5 }, 7, true);
  expect(response).toMatchObject({ errorCode: 0, numPartitions: 5, replicationFactor: 1, topicId: noTopicId });
  expect((await describe('thought'))?.errorCode).toBe(code('UNKNOWN_TOPIC_OR_PARTITION'));
  expect((await create('thought', { numPartitions: 5000 }, 7, true))?.errorCode).toBe(code('INVALID_PARTITIONS'));
});

test('accepts replica assignments to this node and rejects invalid ones', async () => {
  const here = [1, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1] }));
  expect(await create('placed', { assignments: here })).toMatchObject({ errorCode: 0, numPartitions: 2, replicationFactor: 1 });
  const at = (...assignments: (readonly [number, readonly number[]])[]) => ({
    assignments: assignments.map(([partitionIndex, brokerIds]) => ({ partitionIndex, brokerIds })),
  });
  const invalidCases: [TopicOptions, keyof typeof kafkaErrors][] = [
    [at([0, [2]]), 'INVALID_REPLICA_ASSIGNMENT'],
    [at([0, [1, 2]]), 'INVALID_REPLICA_ASSIGNMENT'],
    [at([0, [1, 1]]), 'INVALID_REPLICA_ASSIGNMENT'],
    [at([0, []]), 'INVALID_REPLICA_ASSIGNMENT'],
    [at([0, [1]], [2, [1]]), 'INVALID_REPLICA_ASSIGNMENT'],
    [at([0, [1]], [0, [1]]), 'INVALID_REPLICA_ASSIGNMENT'],
    [{ ...at([0, [1]]), numPartitions: 1 }, 'INVALID_REQUEST'],
    [{ ...at([0, [1]]), replicationFactor: 1 }, 'INVALID_REQUEST'],
  ];
  for (const [options, name] of invalidCases) expect(await create('misplaced', options)).toMatchObject({ errorCode: code(name) });
  const grow = async (count: number, assignments: readonly (readonly number[])[]) => {
    const topics = [{ name: 'placed', count, assignments: assignments.map((brokerIds) => ({ brokerIds })) }];
    const { results } = await harness.request(createPartitions, 3, { topics, timeoutMs: 0, validateOnly: false });
    return results[0]?.errorCode;
  };
  expect(await grow(4, [[1]])).toBe(code('INVALID_REPLICA_ASSIGNMENT'));
  expect(await grow(3, [[9]])).toBe(code('INVALID_REPLICA_ASSIGNMENT'));
  expect(await grow(3, [[1]])).toBe(0);
});

test.each<[string, TopicOptions, keyof typeof kafkaErrors]>([
  ['', {}, 'INVALID_TOPIC_EXCEPTION'],
  ['with space', {}, 'INVALID_TOPIC_EXCEPTION'],
  ['__consumer_offsets', {}, 'INVALID_TOPIC_EXCEPTION'],
  ['none', { numPartitions: 0 }, 'INVALID_PARTITIONS'],
  ['none', { numPartitions: -2 }, 'INVALID_PARTITIONS'],
  ['none', { replicationFactor: 0 }, 'INVALID_REPLICATION_FACTOR'],
  ['none', { replicationFactor: 2 }, 'INVALID_REPLICATION_FACTOR'],
  ['none', { configs: { 'retention.m': '1' } }, 'INVALID_CONFIG'],
  ['none', { configs: { ['__proto__']: '1' } }, 'INVALID_CONFIG'],
  ['none', { configs: { 'retention.ms': 'soon' } }, 'INVALID_CONFIG'],
  ['none', { configs: { 'retention.ms': null } }, 'INVALID_CONFIG'],
  ['none', { configs: { 'min.compaction.lag.ms': '2', 'max.compaction.lag.ms': '1' } }, 'INVALID_CONFIG'],
])('rejects topic %j with %j: %s', async (name, options, error) => {
  for (const version of createTopics.served) {
    const rejected = await create(name, options, version);
    expect(rejected).toMatchObject({ name, errorCode: code(error) });
    expect(rejected?.errorMessage?.length ?? 0).toBeGreaterThan(5);
    if (version >= 5) expect(rejected).toMatchObject({ configs: null, numPartitions: -1 });
  }
});

test('truncates an error message that echoes client input, so that it fits every version', async () => {
  const rejected = await create('none', { configs: { ['x'.repeat(30_000)]: '1' } }, 2);
  expect(rejected?.errorCode).toBe(code('INVALID_CONFIG'));
  expect(rejected?.errorMessage?.length).toBeLessThan(2000);
});

test('rejects existing and duplicate topics, and creates the others in the request', async () => {
  await create('taken');
  const topics = ['taken', 'fresh', 'double', 'double'].map((name) => newTopic(name));
  const response = await harness.request(createTopics, 7, { topics });
  expect(response.topics.map(({ name, errorCode }) => [name, errorCode])).toEqual([
    ['taken', code('TOPIC_ALREADY_EXISTS')],
    ['fresh', 0],
    ['double', code('INVALID_REQUEST')],
  ]);
  expect((await describe('double'))?.errorCode).toBe(code('UNKNOWN_TOPIC_OR_PARTITION'));
});

test('CreatePartitions only increases the count, and changes nothing with validateOnly', async () => {
  await create('grown', { numPartitions: 2 });
  const grow = async (topics: readonly (readonly [string, number])[], validateOnly = false) => {
    const wanted = topics.map(([name, count]) => ({ name, count, assignments: null }));
    const { results } = await harness.request(createPartitions, 3, { topics: wanted, timeoutMs: 0, validateOnly });
    return results.map(({ name, errorCode }) => [name, errorCode]);
  };
  expect(await grow([['grown', 2]])).toEqual([['grown', code('INVALID_PARTITIONS')]]);
  expect(await grow([['grown', 1]])).toEqual([['grown', code('INVALID_PARTITIONS')]]);
  expect(await grow([['absent', 3]])).toEqual([['absent', code('UNKNOWN_TOPIC_OR_PARTITION')]]);
  const twice = [
    ['grown', 3],
    ['grown', 4],
  ] as const;
  expect(await grow(twice)).toEqual([['grown', code('INVALID_REQUEST')]]);
  expect(await grow([['grown', 3]], true)).toEqual([['grown', 0]]);
  expect((await describe('grown'))?.partitions).toHaveLength(2);
});

test('DeleteTopics by id deletes only the topic with that id', async () => {
  const remove = async (...topics: { readonly name: string | null; readonly topicId: TopicId }[]) => {
    const { responses } = await harness.request(deleteTopics, 6, { topics, timeoutMs: 0 });
    return responses.map(({ name, topicId, errorCode }) => [name, topicId, errorCode]);
  };
  const id = (await create('by-id'))?.topicId ?? noTopicId;
  const unknown = 'f'.repeat(32) as TopicId;
  expect(await remove({ name: 'by-id', topicId: id })).toMatchObject([['by-id', id, code('INVALID_REQUEST')]]);
  expect(await remove({ name: null, topicId: noTopicId })).toMatchObject([[null, noTopicId, code('INVALID_REQUEST')]]);
  expect(await remove({ name: null, topicId: id }, { name: null, topicId: id })).toEqual([
    ['by-id', id, code('INVALID_REQUEST')],
  ]);
  expect(await remove({ name: null, topicId: unknown })).toEqual([[null, unknown, code('UNKNOWN_TOPIC_ID')]]);
  expect(await remove({ name: null, topicId: id })).toEqual([['by-id', id, 0]]);
  expect(await remove({ name: null, topicId: id })).toEqual([[null, id, code('UNKNOWN_TOPIC_ID')]]);
  const absent = await harness.request(deleteTopics, 5, { topicNames: ['by-id'], timeoutMs: 0 });
  expect(absent.responses).toMatchObject([{ name: 'by-id', errorCode: code('UNKNOWN_TOPIC_OR_PARTITION') }]);
  const fresh = (await create('by-id'))?.topicId;
  expect(await harness.operations.commands.deleteTopic('by-id', id)).toMatchObject({ error: { error: 'stale-topic-id' } });
  expect((await describe('by-id'))?.topicId).toBe(fresh);
});

test('Metadata describes brokers, topics and partitions in every version', async () => {
  const topicId = (await create('shown', { numPartitions: 2 }))?.topicId;
  for (const version of versionsOf(metadata)) {
    const response = await harness.request(metadata, version, { topics: [{ topicId: noTopicId, name: 'shown' }] });
    expect(response.brokers).toEqual([{ nodeId: 1, host: 'broker.example', port: 19092, rack: null }]);
    if (version >= 1) expect(response.controllerId).toBe(1);
    if (version >= 2) expect(response.clusterId).toHaveLength(22);
    const [topic] = response.topics;
    expect(topic).toMatchObject({ errorCode: 0, name: 'shown', isInternal: false });
    if (version >= 10) expect(topic?.topicId).toBe(topicId);
    expect(topic?.partitions).toMatchObject(
      [0, 1].map((partitionIndex) => ({ errorCode: 0, partitionIndex, leaderId: 1, replicaNodes: [1], isrNodes: [1] })),
    );
    if (version >= 7) expect(topic?.partitions[0]?.leaderEpoch).toBeGreaterThanOrEqual(0);
  }
});

test('Metadata returns all topics for a null list, or for an empty one in version 0', async () => {
  await create('counted');
  const count = async (version: number, topics: readonly never[] | null) =>
    (await harness.request(metadata, version, { topics })).topics.length;
  const all = [...harness.operations.routing.view.topics()].length;
  expect(all).toBeGreaterThan(0);
  expect(await Promise.all([count(0, []), count(1, null), count(1, []), count(13, null), count(13, [])])).toEqual([
    all,
    all,
    0,
    all,
    0,
  ]);
});

test('Metadata reports errors per topic, and auto-creates only if both client and node allow it', async () => {
  const named = (name: string) => ({ topicId: noTopicId, name });
  const query = async (
    version: number,
    topics: readonly { topicId: TopicId; name: string | null }[],
    allowAutoTopicCreation = false,
  ) =>
    (await harness.request(metadata, version, { topics, allowAutoTopicCreation })).topics.map(({ name, errorCode }) => [
      name,
      errorCode,
    ]);
  expect(await query(12, [named('a b'), named('absent-1'), named('__transaction_state')])).toEqual([
    ['a b', code('INVALID_TOPIC_EXCEPTION')],
    ['absent-1', code('UNKNOWN_TOPIC_OR_PARTITION')],
    ['__transaction_state', code('UNKNOWN_TOPIC_OR_PARTITION')],
  ]);
  expect(await query(12, [named('a b'), named('made-1')], true)).toEqual([
    ['a b', code('INVALID_TOPIC_EXCEPTION')],
    ['made-1', 0],
  ]);
  harness.autoCreateTopics = false;
  expect(await query(12, [named('a b'), named('absent-2')], true)).toEqual([
    ['a b', code('INVALID_TOPIC_EXCEPTION')],
    ['absent-2', code('UNKNOWN_TOPIC_OR_PARTITION')],
  ]);
  harness.autoCreateTopics = true;
  const topicId = harness.operations.routing.topic('made-1')?.topicId ?? noTopicId;
  const unknown = 'e'.repeat(32) as TopicId;
  const byId = [topicId, unknown, noTopicId].map((id) => ({ topicId: id, name: null }));
  expect(await query(12, byId)).toEqual([
    ['made-1', 0],
    [null, code('UNKNOWN_TOPIC_ID')],
    [null, code('INVALID_REQUEST')],
  ]);
  expect(await query(12, [{ topicId, name: '' }])).toEqual([['made-1', 0]]);
  expect(await query(12, [{ topicId: unknown, name: '' }])).toEqual([[null, code('UNKNOWN_TOPIC_ID')]]);
  // Before version 12, a topic name in a response cannot be null.
  expect(await query(10, byId)).toEqual([
    ['made-1', 0],
    ['', code('UNKNOWN_TOPIC_ID')],
    ['', code('INVALID_REQUEST')],
  ]);
});

test('an auto-created topic matches one created with default settings', async () => {
  await create('said-nothing');
  const topics = ['said-nothing', 'asked-for'].map((name) => ({ topicId: noTopicId, name }));
  await harness.request(metadata, 12, { topics, allowAutoTopicCreation: true });
  const response = await harness.request(metadata, 12, { topics });
  // The harness's default partition count is 2.
  expect(response.topics.map(({ partitions }) => partitions.length)).toEqual([2, 2]);
  const resources = topics.map(({ name }) => ({ resourceType: 2, resourceName: name, configurationKeys: null }));
  const { results } = await harness.request(describeConfigs, 4, { resources });
  const [created, autoCreated] = results.map(({ errorCode, configs }) => ({ errorCode, configs }));
  expect(created?.configs.length).toBeGreaterThan(20);
  expect(autoCreated).toEqual(created);
});

test('Metadata returns authorized operations only when requested', async () => {
  await create('allowed');
  const topics = [{ topicId: noTopicId, name: 'allowed' }];
  const none = -0x80000000;
  const plain = await harness.request(metadata, 8, { topics });
  expect([plain.clusterAuthorizedOperations, plain.topics[0]?.topicAuthorizedOperations]).toEqual([none, none]);
  const includeOperations = { includeClusterAuthorizedOperations: true, includeTopicAuthorizedOperations: true };
  const response = await harness.request(metadata, 10, { topics, ...includeOperations });
  expect([response.clusterAuthorizedOperations, response.topics[0]?.topicAuthorizedOperations]).toEqual([8096, 3576]);
});

test('Metadata returns a repeated topic once', async () => {
  await create('repeated');
  const topics = Array.from({ length: 1000 }, () => ({ topicId: noTopicId, name: 'repeated' }));
  expect((await harness.request(metadata, 12, { topics })).topics).toHaveLength(1);
});

test('DescribeTopicPartitions pages through partitions with a cursor', async () => {
  await create('page-a', { numPartitions: 3 });
  await create('page-b', { numPartitions: 2 });
  const topics = ['page-b', 'page-absent', 'page-a', 'page-a'].map((name) => ({ name }));
  const seen: string[] = [];
  let cursor: { readonly topicName: string; readonly partitionIndex: number } | null = null;
  let pages = 0;
  do {
    const page: Awaited<ReturnType<typeof query>> = await query(cursor);
    for (const { name, partitions, errorCode } of page.topics) {
      if (errorCode !== 0) seen.push(`${name}: ${errorCode}`);
      expect(partitions.length).toBeLessThanOrEqual(2);
      seen.push(...partitions.map(({ partitionIndex }) => `${name}-${partitionIndex}`));
    }
    cursor = page.nextCursor;
    pages += 1;
  } while (cursor !== null && pages < 10);
  const missing = `page-absent: ${code('UNKNOWN_TOPIC_OR_PARTITION')}`;
  expect(seen).toEqual(['page-a-0', 'page-a-1', 'page-a-2', missing, 'page-b-0', 'page-b-1']);
  expect(pages).toBe(3);

  function query(from: typeof cursor) {
    return harness.request(describeTopicPartitions, 0, { topics, responsePartitionLimit: 2, cursor: from });
  }
});

test('a page that ends at a topic boundary has a cursor to the next topic', async () => {
  await create('end-a', { numPartitions: 2 });
  await create('end-b', { numPartitions: 1 });
  const topics = ['end-a', 'end-b'].map((name) => ({ name }));
  const page = await harness.request(describeTopicPartitions, 0, { topics, responsePartitionLimit: 2 });
  expect(page.topics.map(({ name, partitions }) => [name, partitions.length])).toEqual([['end-a', 2]]);
  expect(page.nextCursor).toEqual({ topicName: 'end-b', partitionIndex: 0 });
  const last = await harness.request(describeTopicPartitions, 0, { topics, responsePartitionLimit: 2, cursor: page.nextCursor });
  expect(last).toMatchObject({ topics: [{ name: 'end-b', partitions: [{}] }], nextCursor: null });
  const none = await harness.request(describeTopicPartitions, 0, { topics, responsePartitionLimit: 0 });
  expect(none.topics).toHaveLength(1);
});

test('a page of all topics includes ids and authorized operations, and a cursor outside the request is rejected', async () => {
  await create('page-shown');
  const all = await harness.request(describeTopicPartitions, 0, { topics: [] });
  const shown = all.topics.find(({ name }) => name === 'page-shown');
  expect(shown).toMatchObject({
    errorCode: 0,
    topicId: harness.operations.routing.topic('page-shown')?.topicId,
    topicAuthorizedOperations: 3576,
    partitions: [{ leaderId: 1, isrNodes: [1], offlineReplicas: [] }, {}],
  });
  expect(all.topics.map(({ name }) => name)).toEqual(all.topics.map(({ name }) => name).sort());
  expect(all.nextCursor).toBeNull();
  const cursor = { topicName: 'other', partitionIndex: 0 };
  const rejected = await harness.request(describeTopicPartitions, 0, { topics: [{ name: 'page-shown' }], cursor });
  expect(rejected.topics).toMatchObject([{ name: 'page-shown', errorCode: code('INVALID_REQUEST') }]);
  const invalid = await harness.request(describeTopicPartitions, 0, { topics: [{ name: 'a b' }] });
  expect(invalid.topics).toMatchObject([{ errorCode: code('INVALID_TOPIC_EXCEPTION') }]);
});
