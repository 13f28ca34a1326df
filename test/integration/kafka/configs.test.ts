import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  listConfigResources,
} from '@millrace/protocol/kafka/schema/configs';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { longMax, topicConfigs } from '@millrace/protocol/topic-config';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness, versionsOf } from '../../support/kafka/harness.js';

removeDirectoriesAfterwards();

let harness: KafkaHarness;
beforeAll(async () => {
  harness = await KafkaHarness.open(join(await newDirectory(), 'data'));
});
afterAll(() => harness.close());

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;
const topic = 2;
const broker = 4;
const [set, remove, append, subtract] = [0, 1, 2, 3];

async function create(name: string, configs: Readonly<Record<string, string>> = {}) {
  const pairs = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  const newTopic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: pairs };
  const { topics } = await harness.request(createTopics, 7, { topics: [newTopic] });
  expect(topics).toMatchObject([{ errorCode: 0 }]);
}

interface DescribeOptions {
  readonly version?: number;
  readonly type?: number;
  readonly keys?: readonly string[] | null;
  readonly synonyms?: boolean;
  readonly documentation?: boolean;
}

async function describe(name: string, { version = 4, type = topic, keys = null, synonyms, documentation }: DescribeOptions = {}) {
  const { results } = await harness.request(describeConfigs, version, {
    resources: [{ resourceType: type, resourceName: name, configurationKeys: keys }],
    includeSynonyms: synonyms ?? false,
    includeDocumentation: version >= 3 ? documentation : undefined,
  });
  return results[0];
}

async function configValue(name: string, key: string) {
  return (await describe(name, { keys: [key] }))?.configs[0]?.value;
}

type Change = readonly [name: string, operation: number | undefined, value: string | null];

async function alter(
  resourceName: string,
  changes: readonly Change[],
  options: { version?: number; type?: number; validateOnly?: boolean } = {},
) {
  const { version = 1, type: resourceType = topic, validateOnly = false } = options;
  const configs = changes.map(([name, configOperation = set ?? 0, value]) => ({ name, configOperation, value }));
  const resources = [{ resourceType, resourceName, configs }];
  return (await harness.request(incrementalAlterConfigs, version, { resources, validateOnly })).responses[0];
}

async function replace(resourceName: string, values: Readonly<Record<string, string | null>>, version = 2, validateOnly = false) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }));
  const resources = [{ resourceType: topic, resourceName, configs }];
  return (await harness.request(alterConfigs, version, { resources, validateOnly })).responses[0];
}

test('describes topic configs with their sources, in every version', async () => {
  await create('shown', { 'retention.ms': '5000', 'cleanup.policy': 'compact,delete' });
  for (const version of versionsOf(describeConfigs)) {
    const response = await describe('shown', { version, synonyms: true, documentation: true });
    expect(response).toMatchObject({ errorCode: 0, errorMessage: null, resourceType: topic, resourceName: 'shown' });
    const entry = (key: string) => response?.configs.find(({ name }) => name === key);
    expect(response?.configs.map(({ name }) => name)).not.toContain('durability');
    expect(entry('retention.ms')).toMatchObject({
      value: '5000',
      configSource: 1,
      readOnly: false,
      isSensitive: false,
      synonyms: [
        { name: 'retention.ms', value: '5000', source: 1 },
        { name: 'log.retention.ms', value: '604800000', source: 5 },
      ],
    });
    expect(entry('segment.ms')).toMatchObject({
      value: '604800000',
      configSource: 5,
      synonyms: [{ name: 'log.roll.ms', value: '604800000', source: 5 }],
    });
    if (version < 3) continue;
    const types = [
      'preallocate',
      'compression.type',
      'segment.bytes',
      'retention.ms',
      'min.cleanable.dirty.ratio',
      'cleanup.policy',
    ];
    expect(types.map((key) => entry(key)?.configType)).toEqual([1, 2, 3, 5, 6, 7]);
    expect(entry('flush.ms')?.documentation).toContain('has no effect');
    expect(entry('retention.ms')?.documentation).not.toContain('has no effect');
  }
});

