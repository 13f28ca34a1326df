import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, metricsOf, totalOf, valuesBy } from '../../support/metrics.js';
import { killAll, type RunningNode, startFailingNode, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath, requestPaths } from '../../support/request-path.js';

// Tests the Kafka listener of a real node over raw sockets, with behaviour that well-behaved clients never show.

removeDirectoriesAfterwards();
afterAll(killAll);

/** The node of the tests that need no settings of their own. Each of them uses its own topic. */
let node: RunningNode;

beforeAll(async () => {
  const listeners = ['--kafka', '127.0.0.1:0,127.0.0.2:0', '--kafka-advertised', 'inside.example:0,outside.example:443'];
  node = await startNode(await newDirectory(), listeners);
});

/** Starts a node that lives only as long as the current test. */
async function startOwnNode(options: readonly string[], path: RequestPath = 'fast'): Promise<RunningNode> {
  const own = await startNode(await newDirectory(), options, onPath(path));
  onTestFinished(async () => void (await own.kill('SIGKILL')));
  return own;
}

/** A batch with one record of `size` bytes, whose contents depend on `number`. */
function batchOf(number: number, size: number): Uint8Array {
  const value = new Uint8Array(size).fill(number % 251);
  const plan = new BatchPlan([{ timestamp: 1_700_000_000_000 + number, key: null, value }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

/** Produces a batch. If that fails, auto-creates the topic with a Metadata request, as clients do, and retries. */
async function append(client: KafkaSocket, topic: string, records: Uint8Array): Promise<void> {
  const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
  const store = async () => {
    const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
    return responses[0]?.partitionResponses[0]?.errorCode;
  };
  if ((await store()) === 0) return;
  await client.request(metadata, 9, { topics: [{ name: topic }], allowAutoTopicCreation: true });
  expect(await store()).toBe(0);
}

function fetching(topic: string, fetchOffset: number, maxBytes: number, maxWaitMs = 0) {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: maxBytes }];
  return { maxWaitMs, minBytes: 1, maxBytes, topics: [{ topic, partitions }], forgottenTopicsData: [], rackId: '' };
}

/** Checks each batch's offset, and that its bytes from position 21 on are unchanged. Returns the next offset. */
function checkBatches(records: Uint8Array, from: number, size: number): number {
  let next = from;
  for (let at = 0; at < records.length; next++) {
    const sent = batchOf(next, size);
    const view = new DataView(records.buffer, records.byteOffset + at);
    expect(view.getBigInt64(0)).toBe(BigInt(next));
    expect(Buffer.compare(records.subarray(at + layout.attributes, at + sent.length), sent.subarray(layout.attributes))).toBe(0);
    at += sent.length;
  }
  return next;
}

test('responses keep request order when the first request is a long poll', async () => {
  const node = await startOwnNode(['--shards', '2'], 'slow');
  const [client, other] = [await KafkaSocket.open(node.kafka), await KafkaSocket.open(node.kafka)];
  await append(other, 'late', batchOf(0, 100));
  const order: string[] = [];
  const waiting = client.request(fetch, 11, fetching('late', 1, 1 << 20, 60_000)).then(({ responses }) => {
    order.push('fetch');
    return checkBatches(responses[0]?.partitions[0]?.records ?? new Uint8Array(0), 1, 100);
  });
  const known = client.request(metadata, 5, { topics: null }).then(() => order.push('metadata'));
  await append(other, 'late', batchOf(1, 100));
  expect(await waiting).toBe(2);
  await known;
  expect(order).toEqual(['fetch', 'metadata']);
});

test('a fast-path long poll returns early when another request is queued after it', async () => {
  // The fast path serves only fetches whose partitions are on the connection's own thread.
  const node = await startOwnNode(['--shards', '1']);
  const client = await KafkaSocket.open(node.kafka);
  await append(client, 'late', batchOf(0, 100));
  const order: string[] = [];
  const waiting = client.request(fetch, 11, fetching('late', 1, 1 << 20, 60_000)).then(({ responses }) => {
    order.push('fetch');
    return responses[0]?.partitions[0]?.records?.length;
  });
  await client.request(metadata, 5, { topics: null });
  order.push('metadata');
  expect(await waiting).toBe(0);
  expect(order).toEqual(['fetch', 'metadata']);
});

test.each(requestPaths)('on the %s path, a slow reader gets intact evicted batches and blocks no others', async (path) => {
  // One shard, because each thread has its own fetch memory and both readers must share it.
  const node = await startOwnNode(['--memory', '64MiB', '--shards', '1'], path);
  const [slow, quick] = [await KafkaSocket.open(node.kafka), await KafkaSocket.open(node.kafka)];
  const size = 200_000;
  let appended = 0;
  const grow = async (until: number) => {
    for (; appended < until; appended++) await append(quick, 'large', batchOf(appended, size));
  };
  await grow(20);
  slow.socket.pause();
  // Each response holds five batches, because one response gets a quarter of the fetch memory here. Together they exceed the
  // socket buffers: the partly sent response waits, and the others are read when the socket has space.
  const pending = Array.from({ length: 12 }, () => slow.request(fetch, 11, fetching('large', 0, 8 << 20)));
  const ends = Promise.all(
    pending.map(async (response) =>
      checkBatches((await response).responses[0]?.partitions[0]?.records ?? batchOf(0, 0), 0, size),
    ),
  );
  // This much data wraps around the rings of a node of this size.
  await grow(120);
  const { responses } = await quick.request(fetch, 11, fetching('large', 119, 1 << 20));
  expect(checkBatches(responses[0]?.partitions[0]?.records ?? new Uint8Array(0), 119, size)).toBe(120);
  slow.socket.resume();
  for (const end of await ends) expect(end).toBe(5);
});

test('on the slow path, stalled readers that hold all fetch memory are disconnected so that others can fetch', async () => {
  const node = await startOwnNode(['--memory', '64MiB', '--shards', '1'], 'slow');
  const quick = await KafkaSocket.open(node.kafka);
  const size = 200_000;
  for (let number = 0; number < 5; number++) await append(quick, 'large', batchOf(number, size));
  const request = fetching('large', 0, 8 << 20);
  // Each holds one response, of at most a quarter of the fetch memory.
  for (const slow of await Promise.all(Array.from({ length: 25 }, () => KafkaSocket.open(node.kafka)))) {
    slow.socket.pause();
    for (let count = 0; count < 30; count++) slow.request(fetch, 11, request).catch(() => undefined);
  }
  const closed = async () => valuesBy('reason', 'millrace_gateway_kafka_connections_closed_total', await metricsOf(node.url));
  await expect.poll(async () => (await closed())['stalled'], { timeout: 20_000 }).toBeGreaterThan(0);
  const { responses } = await quick.request(fetch, 11, request);
  expect(checkBatches(responses[0]?.partitions[0]?.records ?? new Uint8Array(0), 0, size)).toBeGreaterThan(0);
});

test('a topic name too long for the response closes only its own connection, even if the response is asynchronous', async () => {
  const [hostile, other] = [await KafkaSocket.open(node.kafka), await KafkaSocket.open(node.kafka)];
  await append(other, 'there', batchOf(0, 10));
  const [name, partition] = ['x'.repeat(32_767), { partitionIndex: 0, timestamp: -1 }];
  const topics = [
    { name: 'there', partitions: [partition] },
    { name, partitions: [partition] },
  ];
  const { bytes } = encodeRequest(
    listOffsets,
    1,
    { correlationId: 1, clientId: 'test' },
    { replicaId: -1, isolationLevel: 0, topics },
  );
  // The name is invalid UTF-8, so each byte becomes a three-byte replacement character in the response.
  const closed = once(hostile.socket, 'close');
  const known = node.log.length;
  hostile.socket.write(bytes.map((byte) => (byte === 0x78 ? 0xff : byte)));
  await closed;
  // The log line is written asynchronously by the cluster thread.
  await expect.poll(() => node.log.slice(known).join('\n'), { timeout: 10_000 }).toContain('Kafka connection closed');
  const { topics: described } = await other.request(metadata, 5, { topics: [{ name: 'there' }] });
  expect(described[0]).toMatchObject({ errorCode: 0, name: 'there' });
});

test('acks=0 batches are stored in order, and a rejected one closes the connection', async () => {
  const [silent, other] = [await KafkaSocket.open(node.kafka), await KafkaSocket.open(node.kafka)];
  await append(other, 'silent', batchOf(0, 10));
  const send = (records: Uint8Array) => {
    const topicData = [{ name: 'silent', partitionData: [{ index: 0, records }] }];
    silent.socket.write(
      encodeRequest(produce, 9, { correlationId: 0, clientId: 'silent' }, { acks: 0, timeoutMs: 1000, topicData }).bytes,
    );
  };
  send(batchOf(1, 10));
  send(batchOf(2, 10));
  const { topics } = await silent.request(metadata, 5, { topics: [{ name: 'silent' }] });
  expect(topics[0]).toMatchObject({ errorCode: 0 });
  const closed = once(silent.socket, 'close');
  send(batchOf(3, 10).fill(0, 30));
  send(batchOf(4, 10).fill(0, 30));
  await closed;
  await expect.poll(() => node.log.join('\n'), { timeout: 10_000 }).toContain('producer silent uses acks=0');
  const storedCount = async () => {
    const { responses } = await other.request(fetch, 11, fetching('silent', 0, 1 << 20));
    return checkBatches(responses[0]?.partitions[0]?.records ?? new Uint8Array(0), 0, 10);
  };
  // Nothing above waits for the partition's shard to make the batches durable, and only then can they be fetched.
  await expect.poll(storedCount, { timeout: 10_000 }).toBe(3);
});

test('on shutdown, a node responds to waiting fetches and exits', async () => {
  const node = await startOwnNode(['--shards', '2']);
  const client = await KafkaSocket.open(node.kafka);
  await append(client, 'quiet', batchOf(0, 10));
  const waiting = client.request(fetch, 12, fetching('quiet', 1, 1 << 20, 300_000));
  const closed = once(client.socket, 'close');
  const waitingCount = async () => totalOf('millrace_gateway_delayed_fetches', await currentMetricsOf(node.url));
  await expect.poll(waitingCount, { timeout: 10_000 }).toBe(1);
  expect(await node.kill('SIGTERM')).toBe(0);
  expect((await waiting).responses[0]?.partitions[0]).toMatchObject({ errorCode: 0, highWatermark: 1 });
  await closed;
});

test('a node whose Kafka port is in use exits and names the address', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  const { code, log } = await startFailingNode(await newDirectory(), ['--kafka', `127.0.0.1:${port}`]);
  server.close();
  expect(code).toBe(1);
  expect(log).toContain(`127.0.0.1:${port} is already in use`);
});

