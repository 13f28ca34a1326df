import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { adminMessage } from '../../support/gateway/admin-message.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Tests zero-copy pushes from segment files to WebSocket subscribers that are catching up (decision 0031).

removeDirectoriesAfterwards();
let clients: Client[] = [];
afterEach(() => {
  for (const client of clients) client.close();
  clients = [];
  return killAll();
});

const mebibyte = 1 << 20;
const count = 200;
const topic = 'zero-copy';
const storage = ['--journal', '8MiB'];
const options = [...storage, '--memory', '192MiB'];
const textOf = (number: number) => `${number}:${String.fromCharCode(97 + (number % 26)).repeat(100_000)}`;

interface Address {
  readonly url: string;
}

async function open({ url }: Address): Promise<Client> {
  const client = await Client.open(Number(new URL(url).port));
  clients.push(client);
  return client;
}

/** Starts a node and writes far more data than its rings hold. */
async function filledNode() {
  const data = join(await newDirectory(), 'data');
  const node = await startNode(data, options);
  const producer = await open(node);
  await producer.request({ createTopic: { name: topic, partitions: 1, configs: { 'segment.bytes': String(4 * mebibyte) } } });
  await append(producer, 0, count);
  return { node, data, producer };
}

async function append(producer: Client, from: number, to: number): Promise<void> {
  for (let number = from; number < to; number++) {
    expect(await producer.produce(topic, batchOf([textOf(number)], Date.now()))).toMatchObject({ error: null });
  }
}

async function subscribed(node: Address): Promise<Client> {
  const client = await open(node);
  await client.request({ subscribe: { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } } });
  return client;
}

/** Reads the whole topic from the beginning and checks it. */
async function readAll(node: Address): Promise<Client> {
  const client = await subscribed(node);
  await client.until(() => client.records.length === count || client.closed !== undefined);
  expectAllRecords(client);
  return client;
}

function expectAllRecords({ records }: Client): void {
  expect(records.map(({ offset }) => offset)).toEqual(Array.from({ length: count }, (_, number) => number));
  expect(records.every(({ value, offset }) => value === textOf(offset))).toBe(true);
}

async function sentFromFiles({ url }: Address): Promise<number> {
  return totalOf('millrace_gateway_websocket_zero_copy_bytes_total', await currentMetricsOf(url));
}

const segmentsIn = (data: string) => {
  const topics = join(data, 'topics');
  const all = readdirSync(topics).flatMap((name) => readdirSync(join(topics, name)).map((file) => join(topics, name, file)));
  return all.filter((path) => path.endsWith('.log')).sort();
};

test('data that was read once is sent to later readers with sendfile, with its original leader epochs', async () => {
  const { node, data } = await filledNode();
  await readAll(node);
  await readAll(node);
  expect(await sentFromFiles(node)).toBeGreaterThan(5_000_000);
  await node.kill('SIGKILL');
  const restarted = await startNode(data, options);
  await readAll(restarted);
  const { epochs } = await readAll(restarted);
  expect(await sentFromFiles(restarted)).toBeGreaterThan(5_000_000);
  expect(epochs.filter(({ reported, stored }) => reported !== stored)).toEqual([]);
});

test('a live push on a connection that is behind with another topic waits for one push of old batches and 128 KiB', async () => {
  const { node, producer } = await filledNode();
  await producer.request({ createTopic: { name: 'quiet', partitions: 1 } });
  const client = await open(node);
  await client.request({ subscribe: { subscriptionId: 1, topic: 'quiet', credit: mebibyte } });
  client.stall();
  void client.request({ subscribe: { subscriptionId: 2, topic, credit: 1 << 30, start: { beginning: {} } } });
  const stalledCount = async () => totalOf('millrace_gateway_websocket_stalled_connections', await currentMetricsOf(node.url));
  await expect.poll(stalledCount, { timeout: 20_000 }).toBe(1);
  await producer.produce('quiet', batchOf(['live'], Date.now()));
  client.resume();
  await client.until(() => client.records.length === count + 1);
  // A push holds at most 10 records, and the client's own buffers a few. The kernel's send buffer would hold another 30.
  expect(client.records.findIndex(({ value }) => value === 'live')).toBeLessThanOrEqual(20);
});

