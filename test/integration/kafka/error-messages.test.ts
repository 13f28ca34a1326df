// People and scripts search broker errors for the phrases that Apache Kafka uses, so the common errors must contain them.

import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { describeConfigs } from '@millrace/protocol/kafka/schema/configs';
import { createPartitions, createTopics, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness } from '../../support/kafka/harness.js';

removeDirectoriesAfterwards();

let harness: KafkaHarness;
beforeAll(async () => {
  harness = await KafkaHarness.open(join(await newDirectory(), 'data'));
  await create('my.orders', 2, 1, { 'max.message.bytes': '1000' });
});
afterAll(() => harness.close());

async function create(name: string, numPartitions = 1, replicationFactor = 1, settings: Record<string, string> = {}) {
  const configs = Object.entries(settings).map(([key, value]) => ({ name: key, value }));
  const topics = [{ name, numPartitions, replicationFactor, assignments: [], configs }];
  return (await harness.request(createTopics, 7, { topics })).topics[0];
}

async function grow(name: string, count: number) {
  const topics = [{ name, count, assignments: null }];
  return (await harness.request(createPartitions, 3, { topics, timeoutMs: 1000, validateOnly: false })).results[0];
}

async function remove(name: string) {
  return (await harness.request(deleteTopics, 6, { topics: [{ name, topicId: noTopicId }], timeoutMs: 1000 })).responses[0];
}

async function describe(resourceName: string) {
  const resources = [{ resourceType: 2, resourceName, configurationKeys: null }];
  return (await harness.request(describeConfigs, 4, { resources })).results[0];
}

async function send(name: string, index: number, valueSize: number, isCorrupt = false) {
  const writer = new BatchWriter();
  writer.append(1000, null, new Uint8Array(valueSize));
  const records = writer.finish();
  stampBatch(records, crc32c);
  if (isCorrupt) records.fill(1, -2, -1);
  const topicData = [{ name, partitionData: [{ index, records }] }];
  return (await harness.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData })).responses[0]?.partitionResponses[0];
}

test.each<[keyof typeof kafkaErrors, string, () => Promise<unknown>]>([
  ['TOPIC_ALREADY_EXISTS', "Topic 'my.orders' already exists", () => create('my.orders')],
  ['INVALID_TOPIC_EXCEPTION', 'Topic name is invalid', () => create('a b')],
  ['INVALID_TOPIC_EXCEPTION', 'collides with existing topic', () => create('my_orders')],
  ['INVALID_PARTITIONS', 'Number of partitions must be larger than 0', () => create('t', 0)],
  ['INVALID_PARTITIONS', 'Topic already has 2 partition(s)', () => grow('my.orders', 2)],
  ['INVALID_REPLICATION_FACTOR', 'Replication factor must be larger than 0', () => create('t', 1, 0)],
  ['INVALID_REPLICATION_FACTOR', 'only 1 broker(s) are registered', () => create('t', 1, 3)],
  ['INVALID_CONFIG', 'Unknown topic config name: nope', () => create('t', 1, 1, { nope: '1' })],
  ['INVALID_CONFIG', 'Invalid value soon for configuration retention.ms', () => create('t', 1, 1, { 'retention.ms': 'soon' })],
  ['UNKNOWN_TOPIC_OR_PARTITION', 'does not exist', () => remove('missing')],
  ['UNKNOWN_TOPIC_OR_PARTITION', 'does not exist', () => grow('missing', 2)],
  ['UNKNOWN_TOPIC_OR_PARTITION', 'does not exist', () => describe('missing')],
  ['UNKNOWN_TOPIC_OR_PARTITION', 'does not exist', () => send('my.orders', 9, 10)],
  ['MESSAGE_TOO_LARGE', 'larger than the max', () => send('my.orders', 0, 2000)],
  ['CORRUPT_MESSAGE', 'corrupt', () => send('my.orders', 0, 10, true)],
])('the message of %s contains "%s" (case %#)', async (name, phrase, request) => {
  expect(await request()).toMatchObject({ errorCode: kafkaErrors[name].code, errorMessage: expect.stringContaining(phrase) });
});