test('each listener advertises its own address, and all serve the same records', async () => {
  expect(node.listeners).toHaveLength(2);
  const [inside, outside] = await Promise.all(node.listeners.map((address) => KafkaSocket.open(address)));
  if (inside === undefined || outside === undefined) throw new Error('expected two listeners');
  const advertisedTo = async (client: KafkaSocket) =>
    (await client.request(metadata, 5, { topics: [] })).brokers.map(({ host, port }) => [host, port]);
  expect(await advertisedTo(inside)).toEqual([['inside.example', Number(node.kafka.split(':')[1])]]);
  expect(await advertisedTo(outside)).toEqual([['outside.example', 443]]);
  await append(inside, 'seen', batchOf(0, 10));
  const { responses } = await outside.request(fetch, 11, fetching('seen', 0, 1000));
  expect(checkBatches(responses[0]?.partitions[0]?.records ?? new Uint8Array(0), 0, 10)).toBe(1);
});

test('an idle client is disconnected and an active one is not; an oversize request closes only its own connection', async () => {
  const limits = ['--shards', '2', '--connections-max-idle-ms', '1000', '--socket-request-max-bytes', '64KiB'];
  const node = await startOwnNode(limits);
  const [silent, active] = [await KafkaSocket.open(node.kafka), await KafkaSocket.open(node.kafka)];
  const closed = once(silent.socket, 'close');
  for (let count = 0; count < 50 && !silent.isClosed; count++) {
    await active.request(metadata, 5, { topics: [] });
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await closed;
  expect(active.isClosed).toBe(false);
  // Closing a connection that never sent anything is not logged.
  expect(node.log.join('\n')).not.toContain('idle timeout');
  const cut = await KafkaSocket.open(node.kafka);
  cut.socket.write(Buffer.from([0, 0, 1, 0, 0, 18]));
  await expect
    .poll(() => node.log.join('\n'), { timeout: 10_000 })
    .toMatch('idle timeout in the middle of a request (6 of 260 bytes received)');
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: batchOf(0, 70_000) }] }];
  const large = await KafkaSocket.open(node.kafka);
  await expect(large.request(produce, 9, { acks: -1, timeoutMs: 1000, topicData })).rejects.toThrow('closed');
  await expect.poll(() => node.log.join('\n')).toMatch('request exceeds the maximum request size');
  await (await KafkaSocket.open(node.kafka)).request(metadata, 5, { topics: [] });
});

