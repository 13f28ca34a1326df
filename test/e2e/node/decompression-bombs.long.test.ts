import { readFileSync, writeFileSync } from 'node:fs';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { planMemory } from '../../../ts/broker/config/memory.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchAround, encodedRecord, headersBomb, sealed, zerosBomb } from '../../support/hostile-batches.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// Valid batches of 2 KB that decompress to 60 MiB. Wherever the node decodes them, its memory stays bounded and it keeps
// serving other clients.

removeDirectoriesAfterwards();
afterAll(killAll);

const MiB = 1 << 20;
const [shards, memory] = [3, 256 * MiB];
let node: RunningNode;
let kafka: KafkaSocket;

async function createTopic(name: string, configs = {}, partitions = 1): Promise<void> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const response = await fetch(`${node.url}/api/v1/topics`, {
    ...request,
    body: JSON.stringify({ name, partitions, configs }),
  });
  expect(response.status).toBe(201);
}

async function send(name: string, records: Uint8Array, client = kafka, index = 0) {
  const topicData = [{ name, partitionData: [{ index, records }] }];
  const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
  return responses[0]?.partitionResponses[0];
}

async function read(topic: string, from = 0) {
  const response = await fetch(`${node.url}/api/v1/topics/${topic}/partitions/0/records?from=${from}`);
  return { status: response.status, body: await response.json() };
}

function peakMemory(): number {
  return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8'))?.[1]) * 1024;
}

/** Runs `work` while checking that /readyz and a Kafka producer are served, and checks how far resident memory grew. */
async function withinMemory<T>(growthMax: number, work: () => Promise<T>): Promise<T> {
  const bystander = await KafkaSocket.open(node.kafka);
  // Resets the peak to the current resident size.
  writeFileSync(`/proc/${node.pid}/clear_refs`, '5');
  const before = peakMemory();
  let isDone = false;
  const working = work().finally(() => {
    isDone = true;
  });
  do {
    expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
    expect(await send('bystander', batchAround(encodedRecord()), bystander)).toMatchObject({ errorCode: 0 });
  } while (!isDone);
  bystander.close();
  expect(peakMemory() - before).toBeLessThan(growthMax);
  return working;
}

beforeAll(async () => {
  node = await startNode(await newDirectory(), ['--shards', `${shards}`, '--memory', `${memory / MiB}MiB`]);
  kafka = await KafkaSocket.open(node.kafka);
  await createTopic('bystander');
});

test('twelve concurrent reads of a 60 MiB value of zeros get a truncated record and share one decompression buffer', async () => {
  await createTopic('zeros');
  expect(await send('zeros', zerosBomb())).toMatchObject({ errorCode: 0 });
  const responses = await withinMemory(170 * MiB, () => Promise.all(Array.from({ length: 12 }, () => read('zeros'))));
  const record = { offset: 0, truncated: true, value: { text: '\0'.repeat(64 << 10), size: 60 * MiB } };
  for (const response of responses) expect(response).toMatchObject({ status: 200, body: { next: 1, records: [record] } });
});

test('a read of a record with 31 million empty headers gets the first hundred', async () => {
  await createTopic('headers');
  expect(await send('headers', headersBomb())).toMatchObject({ errorCode: 0 });
  const record = { offset: 0, truncated: true, headersCount: 31_000_000, headers: { length: 100 } };
  expect(await withinMemory(170 * MiB, () => read('headers'))).toMatchObject({ status: 200, body: { records: [record] } });
});

test('produce validation, the key check of a compacted topic and timestamp search hold the records only in the zstd window', async () => {
  await Promise.all([createTopic('searched'), createTopic('keyed', { 'cleanup.policy': 'compact' })]);
  const bomb = headersBomb();
  // The window holds 60 MiB, so a copy of the records would exceed this.
  await withinMemory(96 * MiB, async () => {
    expect(await send('keyed', bomb)).toMatchObject({ errorMessage: expect.stringContaining('raise max.message.bytes') });
    expect(await send('searched', bomb)).toMatchObject({ errorCode: 0 });
    const topics = [{ name: 'searched', partitions: [{ partitionIndex: 0, timestamp: 1 }] }];
    const found = await kafka.request(listOffsets, 7, { replicaId: -1, topics });
    expect(found.topics[0]?.partitions).toMatchObject([{ errorCode: 0, offset: 0 }]);
  });
});

const filler = batchAround(encodedRecord({ valueSize: 500_000 }));
const fillersPerRing = Math.ceil(planMemory(memory, shards, shards).batchRing.capacity / filler.length);
const backlog = expect.objectContaining({ errorMessage: expect.stringContaining('send it again') });

test('batches that pile up behind bombs get a retriable error instead of filling the ring', async () => {
  await createTopic('flooded');
  const batches = [...Array<Buffer>(20).fill(headersBomb()), ...Array<Buffer>(fillersPerRing).fill(filler)];
  const responses = await Promise.all(batches.map((batch) => send('flooded', batch)));
  expect(responses.slice(20)).toContainEqual(backlog);
  expect(await send('flooded', filler)).toMatchObject({ errorCode: 0 });
});

test('waiting bombs are rejected when another partition needs their ring, and all batches of that partition are stored', async () => {
  // The first and the last partition are on the same shard.
  await createTopic('shared', {}, shards + 1);
  const [bomb, bystander] = [headersBomb(), await KafkaSocket.open(node.kafka)];
  const bombs = Array.from({ length: 60 }, () => send('shared', bomb));
  await bombs[0];
  const stored = await Promise.all(Array.from({ length: 2 * fillersPerRing }, () => send('shared', filler, bystander, shards)));
  bystander.close();
  expect(stored.filter((response) => response?.errorCode !== 0)).toEqual([]);
  expect(await Promise.all(bombs)).toContainEqual(backlog);
});

test('a batch beyond 64 MiB is rejected on produce, and a read explains how to skip one that a trusted producer stored', async () => {
  await createTopic('trusted', { 'record.validation': 'header' });
  const batch = Buffer.concat([zerosBomb(), zerosBomb().subarray(layout.headerSize)]);
  expect(await send('bystander', sealed(batch))).toMatchObject({
    errorMessage: expect.stringContaining('exceed 67108864 bytes'),
  });
  expect(await send('trusted', batch)).toMatchObject({ errorCode: 0 });
  const error = { name: 'limit-exceeded', message: expect.stringContaining('use from=1 to skip it') };
  expect(await read('trusted')).toMatchObject({ status: 413, body: { error } });
});
