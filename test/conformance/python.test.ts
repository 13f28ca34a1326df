import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { type Python, preparePython } from './python-environment.js';

// A Python client, written only from docs/reference/websocket-protocol.md and proto/millrace/v1, runs scenarios against a real
// node. This file holds the expected results.

removeDirectoriesAfterwards();

let python: Python;
let address: string;

beforeAll(async () => {
  python = await preparePython();
  address = (await startNode(join(await newDirectory(), 'data'))).gateway;
});

afterAll(killAll);

const runScenario = (scenario: string, options?: Readonly<Record<string, unknown>>) =>
  python.runScenario(address, scenario, options);

test('the client has at most 300 lines', () => {
  const lines = ['client.py', 'batches.py'].flatMap((name) =>
    readFileSync(new URL(`python/${name}`, import.meta.url), 'utf8')
      .trimEnd()
      .split('\n'),
  );
  expect(lines.length).toBeLessThanOrEqual(300);
});

test('hello returns the version, cluster, limits and a clock that does not go backwards', async () => {
  const { limits, ...rest } = (await runScenario('hello')) as { limits: Readonly<Record<string, number>> };
  expect(rest).toEqual({ version: 1, cluster: expect.stringMatching(/./), node: 1, clock: true });
  expect(Object.entries(limits).filter(([, limit]) => !(limit > 0))).toEqual([
    ['pace_ms', 0],
    ['batch_records_max', 0],
  ]);
});

test('creates, describes and deletes a topic, and its subscription ends with one event', async () => {
  expect(await runScenario('topics')).toEqual({
    named: ['topics'],
    partitions: [0, 1, 2],
    leaders: [1],
    durability: 'DURABILITY_FSYNC',
    isSameId: true,
    nodes: [[1, address]],
    event: [1, 'deleted'],
    isStillThere: false,
    others: 0,
  });
});

test('acks report their durability, and the entries of a request fail independently', async () => {
  expect(await runScenario('acks')).toEqual({
    all: 'DURABILITY_FSYNC',
    leader: 'DURABILITY_BUFFERED',
    none: 'DURABILITY_UNSPECIFIED',
    tooWeak: { error: 'DURABILITY_UNAVAILABLE', retry: 'RETRY_NEVER' },
    entries: [0, 'CORRUPT_BATCH', 1],
  });
});

test('a resent idempotent batch is stored once, even from another connection', async () => {
  expect(await runScenario('idempotent')).toEqual({
    isNewId: true,
    offsets: [0, 0, 2, 0],
    duplicates: [false, true, false, true],
    gap: { error: 'OUT_OF_ORDER_SEQUENCE', retry: 'RETRY_NEVER' },
    log: ['a', 'b', 'c'],
  });
});

test('a subscription starts at the beginning, the end, an offset, a timestamp or a position', async () => {
  const all = ['00', '01', '10', '11', '20', '21', '30', '31', 'last'];
  const firsts = { beginning: 0, end: 8, offset: 3, timestamp: 5, afterAll: 8, position: 6 };
  const of = <T>(value: (first: number) => T) =>
    Object.fromEntries(Object.entries(firsts).map(([name, first]) => [name, value(first)]));
  expect(await runScenario('starts')).toEqual({
    firsts,
    read: of((first) => all.slice(first)),
    offsets: of(() => 9),
    tooFar: {
      offset: { error: 'OFFSET_OUT_OF_RANGE', retry: 'RETRY_NEVER' },
      fetch: { error: 'OFFSET_OUT_OF_RANGE', retry: 'RETRY_NEVER' },
      position: ['truncated', 100, 9],
    },
  });
});

test('a subscription pauses without credit and resumes when it gets more', async () => {
  expect(await runScenario('credits')).toEqual({
    first: [0, 1],
    unaskedWithout: 0,
    unaskedAtZero: 0,
    rest: [1, 2],
    afterUnsubscribe: ['3'],
  });
});

test('a fetch waits for records, and offsets are listed by beginning, end and timestamp', async () => {
  expect(await runScenario('fetches')).toEqual({
    empty: [0, 0, 0],
    waited: [true, true],
    small: [2, 3],
    listed: { beginning: [0, null], end: [3, null], timestamp: [2, 2000], afterAll: [3, null] },
  });
});

test('a position in a topic that was deleted and recreated is reported as recreated', async () => {
  expect(await runScenario('recreated')).toEqual({ event: 'recreated', ids: [true, true], read: ['new'], fetch: 'recreated' });
});

