import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { type Deployment, oneNode } from './deployments.js';
import { createTopic as createTopicOn, headerOf, pushedRecords, waitingFetches, webSocketBatches } from './kafka-clients.js';

// The conformance suite that every third-party client must pass on three nodes. Java and kafkajs also run it on one node. Each
// client is wrapped in a driver that implements the commands below.
// `?` marks optional fields, and a client may ignore fields that it does not need.
//
// ```
// produce {topic, partition, records, codec?, acks?, idempotent?}   the offsets of the records
// read {topic, partition, from, at}                    records up to the end; from: beginning, end, offset or time (given by at)
// offsets {topic, partition, time}                     {beginning, end, found}; found: first offset at or after the time, or -1
// nodes, topics, partitions {topic}                    broker count, topic names, partition count
// createTopic {topic, partitions, configs?, validateOnly?}, growTopic {topic, partitions}, deleteTopic {topic}
// config {topic, name}, alterConfig {topic, name, value}, deleteRecords {topic, partition, before}
// join {member, group, topic, sessionMs}               starts a member that reads from the beginning, commits and keeps the values
// member {member}, leave {member}                      {assigned, values}
// groups, describeGroup {group}, deleteGroup {group}   group names, {state, members}
// committed {group, topic, partition}                  the committed offset
// begin {topic}, acked, end                            sends 0, 1, 2 … idempotently; the ack count; [number, offset] of each ack
// ```

type Codec = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';

export interface ClientUnderTest {
  /** Starts the client's driver in a separate process, connected to the given broker. */
  readonly open: (kafka: string) => Promise<Driver> | Driver;
  readonly codecs: readonly Codec[];
  /** Patterns for the client's error messages in the cases that must fail. */
  readonly errors: {
    readonly unknownTopic: RegExp;
    readonly tooLarge: RegExp;
    readonly badConfig: RegExp;
    readonly exists: RegExp;
  };
  /** Features that the client cannot request, write, or distinguish from null. */
  readonly lacks?: readonly ('deleteGroup' | 'deleteRecords' | 'emptiness' | 'idempotence' | 'nullHeaders' | 'validateOnly')[];
}

export interface TestRecord {
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string | null])[];
}

const everyRecord: readonly TestRecord[] = [
  { timestamp: 1000, key: 'ключ', value: 'value', headers: [['größe', '五千']] },
  { timestamp: 2000, key: 'tombstone', value: null, headers: [] },
  { timestamp: 3000, key: null, value: 'x'.repeat(3000), headers: [] },
  {
    timestamp: 4000,
    key: '',
    value: '',
    headers: [
      ['empty', ''],
      ['absent', null],
    ],
  },
];

function withoutNullHeaders(record: TestRecord): TestRecord {
  return { ...record, headers: record.headers.filter(([, value]) => value !== null) };
}

const largeSize = 10 << 20;
const sessionMs = 2000;
const pollOptions = { timeout: 40_000, interval: 50 };

function emptyAsNull<T extends TestRecord>(record: T): T {
  const normalize = (text: string | null) => (text === '' ? null : text);
  const headers = record.headers.map(([name, value]) => [name, normalize(value)] as const);
  return { ...record, key: normalize(record.key), value: normalize(record.value), headers };
}

interface Member {
  readonly assigned: readonly number[];
  /** The consumed values whose offsets were committed. */
  readonly values: readonly string[];
}

/** A number that was sent as a record value, and the offset in its acknowledgement. */
type Ack = readonly [number, number];

/** The node and a connected driver, for a client's additional tests. */
interface Subject {
  readonly node: RunningNode;
  readonly client: Driver;
}

