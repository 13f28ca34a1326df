// Batches with a valid CRC and false contents, and the tests that send them to a node over both protocols.

import { errorRow } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { newDirectory } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { batchAround, type CodecName, codecIds, encodedRecord, sealed } from '../../support/hostile-batches.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf } from '../../support/metrics.js';
import { type RunningNode, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';

/** The test topic's partitions. Consecutive partitions are on consecutive shards, so every shard has one. */
export const partitions = [0, 1, 2];
const codecs = Object.keys(codecIds) as CodecName[];
export const skipping = (codec?: CodecName) => batchAround(encodedRecord({ offsetDelta: 5 }), codec);
const twoRecords = Buffer.concat([encodedRecord(), encodedRecord({ offsetDelta: 1 })]);

function falseBatches(codec: CodecName): readonly (readonly [phrase: string, batch: Buffer])[] {
  const always = [
    ['does not have incremental offsets', skipping(codec)],
    ['Found invalid record structure', batchAround(Buffer.alloc(40, 0xff), codec)],
    ['records still remaining', batchAround(twoRecords, codec, 1)],
    ['premature EOF', batchAround(encodedRecord({ valueSize: 20 }), codec, 2)],
  ] as const;
  if (codec === 'none') return always;
  return [
    ...always,
    ['premature EOF', batchAround(twoRecords, codec, 2 ** 31 - 1)],
    ['Failed to decompress', sealed(batchAround(twoRecords, codec, 2).fill(0xff, layout.headerSize))],
  ];
}

/** Produces one batch, and returns its offset or the message of its rejection as invalid. */
type Send = (topic: string, partition: number, batch: Uint8Array) => Promise<number | string>;

export async function overKafka(node: RunningNode): Promise<Send> {
  const client = await KafkaSocket.open(node.kafka);
  return async (name, index, records) => {
    const topicData = [{ name, partitionData: [{ index, records }] }];
    const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
    const [result] = responses.flatMap(({ partitionResponses }) => partitionResponses);
    if (result?.errorCode === 0) return Number(result.baseOffset);
    expect(result).toMatchObject({ errorCode: kafkaErrors.INVALID_RECORD.code });
    return result?.errorMessage ?? '';
  };
}

async function overWebSocket(node: RunningNode): Promise<Send> {
  const client = await Client.open(Number(new URL(node.url).port));
  return async (topic, partition, batch) => {
    const result = await client.produce(topic, batch, partition);
    if (!result?.error) return result?.baseOffset ?? -1;
    expect(result.error.code).toBe(errorRow('invalid-batch').code);
    return result.error.text;
  };
}

export async function rest(node: RunningNode, method: string, path: string, body: object): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${node.url}/api/v1/topics${path}`, { method, headers, body: JSON.stringify(body) });
  expect(response.ok, await response.text()).toBe(true);
}

export const createTopic = (node: RunningNode, name: string, configs = {}) =>
  rest(node, 'POST', '', { name, partitions: partitions.length, configs });

async function fastPathCount(node: RunningNode): Promise<number> {
  const series = [...(await metricsOf(node.url))].filter(([name]) => /_fast_path_requests_total/.test(name));
  return series.reduce((sum, [, value]) => sum + value, 0);
}

/** Defines the tests for a node whose routine requests take this path. */
export function testFalseBatches(path: RequestPath): void {
  let node: RunningNode;
  beforeAll(async () => {
    // This much memory gives rings of 8 MiB.
    node = await startNode(await newDirectory(), ['--shards', '3', '--memory', '512MiB'], onPath(path));
  });
  afterAll(() => node.kill('SIGKILL'));

  describe.each([
    ['Kafka', overKafka],
    ['WebSocket', overWebSocket],
  ] as const)('over %s', (protocol, connect) => {
    test('false batches of every codec are rejected and take no offset', async () => {
      await createTopic(node, protocol);
      const send = await connect(node);
      const before = await fastPathCount(node);
      for (const partition of partitions) {
        for (const [index, codec] of codecs.entries()) {
          for (const [phrase, batch] of falseBatches(codec)) {
            expect(await send(protocol, partition, batch), codec).toEqual(expect.stringContaining(phrase));
          }
          expect(await send(protocol, partition, batchAround(twoRecords, codec, 2))).toBe(2 * index);
        }
      }
      // Other threads publish their counters with a delay.
      await expect.poll(async () => (await fastPathCount(node)) > before, { timeout: 15_000 }).toBe(path === 'fast');
    });

    test('a false batch too large for a ring is rejected', async () => {
      const topic = `${protocol}-large`;
      await createTopic(node, topic, { 'max.message.bytes': String(16 << 20) });
      const send = await connect(node);
      const large = (offsetDelta: number) => batchAround(encodedRecord({ offsetDelta, valueSize: 9 << 20 }));
      const batch = large(5);
      for (const partition of partitions) expect(await send(topic, partition, batch)).toMatch('incremental offsets');
      expect(await send(topic, 0, large(0))).toBe(0);
    });
  });

  test('a topic that recompresses batches rejects false ones too', async () => {
    await createTopic(node, 'packed', { 'compression.type': 'zstd' });
    const send = await overKafka(node);
    for (const codec of codecs) expect(await send('packed', 0, skipping(codec))).toMatch('incremental offsets');
  });
}