test('errors arrive in a response, or in a final message followed by a close code', async () => {
  expect(await runScenario('errors')).toEqual({
    rejected: {
      unknownTopic: { error: 'UNKNOWN_TOPIC', retry: 'RETRY_REFRESH' },
      unknownTopicSubscribed: { error: 'UNKNOWN_TOPIC', retry: 'RETRY_REFRESH' },
      unknownTopicDeleted: { error: 'UNKNOWN_TOPIC', retry: 'RETRY_REFRESH' },
      unknownPartition: { error: 'UNKNOWN_PARTITION', retry: 'RETRY_REFRESH' },
      topicExists: { error: 'TOPIC_EXISTS', retry: 'RETRY_NEVER' },
      invalidTopic: { error: 'INVALID_TOPIC', retry: 'RETRY_NEVER' },
      invalidConfig: { error: 'INVALID_CONFIG', retry: 'RETRY_NEVER' },
      damaged: { error: 'CORRUPT_BATCH', retry: 'RETRY_NEVER' },
      samePartition: { error: 'INVALID_REQUEST', retry: 'RETRY_NEVER' },
      sameSubscriptionId: { error: 'INVALID_REQUEST', retry: 'RETRY_NEVER' },
    },
    closing: {
      noHello: [4003, 'UNEXPECTED_MESSAGE'],
      oldVersion: [4002, 'UNSUPPORTED_VERSION'],
      secondHello: [4003, 'UNEXPECTED_MESSAGE'],
      idInUse: [4003, 'UNEXPECTED_MESSAGE'],
      noId: [4003, 'UNEXPECTED_MESSAGE'],
      malformed: [4001, 'MALFORMED'],
      empty: [4003, 'UNEXPECTED_MESSAGE'],
      text: [4001, 'MALFORMED'],
      hugeNumber: [4001, 'MALFORMED'],
      tooLarge: [1009, 'LIMIT_EXCEEDED'],
    },
    isStillServed: true,
  });
});

describe('a node that is stopped or restarted', () => {
  test('after kill -9, positions resume without gaps or repeats, a resent batch is stored once and producer ids stay unique', async () => {
    const data = join(await newDirectory(), 'data');
    const first = await startNode(data);
    const report = await python.runScenario(first.gateway, 'resume', {}, async (line) => {
      expect(line).toBe('kill');
      await first.kill('SIGKILL');
      return (await startNode(data, ['--gateway', first.gateway])).gateway;
    });
    expect(report).toEqual({
      before: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
      closed: 1006,
      isSameCluster: true,
      repeated: [true, true],
      after: [10, 11, 12, 13, 14],
      isNewId: true,
    });
  });

  test('a graceful shutdown sends a goodbye before closing', async () => {
    const node = await startNode(join(await newDirectory(), 'data'));
    const report = await python.runScenario(node.gateway, 'stopping', {}, async () => {
      void node.kill('SIGTERM');
      return '';
    });
    expect(report).toEqual({ received: ['goodbye', true], closed: [4006, 'SHUTTING_DOWN'] });
  });
});

// Headers may repeat a name or have no value. Keys and values may be null or empty, which are distinct.
const records = [
  { timestamp: 1000, key: null, value: 'no key', headers: [] },
  { timestamp: 999, key: 'tombstone', value: null, headers: [['why', 'deleted']] },
  {
    timestamp: 1001,
    key: '',
    value: '',
    headers: [
      ['a', 'first'],
      ['a', 'second'],
      ['none', null],
      ['', ''],
    ],
  },
  { timestamp: 1001, key: 'ключ', value: 'x'.repeat(5_000), headers: [['größe', '五千']] },
] as const;

const numbered = records.map((record, offset) => ({ offset, ...record }));

describe.each([
  ['plain', 'none', 0],
  ['gzip', 'gzip', 1],
] as const)('%s batches', (name, compression, bits) => {
  test('written by Python are read by the SDK', async () => {
    const topic = `from-python-${name}`;
    const client = await connect(address);
    await client.admin.createTopic(topic, { partitions: 1 });
    expect(await runScenario('write', { topic, compression: bits, records })).toEqual({ offset: 0 });
    const read: unknown[] = [];
    for await (const { offset, timestamp, key, value, headers } of client.consumer({ topics: [topic], from: 'beginning' })) {
      const named = headers.map((header) => [header.name, asText(header.value)]);
      read.push({ offset, timestamp, key: asText(key), value: asText(value), headers: named });
      if (read.length === records.length) break;
    }
    await client.close();
    expect(read).toEqual(numbered);
  });

  test('written by the SDK are read by Python', async () => {
    const topic = `from-sdk-${name}`;
    const client = await connect(address);
    await client.admin.createTopic(topic, { partitions: 1 });
    const producer = client.producer({ compression });
    await Promise.all(
      records.map(({ timestamp, key, value, headers }) =>
        producer.send({
          topic,
          timestamp,
          key,
          value,
          headers,
        }),
      ),
    );
    await client.close();
    expect(await runScenario('read', { topic, count: records.length })).toEqual({ records: numbered });
  });
});

function asText(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString();
}