test('the total and per-address connection limits are enforced, and a disconnect frees a slot', async () => {
  const limits = ['--shards', '2', '--connections-max', '3', '--connections-per-address-max', '2'];
  const node = await startOwnNode(limits);
  const port = Number(node.kafka.split(':')[1]);
  const from = async (localAddress: string) => {
    const socket = connect({ host: '127.0.0.1', port, localAddress }).on('error', () => undefined);
    await once(socket, 'connect');
    return socket;
  };
  const hello = encodeRequest(metadata, 5, { correlationId: 0, clientId: 'one more' }, { topics: [] }).bytes;
  /** Waits for a response or a close, because one thread may accept connections faster than the other. */
  const isRejected = async (socket: Socket) => {
    socket.write(hello);
    return new Promise<boolean>((resolve) => {
      socket.once('data', () => resolve(false));
      socket.once('close', () => resolve(true));
    });
  };
  const first = await from('127.0.0.1');
  expect(await isRejected(first)).toBe(false);
  expect(await isRejected(await from('127.0.0.1'))).toBe(false);
  expect(await isRejected(await from('127.0.0.1'))).toBe(true);
  expect(await isRejected(await from('127.0.0.2'))).toBe(false);
  expect(await isRejected(await from('127.0.0.3'))).toBe(true);
  first.destroy();
  await expect.poll(async () => isRejected(await from('127.0.0.3'))).toBe(false);
  await expect.poll(() => node.log.join('\n')).toMatch(/127\.0\.0\.1/);
});
