import { once } from 'node:events';
import { join } from 'node:path';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { createTopics, deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { decompressRecords, recordWork } from '../../../ts/native/codec.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';
import { batchOf } from '../../support/store.js';

// Differential test of two nodes. One handles eligible Kafka requests on the native fast path, the other in TypeScript.
// Their responses must be byte-identical (decision 0024).

removeDirectoriesAfterwards();

interface Variant {
  readonly node: RunningNode;
  readonly client: KafkaSocket;
  readonly topicIds: Map<string, string>;
}

const topics: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  usual: {},
  buffered: { 'flush.messages': '100' },
  small: { 'max.message.bytes': '200' },
  keyed: { 'cleanup.policy': 'compact' },
  packed: { 'compression.type': 'zstd' },
  silent: {},
  crowded: {},
};
const partitionsCount = 3;

type Variants = readonly [fastPath: Variant, slowPath: Variant];
let variants: Variants;
/** The same pair of nodes, with two data threads each. */
let twoShardVariants: Variants;
beforeAll(async () => {
  const open = async (shards: string, path: RequestPath, { isRestarted = false } = {}): Promise<Variant> => {
    const data = join(await newDirectory(), 'data');
    const start = () => startNode(data, ['--shards', shards], onPath(path));
    let node = await start();
    const wanted = Object.entries(topics).map(([name, configs]) => ({
      name,
      numPartitions: partitionsCount,
      replicationFactor: 1,
      assignments: [],
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
    }));
    await (await KafkaSocket.open(node.kafka)).request(createTopics, 7, { topics: wanted });
    if (isRestarted) {
      await node.kill('SIGKILL');
      node = await start();
    }
    const client = await KafkaSocket.open(node.kafka);
    const known = await client.request(metadata, 12, { topics: null });
    return { node, client, topicIds: new Map(known.topics.map(({ name, topicId }) => [name ?? '', topicId])) };
  };
  // The restart raises the leader epochs to 1, so that a request can have an older one.
  const restarted = { isRestarted: true };
  variants = await Promise.all([open('1', 'fast', restarted), open('1', 'slow', restarted)]);
  twoShardVariants = await Promise.all([open('2', 'fast'), open('2', 'slow')]);
});
afterAll(killAll);

async function fastPathCount(url: string): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  const counts = lines.filter((each) => each.startsWith('millrace_gateway_kafka_fast_path_requests_total'));
  return counts.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
}

/**
 * Sends the request to both nodes and asserts identical responses. Also returns whether the first node handled it on the
 * fast path.
 */
async function expectSameResponse<Request extends Fields>(
  api: Api<number, Request>,
  version: number,
  requestOf: (variant: Variant) => Encodable<Request>,
  both = variants,
): Promise<{ readonly response: string; readonly isFastPath: boolean }> {
  const before = await fastPathCount(both[0].node.url);
  const responses = [];
  for (const variant of both) {
    const frame = toWireBytes(encodeRequest(api, version, { correlationId: 7, clientId: 'both' }, requestOf(variant))).subarray(
      4,
    );
    let response = Buffer.from(await variant.client.roundTrip(frame)).toString('hex');
    for (const [name, id] of variant.topicIds) response = response.replaceAll(id.replaceAll('-', ''), `<${name}>`);
    responses.push(response);
  }
  expect(responses[0]).toBe(responses[1]);
  expect(await fastPathCount(both[1].node.url)).toBe(0);
  return { response: responses[0] ?? '', isFastPath: (await fastPathCount(both[0].node.url)) > before };
}

type Batches = readonly (readonly [index: number, records: Uint8Array | null])[];

function produceRequest({ topicIds }: Variant, topic: string, batches: Batches, acks: number) {
  const partitionData = batches.map(([index, records]) => ({ index, records }));
  return { acks, timeoutMs: 10_000, topicData: [{ name: topic, topicId: topicIds.get(topic) as never, partitionData }] };
}

function producing(topic: string, batches: Batches, version = 9, acks = -1, both = variants) {
  return expectSameResponse(produce, version, (variant) => produceRequest(variant, topic, batches, acks), both);
}

/** Produces with acks=0. */
function produceWithoutAcks(variant: Variant, { socket }: KafkaSocket, batches: Batches, version = 9): void {
  const header = { correlationId: 7, clientId: 'silent' };
  socket.write(toWireBytes(encodeRequest(produce, version, header, produceRequest(variant, 'silent', batches, 0))));
}

