import { once } from 'node:events';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { ConnectionUsage } from '../../../ts/model/ports.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf, valuesBy } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

// Tests the metrics and logs that an on-call operator relies on (docs/operating/monitoring.md).

removeDirectoriesAfterwards();

let node: RunningNode;
let client: Client;
let kafka: KafkaSocket;

beforeAll(async () => {
  node = await startNode(await newDirectory());
  client = await Client.open(Number(new URL(node.url).port));
  kafka = await KafkaSocket.open(node.kafka);
  for (const name of ['orders', 'quiet']) await client.request({ createTopic: { name, partitions: 2 } });
});
afterAll(killAll);

const metrics = () => metricsOf(node.url);

/** Most metrics are refreshed only every few seconds. */
const soon = { timeout: 20_000, interval: 200 } as const;

async function produceByKafka(index: number, records: Uint8Array): Promise<number | undefined> {
  const topicData = [{ name: 'orders', partitionData: [{ index, records }] }];
  const { responses } = await kafka.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  return responses[0]?.partitionResponses[0]?.errorCode;
}

function corruptBatch(): Uint8Array {
  const batch = batchOf(['damaged']);
  batch[batch.length - 1] = 1 ^ (batch[batch.length - 1] ?? 0);
  return batch;
}

test('rejected batches are counted by reason for both protocols, and excluded from produce latency', async () => {
  const missingPartition = 7;
  await client.produce('orders', corruptBatch());
  await client.produce('orders', batchOf(['nowhere']), missingPartition);
  expect(await produceByKafka(0, corruptBatch())).not.toBe(0);
  expect(await produceByKafka(missingPartition, batchOf(['nowhere']))).not.toBe(0);
  const rejected = async () => valuesBy('error', 'millrace_gateway_batches_rejected_total', await metrics());
  await expect.poll(rejected, soon).toEqual({ 'corrupt-batch': 2, 'unknown-partition': 2 });
  const timed = async () => valuesBy('gateway', 'millrace_gateway_produce_duration_seconds_count', await metrics());
  expect(await timed()).toEqual({});
  expect(await produceByKafka(0, batchOf(['stored']))).toBe(0);
  await expect.poll(async () => Object.values(await timed()), soon).toEqual([1]);
});

test('reports load per topic, journal write latency, and journal and disk usage', async () => {
  const batch = batchOf(['x'.repeat(10_000)]);
  const appended = async () => valuesBy('topic', 'millrace_topic_appended_bytes_total', await metrics());
  const { orders: before = 0 } = await appended();
  for (const partition of [0, 1, 0]) await client.produce('orders', batch, partition);
  await expect.poll(async () => (await appended())['orders'], soon).toBeGreaterThanOrEqual(before + 3 * batch.length);
  const snapshot = await metrics();
  expect(await appended()).not.toHaveProperty('quiet');
  const sumOf = (name: string) => Object.values(valuesBy('shard', name, snapshot)).reduce((sum, value) => sum + value, 0);
  expect(sumOf('millrace_shard_journal_write_duration_seconds_count')).toBeGreaterThan(0);
  expect(sumOf('millrace_shard_journal_write_duration_seconds_count')).toBeLessThanOrEqual(
    sumOf('millrace_shard_journal_writes_total'),
  );
  expect(sumOf('millrace_shard_journal_write_duration_seconds_sum')).toBeGreaterThan(0);
  expect(sumOf('millrace_shard_journal_used_ratio')).toBeLessThan(0.5);
  const [headroom = 0, free = 0] = ['headroom', 'free'].map((name) => totalOf(`millrace_disk_${name}_bytes`, snapshot));
  expect(headroom).toBeLessThan(free);
});

test('rejected connections are counted by reason and logged with their address', async () => {
  const { port } = new URL(node.url);
  expect((await fetch(`${node.url}/readyz`, { headers: { origin: 'https://elsewhere.example' } })).status).toBe(403);
  const wrongHost = await RawWebSocket.open(Number(port), { host: 'elsewhere.example' });
  expect(wrongHost.response).toContain('403 Forbidden');
  const wrongProtocol = await RawWebSocket.open(Number(port), { 'sec-websocket-protocol': 'chat' });
  expect(wrongProtocol.response).toContain('400 Bad Request');
  const rejected = async () => valuesBy('reason', 'millrace_gateway_websocket_connections_rejected_total', await metrics());
  await expect.poll(rejected, soon).toEqual({ host: 1, origin: 1, protocol: 1 });
  const addresses = () => node.log.filter((line) => line.includes('rejected')).map((line) => JSON.parse(line).address);
  await expect.poll(addresses, soon).toEqual(Array(3).fill(expect.stringMatching(/^127/)));
});

test('Kafka connections that are rejected or closed are counted by reason', async () => {
  const strict = await startNode(await newDirectory(), ['--shards', '1', '--connections-per-address-max', '1']);
  const unknownApi = Uint8Array.from([0x7f, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
  const first = await KafkaSocket.open(strict.kafka);
  const second = await KafkaSocket.open(strict.kafka);
  await once(second.socket, 'close');
  await expect(first.roundTrip(unknownApi)).rejects.toThrow();
  const counted = async () => {
    const values = await metricsOf(strict.url);
    const by = (what: string) => valuesBy('reason', `millrace_gateway_kafka_connections_${what}_total`, values);
    return { rejected: by('rejected'), closed: by('closed') };
  };
  await expect.poll(counted, soon).toEqual({ rejected: { 'too-many-per-address': 1 }, closed: { protocol: 1 } });
});

test('the node description counts the connections of both protocols on all threads', async () => {
  const own = await startNode(await newDirectory());
  const sockets = await Promise.all(Array.from({ length: 12 }, () => KafkaSocket.open(own.kafka)));
  const clients = await Promise.all(Array.from({ length: 12 }, () => Client.open(Number(new URL(own.url).port))));
  const description = async () => (await fetch(`${own.url}/api/v1/node`)).json();
  await expect.poll(description, soon).toMatchObject({ connections: 24 });
  for (const each of [...sockets, ...clients]) each.close();
});

test('lists the heaviest connections with their clients', async () => {
  let isOver = false;
  const load = async () => {
    while (!isOver) await client.produce('orders', batchOf(['x'.repeat(100_000)]));
  };
  const listConnections = async () => {
    const response = await fetch(`${node.url}/api/v1/connections`);
    return ((await response.json()) as { readonly connections: readonly ConnectionUsage[] }).connections;
  };
  const [, connections] = await Promise.all([load(), listConnections().finally(() => (isOver = true))]);
  const [heaviest] = connections;
  expect(heaviest).toMatchObject({ protocol: 'websocket', principal: 'User:ANONYMOUS', client: 'test', blockedMs: 0 });
  expect(heaviest?.received).toBeGreaterThan(100_000);
  expect(connections).toContainEqual(
    expect.objectContaining({ protocol: 'kafka', principal: 'User:ANONYMOUS', address: expect.stringMatching(/^127/) }),
  );
});