test('applies broker-level defaults to topics without overrides, and lists them as synonyms', async () => {
  const data = join(await newDirectory(), 'data');
  const options = { 'log.retention.hours': '2', 'log.segment.bytes': '1MiB', 'log.flush.interval.messages': '10000' };
  const own = await KafkaHarness.open(data, options);
  const configs = [{ name: 'segment.bytes', value: '2097152' }];
  const newTopic = { name: 'following', numPartitions: 1, replicationFactor: 1, assignments: [], configs };
  const { topics } = await own.request(createTopics, 7, { topics: [newTopic] });
  const response = topics[0]?.configs?.find(({ name }) => name === 'retention.ms');
  expect(response).toMatchObject({ value: '7200000', configSource: 4 });
  await own.request(metadata, 9, { topics: [{ name: 'by-itself' }], allowAutoTopicCreation: true });
  await vi.waitFor(() => expect(own.operations.routing.topic('by-itself')?.durability).toBe('buffered'));

  const entries = async (harness: KafkaHarness, resourceName: string, type = topic) => {
    const resources = [{ resourceType: type, resourceName, configurationKeys: null }];
    const { results } = await harness.request(describeConfigs, 4, { resources, includeSynonyms: true });
    return new Map(results[0]?.configs.map((entry) => [entry.name, entry]));
  };
  const following = await entries(own, 'following');
  expect(following.get('retention.ms')).toMatchObject({
    value: '7200000',
    configSource: 4,
    synonyms: [
      { name: 'log.retention.hours', value: '2', source: 4 },
      { name: 'log.retention.ms', value: '604800000', source: 5 },
    ],
  });
  expect(following.get('segment.bytes')).toMatchObject({
    value: '2097152',
    configSource: 1,
    synonyms: [
      { name: 'segment.bytes', value: '2097152', source: 1 },
      { name: 'log.segment.bytes', value: '1048576', source: 4 },
      { name: 'log.segment.bytes', value: '1073741824', source: 5 },
    ],
  });
  expect(following.get('segment.ms')).toMatchObject({ value: '604800000', configSource: 5 });
  expect((await entries(own, 'by-itself')).get('segment.bytes')).toMatchObject({ value: '1048576', configSource: 4 });
  expect((await entries(own, '1', broker)).get('log.retention.ms')).toMatchObject({ value: '7200000', configSource: 4 });
  own.close();

  const after = await KafkaHarness.open(data, { 'log.retention.ms': '5000' });
  expect((await entries(after, 'following')).get('retention.ms')).toMatchObject({ value: '5000', configSource: 4 });
  expect((await entries(after, 'by-itself')).get('segment.bytes')).toMatchObject({ value: '1073741824', configSource: 5 });
  expect(after.operations.routing.topic('by-itself')?.durability).toBe('fsync');
  after.close();
});

test('returns only the requested configs', async () => {
  await create('asked');
  const names = async (keys: readonly string[]) => (await describe('asked', { keys }))?.configs.map(({ name }) => name);
  expect(await names(['segment.ms', 'nothing', 'retention.ms'])).toEqual(['retention.ms', 'segment.ms']);
  expect((await names([]))?.toSorted()).toEqual(Object.keys(topicConfigs).toSorted());
  expect(await names(['durability'])).toEqual(['durability']);
  const plain = await describe('asked', { keys: ['segment.ms'] });
  expect(plain?.configs).toMatchObject([{ synonyms: [], documentation: null }]);
});

test('returns a repeated resource once', async () => {
  const resource = { resourceType: broker, resourceName: '1', configurationKeys: null };
  const { results } = await harness.request(describeConfigs, 4, { resources: Array.from({ length: 1000 }, () => resource) });
  expect(results).toHaveLength(1);
});

test('returns the default configs for a group that has none of its own', async () => {
  const { errorCode, configs } = (await describe('any', { type: 32 })) ?? expect.unreachable();
  expect([errorCode, new Set(configs.map(({ configSource }) => configSource))]).toEqual([0, new Set([5])]);
  expect(configs).toContainEqual(expect.objectContaining({ name: 'consumer.session.timeout.ms', value: '45000' }));
});

test('rejects unknown or unsupported resources with Kafka’s error codes', async () => {
  expect(await describe('absent')).toMatchObject({ errorCode: code('UNKNOWN_TOPIC_OR_PARTITION'), configs: [] });
  expect(await describe('a b')).toMatchObject({ errorCode: code('INVALID_TOPIC_EXCEPTION'), configs: [] });
  for (const [type, name] of [
    [broker, '2'],
    [broker, 'x'],
    [8, '2'],
    [16, 'm'],
    [99, ''],
  ] as const) {
    expect(await describe(name, { type }), `${type} ${name}`).toMatchObject({ errorCode: code('INVALID_REQUEST'), configs: [] });
  }
});

