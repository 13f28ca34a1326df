import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ConflictError, connect, defineTopic } from '@millrace/client';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { decodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { KafkaSocket } from '../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../support/node-process.mjs';
import { batchesIn, createTopic, headerOf, kcat, kcatRead, newNode, pushedRecords, webSocketBatches } from './kafka-clients.js';
import { openNodeClient } from './node-clients.js';
import { Wiretap } from './wiretap.js';

// Both protocols share one log: what is produced over one is consumed unchanged over the other.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killDrivers);

const millrace = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));
type Codec = (typeof codecs)[number];

const run = promisify(execFile);

const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;

// Header names may repeat. Keys and values may be null or empty, which are distinct.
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
      ['', ''],
    ],
  },
  { timestamp: 1001, key: 'ключ', value: 'x'.repeat(5_000), headers: [['größe', '五千']] },
] as const;

describe('records', () => {
  let node: RunningNode;

  beforeAll(async () => {
    node = await newNode();
  });

  test.each(codecs)('%s: records produced by the SDK are read unchanged by kcat', async (compression) => {
    const topic = `sdk-${compression}`;
    const client = await connect(node.gateway);
    await client.admin.createTopic(topic, { partitions: 1 });
    const producer = client.producer({ compression });
    await Promise.all(records.map((record) => producer.send({ topic, ...record })));
    await client.close();
    const expected = records.map(({ timestamp, key, value, headers }, offset) => ({
      offset,
      ts: timestamp,
      key,
      payload: value,
      ...(headers.length > 0 && { headers: headers.flat() }),
    }));
    expect(await kcatRead(node.kafka, topic)).toMatchObject(expected);
  });

  test("a state topic rejects kcat's default partitioner, accepts murmur2_random, and counts its writes as changes", async () => {
    const client = await connect(node.gateway);
    const stock = defineTopic<number>('stock', { kind: 'state', partitions: 6 });
    await client.admin.ensureTopic(stock);
    const keys = [...'abcdefghijkl'];
    const write = (value: number, ...options: string[]) =>
      kcat(node.kafka, ['-P', '-t', 'stock', '-K', ':', ...options], keys.map((key) => `${key}:${value}\n`).join(''));
    await expect(write(1)).rejects.toThrow(/validate record/);
    await vi.waitFor(() => expect(node.log.join()).toContain('partitioner=murmur2_random'));
    const { offset } = await client.producer().send({ topic: stock, key: 'a', value: 2 });
    await write(3, '-X', 'partitioner=murmur2_random', '-z', 'snappy');
    await expect(client.producer().send({ topic: stock, key: 'a', value: 4, ifOffset: offset })).rejects.toThrow(ConflictError);
    for (const key of keys) expect((await client.get(stock, key))?.value).toBe(3);
    await client.close();
  });

  // client-suite.ts already reads every client's records with the SDK, in all its codecs. This test adds repeated header names.
  test('records produced by kafkajs are read unchanged by the SDK', async () => {
    const kafkajs = await openNodeClient('kafkajs', node.kafka);
    for (const codec of codecs) {
      const topic = `kafkajs-${codec}`;
      await createTopic(node.gateway, topic);
      await kafkajs.call('produce', { topic, partition: 0, codec, records });
      const read = await pushedRecords(node.gateway, topic, records.length);
      expect(read).toEqual(records.map((record, offset) => ({ offset, ...record })));
    }
  });
});

