import { execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { createTopics, deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath, requestPaths } from '../../support/request-path.js';

// Tests zero-copy fetches from segment files to Kafka clients (decision 0044).

removeDirectoriesAfterwards();
afterEach(killAll);

/** A recent timestamp, so that retention does not delete the records. */
const startedMs = Date.now();
const batchSize = 100_000;
const count = 200;
const mebibyte = 1 << 20;
const topic = 'zero-copy';

function batchOf(number: number): Uint8Array {
  const value = new Uint8Array(batchSize).fill(number % 251);
  const plan = new BatchPlan([{ timestamp: startedMs + number, key: null, value }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

/** Starts a node, writes more data than a shard's ring holds, and returns it with a client. */
async function filledNode(options: readonly string[] = [], requestPath: RequestPath = 'fast', topicConfigs = {}) {
  const data = join(await newDirectory(), 'data');
  const memory = options.includes('--memory') ? [] : ['--memory', '192MiB'];
  const node = await startNode(data, [...memory, '--journal', '8MiB', ...options], onPath(requestPath));
  const client = await KafkaSocket.open(node.kafka);
  const configs = Object.entries({ 'segment.bytes': 4 * mebibyte, ...topicConfigs }).map(([name, value]) => ({
    name,
    value: String(value),
  }));
  const wanted = { name: topic, numPartitions: 1, replicationFactor: 1, assignments: [], configs };
  await client.request(createTopics, 7, { topics: [wanted] });
  await append(client, 0, count);
  return { node, client, data };
}

async function append(client: KafkaSocket, from: number, to: number): Promise<void> {
  for (let number = from; number < to; number++) {
    const topicData = [{ name: topic, partitionData: [{ index: 0, records: batchOf(number) }] }];
    const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
    expect(responses[0]?.partitionResponses[0]).toMatchObject({ errorCode: 0 });
  }
}

async function fetched(client: KafkaSocket, fetchOffset: number, maxBytes = mebibyte) {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: maxBytes }];
  const request = { maxWaitMs: 0, minBytes: 1, maxBytes, topics: [{ topic, partitions }], forgottenTopicsData: [], rackId: '' };
  const { responses } = await client.request(fetchApi, 11, request);
  const { records, errorCode = -1 } = responses[0]?.partitions[0] ?? {};
  return { records: records ?? new Uint8Array(0), errorCode };
}

/** Checks each batch's offset, and that its bytes from position 21 on are unchanged. Returns the next offset. */
function checkBatches(records: Uint8Array, from: number): number {
  let next = from;
  for (let at = 0; at < records.length; next++) {
    const sent = batchOf(next);
    expect(new DataView(records.buffer, records.byteOffset + at).getBigInt64(0)).toBe(BigInt(next));
    expect(Buffer.compare(records.subarray(at + layout.attributes, at + sent.length), sent.subarray(layout.attributes))).toBe(0);
    at += sent.length;
  }
  return next;
}

async function byteCounter(url: string, name: string): Promise<number> {
  return totalOf(`millrace_gateway_kafka_${name}_bytes_total`, await currentMetricsOf(url));
}

const sentFromFiles = (url: string) => byteCounter(url, 'zero_copy');

async function untilRecordsAreSent(url: string, requestPath: RequestPath): Promise<void> {
  const counter = requestPath === 'fast' ? 'zero_copy' : 'sent';
  await expect.poll(() => byteCounter(url, counter), { timeout: 20_000 }).toBeGreaterThan(batchSize);
}

const segmentsIn = (data: string) => {
  const topics = join(data, 'topics');
  const all = readdirSync(topics).flatMap((name) => readdirSync(join(topics, name)).map((file) => join(topics, name, file)));
  return all.filter((path) => path.endsWith('.log')).sort();
};

test.each([
  ['buffered', 10_000_000],
  ['fsync', 0],
])('with durability %s, a reader gets every byte unchanged', async (durability, least) => {
  const { node, client } = await filledNode([], 'fast', { durability });
  let next = 0;
  while (next < count) {
    const { records, errorCode } = await fetched(client, next);
    expect(errorCode).toBe(0);
    next = checkBatches(records, next);
  }
  const sent = await sentFromFiles(node.url);
  expect(sent).toBeGreaterThanOrEqual(least);
});

const pageSize = 4096;

/** Evicts one page in every MiB, as the kernel does under memory pressure or when reclaiming cold pages. */
function dropPages(path: string): void {
  execFileSync('sync', [path]);
  for (let at = 300_000; at + pageSize < statSync(path).size; at += mebibyte) {
    const ddArgs = ['iflag=nocache', `bs=${pageSize}`, `skip=${Math.floor(at / pageSize)}`, 'count=1'];
    execFileSync('dd', [`if=${path}`, 'of=/dev/null', 'status=none', ...ddArgs]);
  }
}

test('scattered evicted pages are read and verified again, and the fetch still uses sendfile', async () => {
  // With less memory, most records have left the ring.
  const { node, client, data } = await filledNode(['--memory', '96MiB'], 'fast', { durability: 'buffered' });
  const readAll = async () => {
    for (let next = 0; next < count;) next = checkBatches((await fetched(client, next)).records, next);
    return sentFromFiles(node.url);
  };
  const first = await readAll();
  for (const path of segmentsIn(data)) dropPages(path);
  expect((await readAll()) - first).toBeGreaterThan(10_000_000);
});

test('data from a previous run is verified on the first read and sent with sendfile afterwards', async () => {
  const { node, data } = await filledNode();
  await node.kill('SIGKILL');
  const restarted = await startNode(data, ['--memory', '192MiB', '--journal', '8MiB']);
  const client = await KafkaSocket.open(restarted.kafka);
  const readAll = async () => {
    for (let next = 0; next < count;) next = checkBatches((await fetched(client, next)).records, next);
    return sentFromFiles(restarted.url);
  };
  const first = await readAll();
  expect((await readAll()) - first).toBeGreaterThan(10_000_000);
});

const dropAllPages = (path: string) => execFileSync('dd', [`if=${path}`, 'iflag=nocache', 'count=0', 'status=none']);

/** A freshly started node with one segment that has never been read and is not in the page cache. */
async function coldNode(options: readonly string[], whileStopped?: (path: string) => void, requestPath: RequestPath = 'fast') {
  const filled = await filledNode([], 'fast', { 'segment.bytes': 64 * mebibyte });
  filled.client.close();
  expect(await filled.node.kill('SIGTERM')).toBe(0);
  const [path] = segmentsIn(filled.data) as [string];
  whileStopped?.(path);
  dropAllPages(path);
  const node = await startNode(filled.data, ['--memory', '192MiB', '--journal', '8MiB', ...options], onPath(requestPath));
  return { node, path, client: await KafkaSocket.open(node.kafka) };
}

/** The fraction of the file that a full read fetches from the device. Afterwards the whole file is cached. */
function shareNotInMemory(path: string): number {
  const deviceReadBytes = () => Number(/^read_bytes: (\d+)/m.exec(readFileSync('/proc/thread-self/io', 'utf8'))?.[1]);
  const before = deviceReadBytes();
  const { length } = readFileSync(path);
  return (deviceReadBytes() - before) / length;
}

test.each([
  [mebibyte, '1'],
  [mebibyte, '2'],
  [batchSize / 2, '1'],
  [batchSize / 2, '2'],
])('a cold reader with a fetch size of %i bytes gets nearly everything with sendfile (shards: %s)', async (size, shards) => {
  const { node, client } = await coldNode(['--shards', shards]);
  for (let next = 0; next < count;) next = checkBatches((await fetched(client, next, size)).records, next);
  // The exceptions are the two reads that establish sequential access, and the end of the active segment.
  expect(await sentFromFiles(node.url)).toBeGreaterThan(count * batchSize - 4 * mebibyte);
});

test.each([
  [1, true],
  [2, false],
])('data read %i times is evicted: %s', async (times, isEvicted) => {
  const { client, path } = await coldNode([]);
  for (let next = 0; next < times * count;) {
    const from = next % count;
    next += checkBatches((await fetched(client, from)).records, from) - from;
  }
  expect(shareNotInMemory(path) > 0.15).toBe(isEvicted);
});

/** The batch to corrupt. It is in the middle of a response that lies within one 2 MiB block. */
const corruptOffset = 112;

function corrupt(path: string): void {
  const file = openSync(path, 'r+');
  writeSync(file, 'other bytes', corruptOffset * batchOf(0).length + 5000);
  fsyncSync(file);
  closeSync(file);
}

async function expectAllButCorruptBatch(client: KafkaSocket): Promise<void> {
  let next = 0;
  while (next < corruptOffset) {
    const { records, errorCode } = await fetched(client, next);
    expect(errorCode).toBe(0);
    next = checkBatches(records, next);
  }
  expect((await fetched(client, next)).errorCode).toBe(kafkaErrors.CORRUPT_MESSAGE.code);
  for (next++; next < count;) next = checkBatches((await fetched(client, next)).records, next);
}

test.each(requestPaths)('a corrupt batch found by read-ahead is never sent (%s path)', async (requestPath) => {
  const { client } = await coldNode(['--shards', '2'], corrupt, requestPath);
  await expectAllButCorruptBatch(client);
});

test('a batch corrupted after it was verified and evicted is never sent', async () => {
  const { client, path } = await coldNode([]);
  for (let next = 0; next < count;) next = checkBatches((await fetched(client, next)).records, next);
  corrupt(path);
  dropAllPages(path);
  await expectAllButCorruptBatch(client);
});

test.each(requestPaths)(
  'DeleteRecords removes files under a stalled reader, which never gets wrong data (%s path)',
  async (requestPath) => {
    const { node, client, data } = await filledNode(['--shards', '2'], requestPath);
    const slow = await KafkaSocket.open(node.kafka);
    slow.socket.pause();
    // More than the socket buffers hold, so a response stays partly sent.
    const ends = Array.from({ length: 40 }, (_, index) =>
      fetched(slow, (index % 10) * 10).then(
        ({ records, errorCode }) => (errorCode === 0 ? checkBatches(records, (index % 10) * 10) : 'gone'),
        () => 'closed',
      ),
    );
    await untilRecordsAreSent(node.url, requestPath);
    const before = segmentsIn(data);
    const partitions = [{ partitionIndex: 0, offset: 150 }];
    await client.request(deleteRecords, 2, { topics: [{ name: topic, partitions }], timeoutMs: 10_000 });
    // Files are removed once no checkpoint needs them. Filling the journal triggers a checkpoint.
    await append(client, count, count + 100);
    await expect.poll(() => before.slice(0, 3).some((path) => existsSync(path)), { timeout: 20_000 }).toBe(false);
    expect(checkBatches((await fetched(client, 150)).records, 150)).toBeGreaterThan(150);
    slow.socket.resume();
    for (const end of await Promise.all(ends)) expect(typeof end === 'number' || end === 'gone' || end === 'closed').toBe(true);
    expect(await node.kill('SIGTERM')).toBe(0);
  },
);

test.each(requestPaths)('a response resumes after a full socket, and later ones follow it (%s path)', async (requestPath) => {
  const { node } = await filledNode(['--shards', '2'], requestPath);
  const slow = await KafkaSocket.open(node.kafka);
  slow.socket.pause();
  const offsets = Array.from({ length: 40 }, (_, index) => (index % 15) * 10);
  const pending = Promise.all(offsets.map((offset) => fetched(slow, offset)));
  await untilRecordsAreSent(node.url, requestPath);
  slow.socket.resume();
  for (const [index, { records }] of (await pending).entries()) {
    const offset = offsets[index] ?? 0;
    expect(checkBatches(records, offset)).toBeGreaterThan(offset);
  }
});

test('a closed connection releases its leases, so a concurrent shutdown completes', async () => {
  const { node } = await filledNode();
  const slow = await KafkaSocket.open(node.kafka);
  slow.socket.pause();
  const ends = Array.from({ length: 40 }, (_, index) => fetched(slow, (index % 10) * 10).catch(() => undefined));
  await expect.poll(() => sentFromFiles(node.url), { timeout: 20_000 }).toBeGreaterThan(0);
  const exited = node.kill('SIGTERM');
  slow.close();
  expect(await exited).toBe(0);
  await Promise.all(ends);
});

test('a truncated segment fails the fetch with an error instead of hanging', async () => {
  const { node, client, data } = await filledNode();
  const [first] = segmentsIn(data) as [string];
  truncateSync(first, Math.floor(statSync(first).size / 2));
  const codes: number[] = [];
  for (let next = 0; next < 40;) {
    const { records, errorCode } = await fetched(client, next);
    codes.push(errorCode);
    const end = checkBatches(records, next);
    next = end > next ? end : 40;
  }
  expect(codes.at(-1)).toBe(2);
  expect(checkBatches((await fetched(client, 100)).records, 100)).toBeGreaterThan(100);
  expect(node.log.join('\n')).not.toContain('offline');
});
