import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { decompressRecords, recordWork } from '../../ts/native/codec.js';
import type { Api } from '../../ts/wire/kafka/api.js';
import type { Encodable, Fields } from '../../ts/wire/kafka/field.js';
import { encodeRequest } from '../../ts/wire/kafka/frames.js';
import { produce } from '../../ts/wire/kafka/schema/00-produce.js';
import { fetch as fetchApi } from '../../ts/wire/kafka/schema/01-fetch.js';
import { metadata } from '../../ts/wire/kafka/schema/03-metadata.js';
import { apiVersions } from '../../ts/wire/kafka/schema/18-api-versions.js';
import { createTopics } from '../../ts/wire/kafka/schema/19-create-topics.js';
import { deleteRecords } from '../../ts/wire/kafka/schema/21-delete-records.js';
import { crc32c } from '../../ts/wire/records/crc32c.js';
import { layout } from '../../ts/wire/records/layout.js';
import { joined } from '../kafka/messages.js';
import { KafkaSocket } from '../kafka/socket.js';
import { newDirectory, removeDirectoriesAfterwards } from '../log/directory.js';
import { batchOf } from '../log/store.js';
import { killAll, type RunningNode, startNode } from './process.mjs';

// Two nodes, of which one answers plain requests without JavaScript: both say the same, to the byte (decision 0024).

removeDirectoriesAfterwards();

interface Side {
  readonly node: RunningNode;
  readonly client: KafkaSocket;
  readonly topicIds: Map<string, string>;
}

const topics: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  usual: {},
  replicated: { 'flush.messages': '100' },
  small: { 'max.message.bytes': '200' },
  keyed: { 'cleanup.policy': 'compact' },
  packed: { 'compression.type': 'zstd' },
  silent: {},
  crowded: {},
};
const partitionsCount = 3;

type Sides = readonly [express: Side, script: Side];
let sides: Sides;
/** With two data threads. */
let sidesOfTwo: Sides;
beforeAll(async () => {
  const open = async (shards: string, isExpress: boolean): Promise<Side> => {
    const options = ['--shards', shards, '--express-requests', String(isExpress)];
    const node = await startNode(join(await newDirectory(), 'data'), options);
    const client = await KafkaSocket.open(node.kafka);
    const wanted = Object.entries(topics).map(([name, configs]) => ({
      name,
      numPartitions: partitionsCount,
      replicationFactor: 1,
      assignments: [],
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
    }));
    await client.ask(createTopics, 7, { topics: wanted });
    const known = await client.ask(metadata, 12, { topics: null });
    return { node, client, topicIds: new Map(known.topics.map(({ name, topicId }) => [name ?? '', topicId])) };
  };
  sides = [await open('1', true), await open('1', false)];
  sidesOfTwo = [await open('2', true), await open('2', false)];
});
afterAll(killAll);

async function counted(url: string): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  const counts = lines.filter((each) => each.startsWith('millrace_gateway_kafka_express_requests_total'));
  return counts.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
}

/** What both answer, which is the same, and whether the first needed no JavaScript for it. */
async function sameAnswer<Request extends Fields>(
  api: Api<number, Request>,
  version: number,
  requestOf: (side: Side) => Encodable<Request>,
  both = sides,
): Promise<{ readonly answer: string; readonly isExpress: boolean }> {
  const before = await counted(both[0].node.url);
  const answers = [];
  for (const side of both) {
    const frame = joined(encodeRequest(api, version, { correlationId: 7, clientId: 'both' }, requestOf(side))).subarray(4);
    let answer = Buffer.from(await side.client.answer(frame)).toString('hex');
    for (const [name, id] of side.topicIds) answer = answer.replaceAll(id.replaceAll('-', ''), `<${name}>`);
    answers.push(answer);
  }
  expect(answers[0]).toBe(answers[1]);
  return { answer: answers[0] ?? '', isExpress: (await counted(both[0].node.url)) > before };
}

type Batches = readonly (readonly [index: number, records: Uint8Array | null])[];

