import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { sharedNode } from '../../support/shared-nodes.js';
import { batchOf } from '../../support/store.js';

// Tests incremental fetch sessions on a real node with raw requests, covering details that third-party clients hide.

removeDirectoriesAfterwards();
afterAll(killAll);

type Request = Encodable<typeof fetch.request.fields>;

const partitionsCount = 40;
const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

let node: RunningNode;

beforeAll(async () => {
  node = await sharedNode();
});

async function withTopic(name: string, on = node) {
  const client = await KafkaSocket.open(on.kafka);
  const wanted = { name, numPartitions: partitionsCount, replicationFactor: 1, assignments: [], configs: [] };
  expect((await client.request(createTopics, 7, { topics: [wanted], timeoutMs: 10_000 })).topics).toMatchObject([
    { errorCode: 0 },
  ]);
  const { topics } = await client.request(metadata, 12, { topics: [{ name }] });
  return { client, topicId: topics[0]?.topicId ?? '' };
}

async function append(client: KafkaSocket, name: string, partition: number): Promise<void> {
  const topicData = [{ name, partitionData: [{ index: partition, records: batchOf(['a']) }] }];
  const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  expect(responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0 }]);
}

function partitionsAt(offsets: readonly (readonly [partition: number, offset: number])[]) {
  return offsets.map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: 1 << 20 }));
}

async function textAt(url: string): Promise<string> {
  return (await globalThis.fetch(url)).text();
}

const fromStart = Array.from({ length: partitionsCount }, (_, partition) => [partition, 0] as const);

async function sendFetch(client: KafkaSocket, version: number, given: Partial<Request>) {
  const request = { maxWaitMs: 0, minBytes: 1, topics: [], forgottenTopicsData: [], ...given };
  const { errorCode, sessionId, responses } = await client.request(fetch, version, request);
  const returned = responses.flatMap(({ partitions }) =>
    partitions.map(({ partitionIndex, records }) => [partitionIndex, (records?.length ?? 0) > 0]),
  );
  return { errorCode, sessionId, returned };
}

// Version 7 takes the slow path.
test.each([7, 11, 13, 18])(
  'Fetch v%i: a session keeps fetching omitted partitions and returns only those with new data',
  async (version) => {
    const topic = `version-${version}`;
    const { client, topicId } = await withTopic(topic);
    const name = version >= 13 ? { topicId: topicId as never } : { topic };
    await append(client, topic, 3);
    const full = await sendFetch(client, version, {
      sessionEpoch: 0,
      topics: [{ ...name, partitions: partitionsAt(fromStart) }],
    });
    const { sessionId } = full;
    expect(sessionId).toBeGreaterThan(0);
    expect(full).toMatchObject({ errorCode: 0, returned: fromStart.map(([partition]) => [partition, partition === 3]) });
    const moved = [{ ...name, partitions: partitionsAt([[3, 1]]) }];
    expect(await sendFetch(client, version, { sessionId, sessionEpoch: 1, topics: moved })).toEqual({
      errorCode: 0,
      sessionId,
      returned: [],
    });
    await append(client, topic, 5);
    expect((await sendFetch(client, version, { sessionId, sessionEpoch: 2 })).returned).toEqual([[5, true]]);
    // A waiting fetch is woken by a partition that is only in its session, not in the request.
    const forgottenTopicsData = [{ ...name, partitions: [5] }];
    const other = await KafkaSocket.open(node.kafka);
    expect((await sendFetch(other, version, { sessionId, sessionEpoch: 3 })).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    const waiting = sendFetch(client, version, { sessionId, sessionEpoch: 3, maxWaitMs: 60_000, forgottenTopicsData });
    await append(other, topic, 0);
    expect((await waiting).returned).toEqual([[0, true]]);
    expect(await sendFetch(client, version, { sessionId, sessionEpoch: 3 })).toEqual({
      errorCode: code('INVALID_FETCH_SESSION_EPOCH'),
      sessionId: 0,
      returned: [],
    });
    const hasOneSession = async () => /^millrace_gateway_kafka_fetch_sessions\S* 1$/m.test(await textAt(`${node.url}/metrics`));
    await expect.poll(hasOneSession, { timeout: 20_000 }).toBe(true);
    await sendFetch(client, version, { sessionId, sessionEpoch: -1 });
    await expect.poll(hasOneSession, { timeout: 20_000 }).toBe(false);
    expect((await sendFetch(client, version, { sessionId, sessionEpoch: 4 })).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
  },
);

test('with no session cache slots, every fetch is a full fetch without a session', async () => {
  const closed = await startNode(await newDirectory(), ['--max-incremental-fetch-session-cache-slots', '0']);
  const { client } = await withTopic('t', closed);
  const topics = [{ topic: 't', partitions: partitionsAt(fromStart) }];
  expect(await sendFetch(client, 12, { sessionEpoch: 0, topics })).toMatchObject({ errorCode: 0, sessionId: 0 });
  expect((await sendFetch(client, 12, { sessionEpoch: 0, topics })).returned).toHaveLength(partitionsCount);
});

test('a failing partition is reported in every response until it is corrected or forgotten', async () => {
  const { client } = await withTopic('failing');
  const topics = [
    {
      topic: 'failing',
      partitions: partitionsAt([[0, 7], ...fromStart.slice(1), [99, 0]]),
    },
  ];
  const { sessionId, returned } = await sendFetch(client, 12, { sessionEpoch: 0, topics });
  expect(returned).toHaveLength(partitionsCount + 1);
  const next = async (sessionEpoch: number, given: Partial<Request> = {}) => {
    const request = { maxWaitMs: 0, minBytes: 1, sessionId, sessionEpoch, topics: [], forgottenTopicsData: [], ...given };
    const { responses } = await client.request(fetch, 12, request);
    return responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex, errorCode }) => [partitionIndex, errorCode]));
  };
  const failures = [
    [0, code('OFFSET_OUT_OF_RANGE')],
    [99, code('UNKNOWN_TOPIC_OR_PARTITION')],
  ];
  for (const epoch of [1, 2]) expect(await next(epoch)).toEqual(failures);
  const forgottenTopicsData = [{ topic: 'failing', partitions: [99] }];
  const corrected = { topics: [{ topic: 'failing', partitions: partitionsAt([[0, 0]]) }], forgottenTopicsData };
  expect(await next(3, corrected)).toEqual([[0, 0]]);
  expect(await next(4)).toEqual([]);
});