interface FetchOptions {
  readonly offset?: number;
  readonly version?: number;
  readonly partitions?: readonly number[];
  readonly sizeMax?: number;
  readonly leaderEpoch?: number;
  readonly lastEpoch?: number;
  readonly waitMs?: number;
}

function fetching(topic: string, fetchOptions: FetchOptions = {}) {
  const {
    offset = 0,
    version = 12,
    partitions = [0],
    sizeMax = 1 << 20,
    leaderEpoch = -1,
    lastEpoch = -1,
    waitMs = 0,
  } = fetchOptions;
  return expectSameResponse(fetchApi, version, ({ topicIds }) => {
    const wanted = partitions.map((partition) => ({
      partition,
      fetchOffset: offset,
      partitionMaxBytes: sizeMax,
      currentLeaderEpoch: leaderEpoch,
      lastFetchedEpoch: lastEpoch,
    }));
    const names = { topic, topicId: topicIds.get(topic) as never };
    return { maxWaitMs: waitMs, minBytes: 1, topics: [{ ...names, partitions: wanted }], forgottenTopicsData: [] };
  });
}

/** A batch with modified header fields and a valid CRC. */
function patched(write: (view: DataView) => void): Uint8Array {
  const batch = batchOf(['a', 'b', 'c']);
  const view = new DataView(batch.buffer, batch.byteOffset);
  write(view);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

const sequenced = (sequence: number) =>
  patched((view) => {
    view.setBigInt64(layout.producerId, 77n);
    view.setInt16(layout.producerEpoch, 0);
    view.setInt32(layout.baseSequence, sequence);
  });
const corruptBatch = () => {
  const batch = batchOf(['a']);
  batch[batch.length - 1] = 1 ^ (batch[batch.length - 1] ?? 0);
  return batch;
};

test('a topic with its own compression type recompresses other batches, and matching batches take the fast path', async () => {
  const plain = batchOf(['x'.repeat(5000), 'y'.repeat(5000)]);
  const packed = recordWork.recompress(plain, { id: 4, level: 3 });
  if (!packed.ok) throw new Error(packed.error.message);
  expect(await producing('packed', [[0, plain]])).toMatchObject({ isFastPath: false });
  expect(await producing('packed', [[0, packed.value]])).toMatchObject({ isFastPath: true });
  expect(await producing('packed', [[0, corruptBatch()]])).toMatchObject({ isFastPath: false });
  const [{ client }] = variants;
  const topics = [{ topic: 'packed', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }];
  const { responses } = await client.request(fetchApi, 12, { maxWaitMs: 0, minBytes: 1, topics, forgottenTopicsData: [] });
  const records = Buffer.from(responses[0]?.partitions[0]?.records ?? []);
  // Apart from the offset and leader epoch, which the log assigns, the two batches are identical.
  const checked = Buffer.from(packed.value.subarray(layout.crc));
  expect(records.length).toBe(2 * packed.value.length);
  for (const from of [0, packed.value.length])
    expect(records.subarray(from + layout.crc, from + packed.value.length)).toEqual(checked);
  expect(decompressRecords(records.subarray(0, packed.value.length), 1 << 20)).toEqual(decompressRecords(plain, 1 << 20));
});

test.each([7, 8, 9, 10, 11, 12, 13])('Produce v%i: stored and rejected batches get identical responses', async (version) => {
  expect(await producing('usual', [[0, batchOf(['a', 'b'])]], version)).toMatchObject({ isFastPath: true });
  expect(
    await producing(
      'usual',
      [
        [0, batchOf(['c'])],
        [2, batchOf(['d'])],
      ],
      version,
      1,
    ),
  ).toMatchObject({ isFastPath: true });
  expect(await producing('buffered', [[1, batchOf(['c'])]], version)).toMatchObject({ isFastPath: true });
  expect(
    await producing(
      'usual',
      [
        [0, corruptBatch()],
        [1, batchOf(['stored beside it'])],
      ],
      version,
    ),
  ).toMatchObject({ isFastPath: true });
  expect(await producing('usual', [[0, patched((view) => view.setInt16(layout.attributes, 1 << 5))]], version)).toMatchObject({
    isFastPath: true,
  });
});

test('duplicate and out-of-order sequences of an idempotent producer get identical responses', async () => {
  for (const sequence of [0, 3, 0, 3])
    expect(await producing('usual', [[1, sequenced(sequence)]])).toMatchObject({ isFastPath: true });
  expect((await producing('usual', [[1, sequenced(99)]])).response).toContain(
    Buffer.from('expected sequence 6, got 99').toString('hex'),
  );
});

test.each([7, 8, 9, 10, 11, 12, 13])('Produce v%i with acks=0 takes the fast path', async (version) => {
  const before = await fastPathCount(variants[0].node.url);
  for (const variant of variants) {
    produceWithoutAcks(variant, variant.client, [[0, batchOf(['a'])]], version);
    produceWithoutAcks(
      variant,
      variant.client,
      [
        [0, batchOf(['b'])],
        [1, batchOf(['c'])],
      ],
      version,
    );
  }
  // A later request on the same connection sees the batches stored.
  const { response } = await fetching('silent', { offset: (version - 7) * 2, partitions: [0] });
  expect(response.match(/ffffffffffffffffffffffffffff00000001/g)).toHaveLength(2);
  expect((await fastPathCount(variants[0].node.url)) - before).toBe(3);
});

test('a rejected acks=0 batch closes the connection with the same log message on both paths', async () => {
  const rejected: readonly (readonly Batches[])[] = [
    // Two bad requests close the connection only once.
    [[[0, corruptBatch()]], [[0, corruptBatch()]]],
    [
      [
        [0, batchOf(['stored beside it'])],
        [1, sequenced(99)],
        [2, corruptBatch()],
      ],
    ],
    [[[2, patched((view) => view.setInt16(layout.attributes, 1 << 5))]]],
  ];
  const before = await fastPathCount(variants[0].node.url);
  const reasons = variants.map(async (variant) => {
    const known = variant.node.log.length;
    for (const requests of rejected) {
      const client = await KafkaSocket.open(variant.node.kafka);
      const closed = once(client.socket, 'close');
      for (const batches of requests) produceWithoutAcks(variant, client, batches);
      await closed;
    }
    const loggedLines = () => variant.node.log.slice(known).filter((line) => line.includes('uses acks=0'));
    // Log lines are written asynchronously by the cluster thread.
    await expect.poll(loggedLines, { timeout: 10_000 }).toHaveLength(rejected.length);
    return loggedLines().map((line) => (JSON.parse(line) as { readonly reason: string }).reason);
  });
  const [fastPath, slowPath] = await Promise.all(reasons);
  expect(fastPath).toEqual(slowPath);
  expect((await fastPathCount(variants[0].node.url)) - before).toBeGreaterThanOrEqual(rejected.length);
  expect(await fetching('silent', { partitions: [0, 1, 2] })).toMatchObject({ isFastPath: true });
});

test('a request for partitions on two data threads gets identical responses', async () => {
  const everywhere = (batchAt: (index: number) => Uint8Array): Batches => [0, 1, 2].map((index) => [index, batchAt(index)]);
  const topicNames = ['usual', 'buffered', 'small', 'silent'];
  const roundsCount = 20;
  for (let round = 0; round < roundsCount; round++) {
    const batches = everywhere((index) => batchOf([`${round}`, `${index}`]));
    for (const topic of topicNames) await producing(topic, batches, 9, round % 2 === 0 ? 1 : -1, twoShardVariants);
  }
  const mixed = [corruptBatch(), sequenced(99), batchOf(['stored beside them'])];
  await producing(
    'usual',
    everywhere((index) => mixed[index] ?? corruptBatch()),
    9,
    -1,
    twoShardVariants,
  );
  // Each thread publishes its counters periodically.
  await expect
    .poll(() => fastPathCount(twoShardVariants[0].node.url), { timeout: 10_000 })
    .toBe(roundsCount * topicNames.length + 1);
});

/** Fetches a partition whose record values have the form `<client:number>`. */
async function valuesIn(client: KafkaSocket, partition: number, count: number): Promise<readonly (readonly [number, number])[]> {
  const values: (readonly [number, number])[] = [];
  while (values.length < count) {
    const partitions = [{ partition, fetchOffset: values.length, partitionMaxBytes: 1 << 20 }];
    const topics = [{ topic: 'crowded', partitions }];
    const { responses } = await client.request(fetchApi, 12, { maxWaitMs: 10_000, minBytes: 1, topics, forgottenTopicsData: [] });
    const records = Buffer.from(responses[0]?.partitions[0]?.records ?? []).toString('latin1');
    expect(records).not.toBe('');
    for (const [, sender, number] of records.matchAll(/<(\d+):(\d+)>/g)) values.push([Number(sender), Number(number)]);
  }
  return values;
}

test('with many producers and two data threads, each batch is stored once and in order', async () => {
  const [{ node }] = twoShardVariants;
  const [clientsCount, requestsCount] = [8, 300];
  const clients = await Promise.all(Array.from({ length: clientsCount }, () => KafkaSocket.open(node.kafka)));
  const produced = clients.map(async (client, sender) => {
    const pending = Array.from({ length: requestsCount }, (_, number) => {
      const partitionData = [0, 1, 2].map((index) => ({ index, records: batchOf([`<${sender}:${number}>`]) }));
      const request = { acks: number % 3 === 0 ? 0 : 1, timeoutMs: 10_000, topicData: [{ name: 'crowded', partitionData }] };
      if (request.acks === 1) return client.request(produce, 9, request);
      return void client.socket.write(encodeRequest(produce, 9, { correlationId: 0, clientId: 'crowd' }, request).bytes);
    });
    for (const response of await Promise.all(pending)) {
      for (const { errorCode } of response?.responses[0]?.partitionResponses ?? []) expect(errorCode).toBe(0);
    }
  });
  await Promise.all(produced);
  const [reader] = clients;
  for (const partition of reader === undefined ? [] : [0, 1, 2]) {
    const values = await valuesIn(reader as KafkaSocket, partition, clientsCount * requestsCount);
    for (const sender of clients.keys()) {
      const numbers = values.filter(([each]) => each === sender).map(([, number]) => number);
      expect(numbers).toEqual(Array.from({ length: requestsCount }, (_, number) => number));
    }
  }
});

test('batches rejected for their topic, partition or size take the slow path and get identical responses', async () => {
  const rejected: readonly (readonly [string, Batches])[] = [
    ['nowhere, and not to be made: \u0000', [[0, batchOf(['a'])]]],
    ['usual', [[partitionsCount, batchOf(['a'])]]],
    [
      'usual',
      [
        [0, batchOf(['a'])],
        [0, batchOf(['again'])],
      ],
    ],
    ['usual', [[0, null]]],
    ['usual', [[0, new Uint8Array(20)]]],
    ['small', [[0, batchOf(['x'.repeat(500)])]]],
    ['keyed', [[0, batchOf(['without a key'])]]],
    ['__consumer_offsets', [[0, batchOf(['a'])]]],
  ];
  for (const [topic, batches] of rejected) expect(await producing(topic, batches)).toMatchObject({ isFastPath: false });
});

test.each([10, 11, 12, 13, 14, 15, 16, 17, 18])('Fetch %i', async (version) => {
  for (const sizeMax of [1, 100, 1 << 20]) {
    expect(await fetching('usual', { version, sizeMax, partitions: [0, 1, 2] })).toMatchObject({ isFastPath: true });
  }
  expect(await fetching('usual', { version, offset: 1 })).toMatchObject({ isFastPath: true });
  expect(await fetching('buffered', { version, partitions: [0, 1] })).toMatchObject({ isFastPath: true });
  expect(await fetching('small', { version, waitMs: 20 })).toMatchObject({ isFastPath: true });
  expect(await fetching('usual', { version, offset: 1_000_000 })).toMatchObject({ isFastPath: false });
  expect(await fetching('usual', { version, partitions: [0, partitionsCount] })).toMatchObject({ isFastPath: false });
});

test('a fetch with a different leader epoch or a diverging last epoch takes the slow path', async () => {
  for (const epoch of [0, 1, 2, 3]) {
    const isFastPath = epoch === 1;
    expect(await fetching('usual', { leaderEpoch: epoch })).toMatchObject({ isFastPath });
    expect(await fetching('usual', { lastEpoch: epoch, offset: 1 })).toMatchObject({ isFastPath });
  }
});

test('a fetch below the log start after DeleteRecords takes the slow path', async () => {
  for (const { client } of variants) {
    const partitions = [{ partitionIndex: 0, offset: 3 }];
    await client.request(deleteRecords, 2, { topics: [{ name: 'usual', partitions }], timeoutMs: 10_000 });
  }
  expect(await fetching('usual', { offset: 0 })).toMatchObject({ isFastPath: false });
  expect(await fetching('usual', { offset: 3 })).toMatchObject({ isFastPath: true });
  expect(await producing('usual', [[0, batchOf(['behind them'])]])).toMatchObject({ isFastPath: true });
});

test('a request queued after a slow-path request proceeds once that response is sent, without further input', async () => {
  const [{ client }] = variants;
  for (let round = 0; round < 30; round++) {
    const known = client.request(apiVersions, 2, {});
    const partitionData = [{ index: 0, records: batchOf(['behind it']) }];
    await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData: [{ name: 'usual', partitionData }] });
    await known;
  }
});