test('sets, describes and removes cluster defaults, which override the settings that the node was started with', async () => {
  const own = await KafkaHarness.open(join(await newDirectory(), 'data'), { 'log.retention.hours': '2' });
  await own.request(createTopics, 7, {
    topics: [{ name: 't', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
  });
  const change = async (name: string, configOperation = 0, value: string | null = null, validateOnly = false) => {
    const resources = [{ resourceType: broker, resourceName: '', configs: [{ name, configOperation, value }] }];
    return (await own.request(incrementalAlterConfigs, 1, { resources, validateOnly })).responses[0]?.errorCode;
  };
  const shown = async (resourceType: number, resourceName: string, configurationKeys: readonly string[] | null) => {
    const { results } = await own.request(describeConfigs, 4, {
      resources: [{ resourceType, resourceName, configurationKeys }],
      includeSynonyms: true,
    });
    return results[0]?.configs;
  };
  expect([await change('log.retention.ms', set, 'soon'), await change('log.retention.ms', set, '1', true)]).toEqual([
    code('INVALID_CONFIG'),
    0,
  ]);
  expect(await shown(broker, '', null)).toEqual([]);
  expect(await change('log.retention.ms', set, '5000')).toBe(0);
  const dynamic = { name: 'log.retention.ms', value: '5000', configSource: 3 };
  expect(await shown(broker, '', null)).toMatchObject([{ ...dynamic, readOnly: false }]);
  expect(await shown(broker, '1', ['log.retention.ms', 'log.retention.hours'])).toMatchObject([
    { value: '2', configSource: 4 },
    dynamic,
  ]);
  expect(await shown(topic, 't', ['retention.ms'])).toMatchObject([
    { value: '5000', configSource: 3, synonyms: [{ source: 3 }, { name: 'log.retention.hours', source: 4 }, { source: 5 }] },
  ]);
  expect(await change('log.retention.ms', remove)).toBe(0);
  expect(await shown(topic, 't', ['retention.ms'])).toMatchObject([{ value: '7200000', configSource: 4 }]);
  const replacing = { resourceType: broker, resourceName: '', configs: [{ name: 'compression.type', value: 'zstd' }] };
  await change('log.retention.ms', set, '5000');
  await own.request(alterConfigs, 2, { resources: [replacing], validateOnly: false });
  expect(await shown(broker, '', null)).toMatchObject([{ name: 'compression.type', value: 'zstd' }]);
  own.close();
});

test('describes broker configs that need a restart as read-only and rejects changes to them', async () => {
  const response = await describe('1', { type: broker, synonyms: true });
  const entry = (key: string) => response?.configs.find(({ name }) => name === key);
  expect(entry('num.partitions')).toMatchObject({ value: '2', configSource: 4, readOnly: true, configType: 3 });
  expect(entry('auto.create.topics.enable')).toMatchObject({ value: 'true', configSource: 5, readOnly: true, configType: 1 });
  expect(entry('listeners')?.value).toBe('PLAINTEXT://127.0.0.1:9092');
  expect(entry('log.retention.ms')?.value).toBe('604800000');
  expect(await describe('', { type: broker })).toMatchObject({ errorCode: 0, configs: [] });
  for (const name of ['', '1', '2']) {
    const rejected = await alter(name, [['num.partitions', set, '3']], { type: broker });
    expect(rejected).toMatchObject({ errorCode: code('INVALID_REQUEST'), resourceType: broker, resourceName: name });
  }
});

test('sets a dynamic broker config for all brokers and for one, and lists every source as a synonym', async () => {
  const name = 'max.connections';
  const shown = async (resource: string) => (await describe(resource, { type: broker, keys: [name], synonyms: true }))?.configs;
  const change = async (resource: string, operation: number, value: string | null = null) =>
    (await alter(resource, [[name, operation, value]], { type: broker }))?.errorCode;
  expect([await change('', set, '100'), await change('1', set, '50'), await change('1', set, '-1')]).toEqual([
    0,
    0,
    code('INVALID_CONFIG'),
  ]);
  const synonyms = [
    { name, value: '50', source: 2 },
    { name, value: '100', source: 3 },
    { name, value: '10000', source: 5 },
  ];
  expect(await shown('1')).toMatchObject([{ value: '50', configSource: 2, readOnly: false, synonyms }]);
  expect(await shown('')).toMatchObject([{ value: '100', configSource: 3, synonyms: [synonyms[1]] }]);
  await harness.request(alterConfigs, 2, {
    resources: [{ resourceType: broker, resourceName: '1', configs: [] }],
    validateOnly: false,
  });
  expect(await shown('1')).toMatchObject([{ value: '100', configSource: 3 }]);
  expect(await change('', remove)).toBe(0);
  expect([await shown('1'), await shown('')]).toMatchObject([[{ value: '10000', configSource: 5 }], []]);
});

test("the root logger's level is the node's log-level", async () => {
  const change = async (logger: string, operation: number, value: string | null) =>
    (await alter('1', [[logger, operation, value]], { type: 8 }))?.errorCode;
  const stored = () => harness.operations.routing.view.nodeConfigs.get(1);
  expect((await describe('1', { type: 8 }))?.configs).toMatchObject([{ name: 'root', value: 'INFO', configSource: 6 }]);
  expect([await change('root', set, 'DEBUG'), stored()]).toEqual([0, { 'log-level': 'debug' }]);
  for (const errorCode of [
    await change('root', set, 'LOUD'),
    await change('kafka.log', set, 'WARN'),
    await change('root', append, 'WARN'),
  ])
    expect(errorCode).toBe(code('INVALID_CONFIG'));
  expect([await change('root', remove, null), stored()]).toEqual([0, undefined]);
});

test('sets and deletes individual configs in every version, but not with validateOnly', async () => {
  await create('single', { 'segment.ms': '77' });
  for (const version of versionsOf(incrementalAlterConfigs)) {
    const value = String(1000 + version);
    expect(await alter('single', [['retention.ms', set, '1']], { version, validateOnly: true })).toMatchObject({ errorCode: 0 });
    expect(await configValue('single', 'retention.ms')).not.toBe('1');
    expect(await alter('single', [['retention.ms', set, value]], { version })).toEqual({
      errorCode: 0,
      errorMessage: null,
      resourceType: topic,
      resourceName: 'single',
    });
    expect(await configValue('single', 'retention.ms')).toBe(value);
    expect(await configValue('single', 'segment.ms')).toBe('77');
    expect(await alter('single', [['retention.ms', remove, null]], { version })).toMatchObject({ errorCode: 0 });
    expect(await configValue('single', 'retention.ms')).toBe('604800000');
  }
});

test('appends to and subtracts from list configs', async () => {
  await create('lists');
  const key = 'cleanup.policy';
  const steps: [number | undefined, string, string][] = [
    [append, 'compact', 'delete,compact'],
    [append, 'delete', 'delete,compact'],
    [subtract, 'delete', 'compact'],
    [subtract, 'delete', 'compact'],
    [append, 'delete, compact', 'compact,delete'],
    [subtract, 'compact,delete', ''],
  ];
  for (const [operation, value, expected] of steps) {
    expect(await alter('lists', [[key, operation, value]])).toMatchObject({ errorCode: 0 });
    expect(await configValue('lists', key)).toBe(expected);
  }
  expect(await alter('lists', [['retention.ms', append, '1']])).toMatchObject({ errorCode: code('INVALID_CONFIG') });
  expect(await alter('lists', [[key, append, 'neither']])).toMatchObject({ errorCode: code('INVALID_CONFIG') });
  await Promise.all(['compact', 'delete'].map((value) => alter('lists', [[key, append, value]])));
  expect((await configValue('lists', key))?.split(',').sort()).toEqual(['compact', 'delete']);
});

test('ignores deleting an unknown config but rejects setting it', async () => {
  await create('mirrored');
  expect(await alter('mirrored', [['message.downconversion.enable', remove, null]])).toMatchObject({ errorCode: 0 });
  expect(await alter('mirrored', [['message.downconversion.enable', set, 'true']])).toMatchObject({
    errorCode: code('INVALID_CONFIG'),
  });
});

test('AlterConfigs resets omitted configs to their defaults, in every version', async () => {
  await create('replaced', { 'segment.ms': '77', 'retention.ms': '5' });
  expect(await replace('replaced', { 'retention.ms': '6' }, 2, true)).toMatchObject({ errorCode: 0 });
  expect(await configValue('replaced', 'segment.ms')).toBe('77');
  for (const version of versionsOf(alterConfigs)) {
    expect(await alter('replaced', [['segment.ms', set, '77']])).toMatchObject({ errorCode: 0 });
    expect(await replace('replaced', { 'retention.ms': String(version + 8) }, version)).toMatchObject({ errorCode: 0 });
    expect(await configValue('replaced', 'retention.ms')).toBe(String(version + 8));
    expect(await configValue('replaced', 'segment.ms')).toBe('604800000');
  }
});

test('setting flush.messages to Kafka’s default selects buffered durability', async () => {
  await create('flushed');
  const durability = () => harness.operations.routing.topic('flushed')?.durability;
  expect(durability()).toBe('fsync');
  expect(await replace('flushed', { 'flush.messages': String(longMax) })).toMatchObject({ errorCode: 0 });
  expect(durability()).toBe('buffered');
  expect(await configValue('flushed', 'durability')).toBe('buffered');
  expect(await replace('flushed', {})).toMatchObject({ errorCode: 0 });
  expect(durability()).toBe('fsync');
});

test('accepts described configs written back unchanged', async () => {
  await create('written-back', { durability: 'buffered', 'retention.ms': '5', 'compression.gzip.level': '-1' });
  const read = await describe('written-back');
  const values = Object.fromEntries(read?.configs.map(({ name, value }) => [name, value]) ?? []);
  expect(await replace('written-back', { ...values, 'retention.ms': '9' })).toMatchObject({ errorCode: 0 });
  expect(await configValue('written-back', 'retention.ms')).toBe('9');
  expect(await configValue('written-back', 'flush.messages')).toBe(String(longMax));
});

test.each<[keyof typeof kafkaErrors, string, readonly Change[]]>([
  ['UNKNOWN_TOPIC_OR_PARTITION', 'absent', [['retention.ms', set, '1']]],
  ['INVALID_REQUEST', '', [['retention.ms', set, '1']]],
  ['INVALID_REQUEST', 'refusing', [['retention.ms', set, null]]],
  ['INVALID_REQUEST', 'refusing', [['retention.ms', 9, '1']]],
  [
    'INVALID_REQUEST',
    'refusing',
    [
      ['retention.ms', set, '1'],
      ['retention.ms', remove, null],
    ],
  ],
  ['INVALID_CONFIG', 'refusing', [['retention.ms', set, '-2']]],
  ['INVALID_CONFIG', 'refusing', [['retention.mss', set, '2']]],
  [
    'INVALID_CONFIG',
    'refusing',
    [
      ['flush.messages', remove, null],
      ['durability', set, 'fsync'],
    ],
  ],
  ['INVALID_CONFIG', 'refusing', [['remote.storage.enable', set, 'true']]],
  [
    'INVALID_CONFIG',
    'refusing',
    [
      ['max.compaction.lag.ms', set, '1'],
      ['min.compaction.lag.ms', set, '2'],
    ],
  ],
])('%s: %s %j', async (error, name, changes) => {
  if (harness.operations.routing.topic('refusing') === undefined) await create('refusing');
  const rejected = await alter(name, changes);
  expect(rejected?.errorCode).toBe(code(error));
  expect(rejected?.errorMessage?.length ?? 0).toBeGreaterThan(5);
});

test('returns a result per resource, and applies no changes to a duplicated one', async () => {
  await create('several-1');
  await create('several-2');
  const resource = (resourceName: string, value: string) => {
    return { resourceType: topic, resourceName, configs: [{ name: 'retention.ms', configOperation: 0, value }] };
  };
  const resources = [resource('several-1', '5'), resource('absent', '5'), resource('several-2', '5'), resource('several-2', '6')];
  const { responses } = await harness.request(incrementalAlterConfigs, 1, { resources, validateOnly: false });
  expect(responses.map(({ errorCode }) => errorCode)).toEqual([
    0,
    code('UNKNOWN_TOPIC_OR_PARTITION'),
    code('INVALID_REQUEST'),
    code('INVALID_REQUEST'),
  ]);
  expect(await configValue('several-1', 'retention.ms')).toBe('5');
  expect(await configValue('several-2', 'retention.ms')).toBe('604800000');
});

test('lists config resources by type', async () => {
  await create('listed');
  const list = async (version: number, resourceTypes: readonly number[]) =>
    harness.request(listConfigResources, version, { resourceTypes });
  expect(await list(0, [])).toMatchObject({ errorCode: 0, configResources: [] });
  const all = (await list(1, [])).configResources;
  expect(all).toContainEqual({ resourceName: 'listed', resourceType: topic });
  expect(all).toContainEqual({ resourceName: '1', resourceType: broker });
  expect((await list(1, [broker, 16])).configResources).toEqual([{ resourceName: '1', resourceType: broker }]);
  expect((await list(1, [topic])).configResources.every(({ resourceType }) => resourceType === topic)).toBe(true);
  expect(await list(1, [topic, 99])).toMatchObject({ errorCode: code('UNSUPPORTED_VERSION'), configResources: [] });
});