describe('bytes', () => {
  let wiretap: Wiretap;
  let node: RunningNode;
  let data: string;

  beforeAll(async () => {
    wiretap = await Wiretap.open();
    data = join(await newDirectory(), 'data');
    node = await startNode(data, ['--kafka-advertised', wiretap.address]);
    wiretap.target = node.kafka;
  });

  afterAll(() => wiretap.close());

  test('a batch is identical from byte 21 on when produced, fetched over either protocol and stored on disk', async () => {
    const seen: { topic: string; sums: readonly string[] }[] = [];
    for (const [protocol, sent] of Object.entries({ kafka: sentByKcat, websocket: sentBySdk })) {
      for (const codec of codecs) {
        const topic = `${protocol}-${codec}`;
        await createTopic(node.gateway, topic);
        const batches = await sent(topic, codec);
        expect(batches.map((batch) => headerOf(batch).compression)).toContain(codec);
        const sums = hashesOf(batches);
        expect(sums.length).toBeGreaterThanOrEqual(2);
        expect(hashesOf(await webSocketBatches(node.gateway, topic))).toEqual(sums);
        expect(hashesOf(await readByKcat(topic))).toEqual(sums);
        for (const version of [4, 11, 12, 13, 18]) expect(hashesOf(await kafkaBatches(topic, version))).toEqual(sums);
        seen.push({ topic, sums });
      }
    }
    await node.kill('SIGTERM');
    const segments = await segmentBatches();
    for (const { topic, sums } of seen) expect(hashesOf(segments.get(topic) ?? [])).toEqual(sums);
  });

  async function sentByKcat(topic: string, codec: Codec): Promise<readonly Uint8Array[]> {
    wiretap.requests.length = 0;
    for (const count of [1, 1000]) await kcat(wiretap.address, ['-P', '-t', topic, '-z', codec], 'a line\n'.repeat(count));
    return wiretap.batches;
  }

  async function sentBySdk(topic: string, compression: Codec): Promise<readonly Uint8Array[]> {
    const sends = vi.spyOn(WebSocket.prototype, 'send');
    const client = await connect(node.gateway);
    const producer = client.producer({ compression });
    for (const count of [1, 1000]) {
      await Promise.all(Array.from({ length: count }, () => producer.send({ topic, value: 'a line' })));
    }
    await client.close();
    const messages = sends.mock.calls.map(([bytes]) => decodeClientMessage(bytes as Uint8Array));
    sends.mockRestore();
    return messages.flatMap((message) =>
      message.ok && message.value.body === 'produce' ? message.value.produce.entries.map(({ batch }) => batch) : [],
    );
  }

  async function readByKcat(topic: string): Promise<readonly Uint8Array[]> {
    wiretap.responses.length = 0;
    await kcatRead(wiretap.address, topic);
    return wiretap.fetchedBatches;
  }

  async function kafkaBatches(topic: string, version: number): Promise<readonly Uint8Array[]> {
    const socket = await KafkaSocket.open(node.kafka);
    const { topics } = await socket.request(metadata, 12, { topics: [{ name: topic }] });
    const [{ topicId } = absent()] = topics;
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }];
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 1 << 20, topics: [{ topic, topicId, partitions }] };
    const response = await socket.request(fetch, version, request);
    socket.close();
    const [partition] = response.responses[0]?.partitions ?? [];
    expect(partition).toMatchObject({ errorCode: 0 });
    return batchesIn(partition?.records ?? new Uint8Array(0));
  }

  /** Reads the batches from the segment files of a stopped node. */
  async function segmentBatches(): Promise<ReadonlyMap<string, readonly Uint8Array[]>> {
    const { stdout } = await run(process.execPath, [millrace, 'log', 'dump', data, '--json']);
    const batches = new Map<string, Uint8Array[]>();
    for (const line of stdout.trim().split('\n')) {
      const { topic, file, position } = JSON.parse(line) as { topic: string; file: string; position: number };
      const bytes = new Uint8Array(await readFile(join(data, file))).subarray(position);
      const [batch = bytes] = batchesIn(bytes.subarray(0, headerOf(bytes).size));
      batches.set(topic, [...(batches.get(topic) ?? []), batch]);
    }
    return batches;
  }
});

function absent(): never {
  throw new Error('no such topic');
}

/** The bytes before this hold the fields that a broker sets (offset and leader epoch) and the CRC, which covers the rest. */
const unstampedFrom = 21;

function hashesOf(batches: readonly Uint8Array[]): readonly string[] {
  return batches.map((batch) => createHash('sha256').update(batch.subarray(unstampedFrom)).digest('hex'));
}
