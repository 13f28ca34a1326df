import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import type { Offset } from '@millrace/protocol/offset';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness } from '../../support/kafka/harness.js';
import { batchOf } from '../../support/store.js';

// Tests requests with many repeated items. They must complete without crowding out other requests.

removeDirectoriesAfterwards();

let harness: KafkaHarness;
beforeAll(async () => {
  harness = await KafkaHarness.open(join(await newDirectory(), 'data'));
  const newTopic = { name: 'one', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  await harness.request(createTopics, 7, { topics: [newTopic] });
});
afterAll(() => harness.close());

test('stores the first batch for a partition and rejects duplicates in the same request', async () => {
  const partitionData = (index: number, text: string) => ({ index, records: batchOf([text]) });
  const topicData = [
    { name: 'one', partitionData: [partitionData(0, 'first'), partitionData(0, 'second')] },
    { name: 'one', partitionData: [partitionData(0, 'third')] },
  ];
  const { responses } = await harness.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  const rejected = { errorCode: kafkaErrors.INVALID_REQUEST.code, baseOffset: -1 };
  expect(responses.map(({ partitionResponses }) => partitionResponses)).toMatchObject([
    [{ errorCode: 0, baseOffset: 0 }, rejected],
    [rejected],
  ]);
});

test('completes 20,000 offset lookups for one partition without blocking another request', async () => {
  const latest = { partitionIndex: 0, timestamp: -1 };
  const lookUp = (count: number) =>
    harness.request(listOffsets, 5, { replicaId: -1, topics: [{ name: 'one', partitions: new Array(count).fill(latest) }] });
  const [many, one] = await Promise.all([lookUp(20_000), lookUp(1)]);
  const codes = new Set(many.topics[0]?.partitions.map(({ errorCode }) => errorCode));
  expect([many.topics[0]?.partitions.length, codes]).toEqual([20_000, new Set([0])]);
  expect(one.topics[0]?.partitions).toMatchObject([{ errorCode: 0, offset: 1 }]);
});

test('completes hundreds of concurrent fetches of many small batches, each returning all of them', async () => {
  const newTopic = { name: 'small', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  await harness.request(createTopics, 7, { topics: [newTopic] });
  const stored = Array.from({ length: 256 }, (_, index) => {
    const topicData = [{ name: 'small', partitionData: [{ index: 0, records: batchOf([`${index}`]) }] }];
    return harness.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  });
  await Promise.all(stored);
  const routed = harness.operations.routing.find('small', 0);
  if (!routed.ok) throw new Error('no such partition');
  const entry = { routed: routed.value, offset: 0 as Offset, sizeMax: 256 * 128 };
  const counts = Array.from({ length: 300 }, () => {
    return new Promise<number>((resolve) => {
      harness.operations.fetch.start(
        { entries: [entry], sizeMax: entry.sizeMax, sizeMin: 0, waitMs: 0 },
        ({ results, release }) => {
          const [result] = results;
          resolve(result?.ok ? (result.value.batches?.next ?? -1) : -2);
          release();
        },
      );
    });
  });
  expect(new Set(await Promise.all(counts))).toEqual(new Set([256]));
});