export function testClient({ open, codecs, errors, lacks = [] }: ClientUnderTest, deploy = oneNode): () => Subject {
  let deployment: Deployment;
  /** The node that clients connect to first. */
  let node: RunningNode;
  let client: Driver;

  removeDirectoriesAfterwards();

  beforeAll(async () => {
    deployment = await deploy(['--auto-create-topics-enable', 'false', '--group-min-session-timeout-ms', '1000']);
    [node] = deployment.nodes;
    client = await open(node.kafka);
  });

  afterAll(async () => {
    await killDrivers();
    killAll();
  });

  const records = lacks.includes('nullHeaders') ? everyRecord.map(withoutNullHeaders) : everyRecord;
  const stored = records.map((record, offset) => ({ offset, ...record }));
  /** The records as this client reports them. */
  const expected = lacks.includes('emptiness') ? stored.map(emptyAsNull) : stored;
  const createTopic = async (topic: string, configs = {}, partitions = 1) => {
    await createTopicOn(node.gateway, topic, configs, partitions);
    await deployment.untilMetadataApplied();
  };
  /** Runs an admin command. As with Kafka, the other nodes of a cluster learn of the change slightly later. */
  const administer = async (command: string, args: object) => {
    await client.call(command, args);
    await deployment.untilMetadataApplied();
  };
  const waitingCount = async () => (await Promise.all(deployment.nodes.map(waitingFetches))).reduce((sum, count) => sum + count);
  const produce = (topic: string, more: object = {}) => client.call('produce', { topic, partition: 0, records, ...more });
  const read = (topic: string, from: string, at = 0) => client.call('read', { topic, partition: 0, from, at });

  test.each(codecs)('%s: keys, headers, nulls and timestamps round-trip', async (codec) => {
    await createTopic(codec);
    expect(await produce(codec, { codec })).toEqual([0, 1, 2, 3]);
    expect(await read(codec, 'beginning')).toEqual(expected);
    // A client may send the first records in a batch of their own, and librdkafka leaves a batch uncompressed if compression
    // would not shrink it.
    const found = (await webSocketBatches(node.gateway, codec)).map((batch) => headerOf(batch).compression);
    expect(found).toContain(codec);
    expect(found.filter((each) => each !== codec && each !== 'none')).toEqual([]);
    expect(await pushedRecords(node.gateway, codec, records.length)).toEqual(stored);
  });

  const producerModes: Readonly<Record<string, object>> = {
    'acks 1': { acks: 1 },
    'acks all': { acks: -1 },
    ...(!lacks.includes('idempotence') && { idempotent: { idempotent: true } }),
  };

  test.each(Object.entries(producerModes))('%s', async (name, mode) => {
    const topic = name.replace(' ', '-');
    await createTopic(topic);
    expect(await produce(topic, mode)).toEqual([0, 1, 2, 3]);
    expect(await produce(topic, mode)).toEqual([4, 5, 6, 7]);
    const headers = (await webSocketBatches(node.gateway, topic)).map(headerOf);
    expect(new Set(headers.map(({ hasProducer }) => hasProducer))).toEqual(new Set(['idempotent' in mode]));
  });

  test('acks 0', async () => {
    await createTopic('acks-0');
    await produce('acks-0', { acks: 0 });
    await expect.poll(() => read('acks-0', 'beginning'), pollOptions).toEqual(expected);
  });

  test('seeks to the beginning, the end, an offset and a timestamp', async () => {
    await createTopic('seeks');
    await produce('seeks');
    expect(await read('seeks', 'beginning')).toEqual(expected);
    expect(await read('seeks', 'end')).toEqual([]);
    expect(await read('seeks', 'offset', 1)).toEqual(expected.slice(1));
    const offsets = (time: number) => client.call('offsets', { topic: 'seeks', partition: 0, time });
    expect(await read('seeks', 'time', 2500)).toEqual(expected.slice(2));
    expect(await offsets(1500)).toEqual({ beginning: 0, end: 4, found: 1 });
    expect(await offsets(4001)).toEqual({ beginning: 0, end: 4, found: -1 });
  });

  test('reads nothing from an empty topic, from any start position', async () => {
    await createTopic('empty', {}, 3);
    for (const from of ['beginning', 'end', 'offset']) expect(await read('empty', from)).toEqual([]);
    expect(await client.call('offsets', { topic: 'empty', partition: 2, time: 0 })).toEqual({ beginning: 0, end: 0, found: -1 });
  });

  test('waits on an empty topic and receives a record produced later', async () => {
    await createTopic('awaited');
    await expect.poll(waitingCount, pollOptions).toBe(0);
    await client.call('join', { member: 'waits', group: 'waiting', topic: 'awaited', sessionMs });
    // Many clients skip fetching from a partition that they know to be empty, but a group member does fetch.
    await expect.poll(waitingCount, pollOptions).toBe(1);
    await sleep(1000);
    const values = async () => (await client.call<Member>('member', { member: 'waits' })).values;
    expect(await values()).toEqual([]);
    await produce('awaited', { records: records.slice(0, 1) });
    await expect.poll(values, pollOptions).toEqual(['value']);
    await client.call('leave', { member: 'waits' });
  });

  test('accepts a 10 MiB record only if the topic allows it', async () => {
    await createTopic('large', { 'max.message.bytes': String(12 << 20) });
    await createTopic('usual');
    const value = randomBytes(largeSize).toString('base64').slice(0, largeSize);
    const large = [{ timestamp: 1, key: null, value, headers: [] }];
    expect(await produce('large', { records: large })).toEqual([0]);
    // Compare without toEqual, because a failure diff would be too large to print.
    const [found] = await client.call<readonly TestRecord[]>('read', { topic: 'large', partition: 0, from: 'beginning', at: 0 });
    expect(found?.value === value).toBe(true);
    await expect(produce('usual', { records: large })).rejects.toThrow(errors.tooLarge);
    expect(await read('usual', 'beginning')).toEqual([]);
  });

  test('reports specific errors for an unknown topic, an invalid config and an existing topic', async () => {
    await expect(produce('nowhere', { records: records.slice(0, 1) })).rejects.toThrow(errors.unknownTopic);
    const configs = { 'retention.ms': 'soon' };
    await expect(client.call('createTopic', { topic: 'never', partitions: 1, configs })).rejects.toThrow(errors.badConfig);
    expect(await client.call('topics')).not.toContain('never');
    const create = () => client.call('createTopic', { topic: 'twice', partitions: 1 });
    await create();
    await expect(create()).rejects.toThrow(errors.exists);
  });

  test('admin client: creates, grows, reconfigures, trims and deletes a topic', async () => {
    const topic = 'administered';
    expect(await client.call('nodes')).toBe(deployment.nodes.length);
    if (!lacks.includes('validateOnly')) {
      await administer('createTopic', { topic, partitions: 2, validateOnly: true });
      expect(await client.call('topics')).not.toContain(topic);
    }
    await administer('createTopic', { topic, partitions: 2, configs: { 'retention.ms': '1000000' } });
    expect(await client.call('topics')).toContain(topic);
    await administer('growTopic', { topic, partitions: 3 });
    expect(await client.call('partitions', { topic })).toBe(3);
    const retention = () => client.call('config', { topic, name: 'retention.ms' });
    expect(await retention()).toBe('1000000');
    await administer('alterConfig', { topic, name: 'retention.ms', value: '2000000' });
    expect(await retention()).toBe('2000000');
    const altering = client.call('alterConfig', { topic, name: 'retention.ms', value: 'soon' });
    await expect(altering).rejects.toThrow(errors.badConfig);
    await produce(topic);
    if (!lacks.includes('deleteRecords')) {
      await client.call('deleteRecords', { topic, partition: 0, before: 3 });
      expect(await read(topic, 'beginning')).toEqual(expected.slice(3));
    }
    await administer('deleteTopic', { topic });
    expect(await client.call('topics')).not.toContain(topic);
  });

  describe('groups', () => {
    const join = (driver: Driver, member: string, group: string, topic: string) =>
      driver.call('join', { member, group, topic, sessionMs });
    const memberState = (driver: Driver, member: string) => driver.call<Member>('member', { member });
    const values = async (driver: Driver, member: string) => [...(await memberState(driver, member)).values].sort();
    const assigned = async (driver: Driver, member: string) => (await memberState(driver, member)).assigned.length;
    const send = (topic: string, partition: number, value: string) =>
      client.call('produce', { topic, partition, records: [{ timestamp: 1, key: null, value, headers: [] }] });

    test('a new member resumes from the offset committed by the member that left', async () => {
      await createTopic('committed');
      for (const value of ['0', '1']) await send('committed', 0, value);
      await join(client, 'first', 'one', 'committed');
      await expect.poll(() => values(client, 'first'), pollOptions).toEqual(['0', '1']);
      await client.call('leave', { member: 'first' });
      await send('committed', 0, '2');
      await join(client, 'second', 'one', 'committed');
      await expect.poll(() => values(client, 'second'), pollOptions).toEqual(['2']);
      expect(await client.call('committed', { group: 'one', topic: 'committed', partition: 0 })).toBe(3);
      expect(await client.call('groups')).toContain('one');
      expect(await client.call('describeGroup', { group: 'one' })).toEqual({ state: 'Stable', members: 1 });
      await client.call('leave', { member: 'second' });
      if (lacks.includes('deleteGroup')) return;
      await client.call('deleteGroup', { group: 'one' });
      expect(await client.call('groups')).not.toContain('one');
    });

    test('members share partitions, and take over those of a member that leaves or whose session expires', async () => {
      await createTopic('shared', {}, 4);
      const other = await open(node.kafka);
      await join(client, 'stays', 'two', 'shared');
      await join(client, 'leaves', 'two', 'shared');
      await expect.poll(() => assigned(client, 'stays'), pollOptions).toBe(2);
      await expect.poll(() => assigned(client, 'leaves'), pollOptions).toBe(2);
      for (const partition of [0, 1, 2, 3]) await send('shared', partition, `shared ${partition}`);
      await expect.poll(() => values(client, 'stays'), pollOptions).toHaveLength(2);
      await expect.poll(() => values(client, 'leaves'), pollOptions).toHaveLength(2);
      await client.call('leave', { member: 'leaves' });
      await expect.poll(() => assigned(client, 'stays'), pollOptions).toBe(4);
      await join(other, 'dies', 'two', 'shared');
      await expect.poll(() => assigned(other, 'dies'), pollOptions).toBe(2);
      await expect.poll(() => assigned(client, 'stays'), pollOptions).toBe(2);
      await other.kill();
      for (const partition of [0, 1, 2, 3]) await send('shared', partition, `late ${partition}`);
      const late = async () => (await values(client, 'stays')).filter((value) => value.startsWith('late'));
      await expect.poll(late, pollOptions).toEqual(['late 0', 'late 1', 'late 2', 'late 3']);
      expect(await assigned(client, 'stays')).toBe(4);
      await client.call('leave', { member: 'stays' });
    });
  });

  test('anomalies 1, 3, 12, 13, 14: across a kill -9, every acknowledged record is at its reported offset, in order and exactly once', async () => {
    const crash = await deployment.prepareCrash('numbers');
    const driver = await open(crash.kafka);
    await driver.call('join', { member: 'reader', group: crash.group, topic: 'numbers', sessionMs: 10_000 });
    await driver.call('begin', { topic: 'numbers' });
    const acked = () => driver.call<number>('acked');
    await expect.poll(acked, pollOptions).toBeGreaterThan(100);
    await crash.kill();
    const before = await acked();
    await crash.recover();
    await expect.poll(acked, pollOptions).toBeGreaterThan(before + 100);
    const acks = await driver.call<readonly Ack[]>('end');
    const log = await driver.call<readonly { offset: number; value: string }[]>('read', {
      topic: 'numbers',
      partition: 0,
      from: 'beginning',
      at: 0,
    });
    const found = log.map(({ value }) => Number(value));
    // Without idempotence, retried records are stored twice.
    const sent = lacks.includes('idempotence') ? [...new Set(found)] : found;
    expect(sent).toEqual(sent.map((_, index) => index));
    expect(acks.length).toBeGreaterThan(before + 100);
    expect(acks.filter(([number, offset]) => found[offset] !== number)).toEqual([]);
    // Records read before a failed offset commit may be delivered twice.
    const distinct = async () => new Set((await driver.call<Member>('member', { member: 'reader' })).values).size;
    await expect.poll(distinct, pollOptions).toBe(sent.length);
    await driver.kill();
    await crash.end();
  });

  return () => ({ node, client });
}