/** Evicts a file from the page cache, as the kernel does under memory pressure. */
function dropPages(path: string): void {
  execFileSync('sync', [path]);
  const size = statSync(path).size;
  execFileSync('dd', [
    `if=${path}`,
    'of=/dev/null',
    'status=none',
    'iflag=nocache',
    `bs=${mebibyte}`,
    `count=${Math.ceil(size / mebibyte)}`,
  ]);
}

test('pages evicted while a reader is stalled are read again, and the reader misses nothing', async () => {
  const { node, data } = await filledNode();
  await readAll(node);
  const slow = await open(node);
  await slow.request({ subscribe: { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } } });
  slow.stall();
  await new Promise((resolve) => setTimeout(resolve, 300));
  for (const path of segmentsIn(data)) dropPages(path);
  slow.resume();
  await slow.until(() => slow.records.length === count || slow.closed !== undefined);
  expectAllRecords(slow);
});

test.each([
  ['the subscription credit', 200_000, 100_000],
  ['a push', 1_200_000, 1 << 30],
])('batches larger than %s are also sent with sendfile, or read again after eviction', async (_, size, credit) => {
  const data = join(await newDirectory(), 'data');
  const first = await startNode(data, [...storage, '--memory', '64MiB', '--shards', '1']);
  const producer = await open(first);
  await producer.request({ createTopic: { name: topic, partitions: 1, configs: { 'max.message.bytes': String(2 * size) } } });
  const texts = Array.from({ length: Math.ceil(20_000_000 / size) }, (_, number) => `${number}:`.padEnd(size, 'x'));
  for (const text of texts) expect(await producer.produce(topic, batchOf([text], Date.now()))).toMatchObject({ error: null });
  await first.kill('SIGTERM');

  // With one shard, the smaller batches fit in a reply and the larger ones do not.
  const node = await startNode(data, [...storage, '--memory', '64MiB', '--shards', '1']);
  const reader = await open(node);
  await reader.request({ subscribe: { subscriptionId: 1, topic, credit, start: { beginning: {} } } });
  for (const [offset, text] of texts.entries()) {
    await reader.until(() => reader.records.length > offset || reader.closed !== undefined);
    expect(reader.records[offset]?.value === text).toBe(true);
    if (credit < size) reader.send({ credit: { subscriptionId: 1, size: batchOf([text], 0).length } });
  }
  expect(await sentFromFiles(node)).toBeGreaterThan(12_000_000);

  const slow = await subscribed(node);
  slow.stall();
  await new Promise((resolve) => setTimeout(resolve, 300));
  for (const path of segmentsIn(data)) dropPages(path);
  slow.resume();
  await slow.until(() => slow.records.length === texts.length || slow.closed !== undefined);
  expect(texts.every((text, offset) => slow.records[offset]?.value === text)).toBe(true);
});

test('a deleted topic’s files are removed although a stalled subscriber holds one, and the node shuts down cleanly', async () => {
  const { node, data, producer } = await filledNode();
  await readAll(node);
  const slow = await subscribed(node);
  slow.stall();
  await new Promise((resolve) => setTimeout(resolve, 300));
  const before = segmentsIn(data);
  await producer.request(adminMessage('deleteTopic', { topic }));
  // Fill the journal of every shard, to reach the one that held the topic. Consecutive partitions are on consecutive shards.
  const partitions = readdirSync(join(data, 'journal')).length;
  await producer.request({ createTopic: { name: 'other', partitions } });
  for (let number = 0; number < 150 * partitions; number++) {
    await producer.produce('other', batchOf([textOf(number)], Date.now()), number % partitions);
  }
  await expect.poll(() => before.some((path) => existsSync(path)), { timeout: 20_000 }).toBe(false);
  slow.resume();
  await slow.until(() => slow.events().includes('deleted') || slow.closed !== undefined);
  const known = slow.records.map(({ offset }) => offset);
  expect(known).toEqual(Array.from({ length: known.length }, (_, number) => number));
  expect(slow.records.every(({ value, offset }) => value === textOf(offset))).toBe(true);
  for (const client of clients) client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});