function producedBy({ topicIds }: Side, topic: string, batches: Batches, acks: number) {
  const partitionData = batches.map(([index, records]) => ({ index, records }));
  return { acks, timeoutMs: 10_000, topicData: [{ name: topic, topicId: topicIds.get(topic) as never, partitionData }] };
}

function producing(topic: string, batches: Batches, version = 9, acks = -1, both = sides) {
  return sameAnswer(produce, version, (side) => producedBy(side, topic, batches, acks), both);
}

/** Of a client that wants no answers. */
function produceSilently(side: Side, { socket }: KafkaSocket, batches: Batches, version = 9): void {
  const header = { correlationId: 7, clientId: 'silent' };
  socket.write(joined(encodeRequest(produce, version, header, producedBy(side, 'silent', batches, 0))));
}

interface Reading {
  readonly offset?: number;
  readonly version?: number;
  readonly partitions?: readonly number[];
  readonly sizeMax?: number;
  readonly leaderEpoch?: number;
  readonly lastEpoch?: number;
  readonly waitMs?: number;
}

function fetching(topic: string, reading: Reading = {}) {
  const { offset = 0, version = 12, partitions = [0], sizeMax = 1 << 20, leaderEpoch = -1, lastEpoch = -1, waitMs = 0 } = reading;
  return sameAnswer(fetchApi, version, ({ topicIds }) => {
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

/** In which somebody wrote something else, under a right CRC. */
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
const damaged = () => {
  const batch = batchOf(['a']);
  batch[batch.length - 1] = 1 ^ (batch[batch.length - 1] ?? 0);
  return batch;
};

test('a topic with a compression of its own has it in all batches, and those that come so need no JavaScript', async () => {
  const plain = batchOf(['x'.repeat(5000), 'y'.repeat(5000)]);
  const packed = recordWork.recompressed(plain, { id: 4, level: 3 });
  if (!packed.ok) throw new Error(packed.error.message);
  expect(await producing('packed', [[0, plain]])).toMatchObject({ isExpress: false });
  expect(await producing('packed', [[0, packed.value]])).toMatchObject({ isExpress: true });
  expect(await producing('packed', [[0, damaged()]])).toMatchObject({ isExpress: false });
  const [{ client }] = sides;
  const topics = [{ topic: 'packed', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }];
  const { responses } = await client.ask(fetchApi, 12, { maxWaitMs: 0, minBytes: 1, topics, forgottenTopicsData: [] });
  const records = Buffer.from(responses[0]?.partitions[0]?.records ?? []);
  // Behind offset and epoch, which the log gives, the two are the same.
  const checked = Buffer.from(packed.value.subarray(layout.crc));
  expect(records.length).toBe(2 * packed.value.length);
  for (const from of [0, packed.value.length])
    expect(records.subarray(from + layout.crc, from + packed.value.length)).toEqual(checked);
  expect(decompressRecords(records.subarray(0, packed.value.length), 1 << 20)).toEqual(decompressRecords(plain, 1 << 20));
});

test.each([7, 8, 9, 10, 11, 12, 13])('Produce %i, stored and refused', async (version) => {
  expect(await producing('usual', [[0, batchOf(['a', 'b'])]], version)).toMatchObject({ isExpress: true });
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
  ).toMatchObject({ isExpress: true });
  expect(await producing('replicated', [[1, batchOf(['c'])]], version)).toMatchObject({ isExpress: true });
  expect(
    await producing(
      'usual',
      [
        [0, damaged()],
        [1, batchOf(['stored beside it'])],
      ],
      version,
    ),
  ).toMatchObject({ isExpress: true });
  expect(await producing('usual', [[0, patched((view) => view.setInt16(layout.attributes, 1 << 5))]], version)).toMatchObject({
    isExpress: true,
  });
});

test('an idempotent producer that repeats itself, and one that leaves something out', async () => {
  for (const sequence of [0, 3, 0, 3])
    expect(await producing('usual', [[1, sequenced(sequence)]])).toMatchObject({ isExpress: true });
  expect((await producing('usual', [[1, sequenced(99)]])).answer).toContain(
    Buffer.from('expected sequence 6, got 99').toString('hex'),
  );
});

test.each([7, 8, 9, 10, 11, 12, 13])('Produce %i of who wants no answers', async (version) => {
  const before = await counted(sides[0].node.url);
  for (const side of sides) {
    produceSilently(side, side.client, [[0, batchOf(['a'])]], version);
    produceSilently(
      side,
      side.client,
      [
        [0, batchOf(['b'])],
        [1, batchOf(['c'])],
      ],
      version,
    );
  }
  // What comes behind them on their connection finds them stored.
  const { answer } = await fetching('silent', { offset: (version - 7) * 2, partitions: [0] });
  expect(answer.match(/ffffffffffffffffffffffffffff00000001/g)).toHaveLength(2);
  expect((await counted(sides[0].node.url)) - before).toBe(3);
});

test('a refused batch ends the connection of who wants no answers, with the same words in the log', async () => {
  const refused: readonly (readonly Batches[])[] = [
    // It ends once.
    [[[0, damaged()]], [[0, damaged()]]],
    [
      [
        [0, batchOf(['stored beside it'])],
        [1, sequenced(99)],
        [2, damaged()],
      ],
    ],
    [[[2, patched((view) => view.setInt16(layout.attributes, 1 << 5))]]],
  ];
  const before = await counted(sides[0].node.url);
  const reasons = sides.map(async (side) => {
    const known = side.node.log.length;
    for (const requests of refused) {
      const client = await KafkaSocket.open(side.node.kafka);
      const closed = once(client.socket, 'close');
      for (const batches of requests) produceSilently(side, client, batches);
      await closed;
    }
    const told = () => side.node.log.slice(known).filter((line) => line.includes('wants no answers'));
    // The lines go through the cluster thread.
    await expect.poll(told, { timeout: 10_000 }).toHaveLength(refused.length);
    return told().map((line) => (JSON.parse(line) as { readonly reason: string }).reason);
  });
  const [express, script] = await Promise.all(reasons);
  expect(express).toEqual(script);
  expect((await counted(sides[0].node.url)) - before).toBeGreaterThanOrEqual(refused.length);
  expect(await fetching('silent', { partitions: [0, 1, 2] })).toMatchObject({ isExpress: true });
});

test('a request for partitions of two data threads', async () => {
  const everywhere = (batchAt: (index: number) => Uint8Array): Batches => [0, 1, 2].map((index) => [index, batchAt(index)]);
  const topicNames = ['usual', 'replicated', 'small', 'silent'];
  const roundsCount = 20;
  for (let round = 0; round < roundsCount; round++) {
    const batches = everywhere((index) => batchOf([`${round}`, `${index}`]));
    for (const topic of topicNames) await producing(topic, batches, 9, round % 2 === 0 ? 1 : -1, sidesOfTwo);
  }
  const mixed = [damaged(), sequenced(99), batchOf(['stored beside them'])];
  await producing(
    'usual',
    everywhere((index) => mixed[index] ?? damaged()),
    9,
    -1,
    sidesOfTwo,
  );
  // Each thread tells its counts once in a while.
  await expect.poll(() => counted(sidesOfTwo[0].node.url), { timeout: 10_000 }).toBe(roundsCount * topicNames.length + 1);
});

/** Of batches whose values are `<client:number>`. */
async function valuesIn(client: KafkaSocket, partition: number, count: number): Promise<readonly (readonly [number, number])[]> {
  const values: (readonly [number, number])[] = [];
  while (values.length < count) {
    const partitions = [{ partition, fetchOffset: values.length, partitionMaxBytes: 1 << 20 }];
    const topics = [{ topic: 'crowded', partitions }];
    const { responses } = await client.ask(fetchApi, 12, { maxWaitMs: 10_000, minBytes: 1, topics, forgottenTopicsData: [] });
    const records = Buffer.from(responses[0]?.partitions[0]?.records ?? []).toString('latin1');
    expect(records).not.toBe('');
    for (const [, sender, number] of records.matchAll(/<(\d+):(\d+)>/g)) values.push([Number(sender), Number(number)]);
  }
  return values;
}

test('a crowd that produces to two data threads: each batch is stored once, and in its order', async () => {
  const [{ node }] = sidesOfTwo;
  const [clientsCount, requestsCount] = [8, 300];
  const clients = await Promise.all(Array.from({ length: clientsCount }, () => KafkaSocket.open(node.kafka)));
  const told = clients.map(async (client, sender) => {
    const answers = Array.from({ length: requestsCount }, (_, number) => {
      const partitionData = [0, 1, 2].map((index) => ({ index, records: batchOf([`<${sender}:${number}>`]) }));
      const request = { acks: number % 3 === 0 ? 0 : 1, timeoutMs: 10_000, topicData: [{ name: 'crowded', partitionData }] };
      if (request.acks === 1) return client.ask(produce, 9, request);
      return void client.socket.write(encodeRequest(produce, 9, { correlationId: 0, clientId: 'crowd' }, request).bytes);
    });
    for (const answer of await Promise.all(answers)) {
      for (const { errorCode } of answer?.responses[0]?.partitionResponses ?? []) expect(errorCode).toBe(0);
    }
  });
  await Promise.all(told);
  const [reader] = clients;
  for (const partition of reader === undefined ? [] : [0, 1, 2]) {
    const values = await valuesIn(reader as KafkaSocket, partition, clientsCount * requestsCount);
    for (const sender of clients.keys()) {
      const numbers = values.filter(([each]) => each === sender).map(([, number]) => number);
      expect(numbers).toEqual(Array.from({ length: requestsCount }, (_, number) => number));
    }
  }
});

test('what its topic, its partition or its size stands against is answered in the same words', async () => {
  const refused: readonly (readonly [string, Batches])[] = [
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
  for (const [topic, batches] of refused) expect(await producing(topic, batches)).toMatchObject({ isExpress: false });
});

test.each([10, 11, 12, 13, 14, 15, 16, 17, 18])('Fetch %i', async (version) => {
  for (const sizeMax of [1, 100, 1 << 20]) {
    expect(await fetching('usual', { version, sizeMax, partitions: [0, 1, 2] })).toMatchObject({ isExpress: true });
  }
  expect(await fetching('usual', { version, offset: 1 })).toMatchObject({ isExpress: true });
  expect(await fetching('replicated', { version, partitions: [0, 1] })).toMatchObject({ isExpress: true });
  expect(await fetching('small', { version, waitMs: 20 })).toMatchObject({ isExpress: true });
  expect(await fetching('usual', { version, offset: 1_000_000 })).toMatchObject({ isExpress: false });
  expect(await fetching('usual', { version, partitions: [0, partitionsCount] })).toMatchObject({ isExpress: false });
});

test('a fetch under another leader epoch, and of a reader whose log went another way', async () => {
  for (const epoch of [0, 1, 2, 3]) {
    const isExpress = epoch === 1;
    expect(await fetching('usual', { leaderEpoch: epoch })).toMatchObject({ isExpress });
    expect(await fetching('usual', { lastEpoch: epoch, offset: 1 })).toMatchObject({ isExpress });
  }
});

test('records that were deleted', async () => {
  for (const { client } of sides) {
    const partitions = [{ partitionIndex: 0, offset: 3 }];
    await client.ask(deleteRecords, 2, { topics: [{ name: 'usual', partitions }], timeoutMs: 10_000 });
  }
  expect(await fetching('usual', { offset: 0 })).toMatchObject({ isExpress: false });
  expect(await fetching('usual', { offset: 3 })).toMatchObject({ isExpress: true });
  expect(await producing('usual', [[0, batchOf(['behind them'])]])).toMatchObject({ isExpress: true });
});

test('a request that waited for an answer of JavaScript goes on when that has left, though nothing else happens', async () => {
  const [{ client }] = sides;
  for (let round = 0; round < 30; round++) {
    const known = client.ask(apiVersions, 2, {});
    const partitionData = [{ index: 0, records: batchOf(['behind it']) }];
    await client.ask(produce, 9, { acks: -1, timeoutMs: 10_000, topicData: [{ name: 'usual', partitionData }] });
    await known;
  }
});
