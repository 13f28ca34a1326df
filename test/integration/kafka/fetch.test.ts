import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { createTopics, deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness, versionsOf } from '../../support/kafka/harness.js';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();

let data = '';
let harness: KafkaHarness;
beforeAll(async () => {
  data = join(await newDirectory(), 'data');
  harness = await KafkaHarness.open(data);
});
afterAll(() => harness.close());

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

async function create(name: string, configs: Readonly<Record<string, string>> = {}, numPartitions = 2): Promise<void> {
  const pairs = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  const newTopic = { name, numPartitions, replicationFactor: 1, assignments: [], configs: pairs };
  const { topics } = await harness.request(createTopics, 7, { topics: [newTopic] });
  expect(topics).toMatchObject([{ errorCode: 0 }]);
}

function produceBatch(topic: string, acks: number, records: Uint8Array, index = 0) {
  return harness.request(produce, 9, {
    acks,
    timeoutMs: 10_000,
    topicData: [{ name: topic, partitionData: [{ index, records }] }],
  });
}

async function append(topic: string, index = 0): Promise<void> {
  const { responses } = await produceBatch(topic, -1, batchOf(['a']), index);
  expect(responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0 }]);
}

const appendToAll = (topic: string, count: number) =>
  Promise.all(Array.from({ length: count }, (_, index) => append(topic, index)));

const epochOf = (topic: string) => harness.operations.routing.topic(topic)?.partitions[0]?.leaderEpoch ?? -1;

interface Reader {
  readonly fetchOffset: number;
  readonly lastFetchedEpoch?: number;
  readonly currentLeaderEpoch?: number;
  readonly partition?: number;
}

/** Unless it says otherwise, the first reader reads partition 0, the second partition 1, and so on. */
async function read(topic: string, readers: readonly Reader[], version = 12, waiting = {}) {
  const topicId = version >= 13 ? harness.operations.routing.topic(topic)?.topicId : undefined;
  const name = topicId === undefined ? { topic } : { topicId };
  const partitions = readers.map((reader, partition) => ({ partition, partitionMaxBytes: 1 << 20, ...reader }));
  const request = { maxWaitMs: 0, minBytes: 1, ...waiting, topics: [{ ...name, partitions }], forgottenTopicsData: [] };
  const { responses } = await harness.request(fetch, version, request);
  return responses[0]?.partitions ?? [];
}

test('returns the diverging epoch for diverged positions, and still reads the other entries', async () => {
  await create('parted', {}, 6);
  await appendToAll('parted', 6);
  await appendToAll('parted', 6);
  const first = epochOf('parted');
  // Restart twice, so that the epoch in between has no records.
  for (let starts = 0; starts < 2; starts++) {
    harness.close();
    harness = await KafkaHarness.open(data);
  }
  await appendToAll('parted', 6);
  const now = epochOf('parted');
  expect(now).toBeGreaterThan(first + 1);
  const noDivergence = { epoch: -1, endOffset: -1 };
  for (const version of versionsOf(fetch).filter((each) => each >= 12)) {
    const readers = [
      // In this log, the third record belongs to the later epoch.
      { fetchOffset: 3, lastFetchedEpoch: first },
      { fetchOffset: 0 },
      { fetchOffset: 3, lastFetchedEpoch: first + 1 },
      { fetchOffset: 2, lastFetchedEpoch: first },
      { fetchOffset: 3, lastFetchedEpoch: now },
      { fetchOffset: 2, lastFetchedEpoch: now + 1 },
    ];
    const fetched = await read('parted', readers, version, { maxWaitMs: 60_000, minBytes: 1 << 20 });
    expect(
      fetched.map(({ errorCode, divergingEpoch, records }) => [errorCode, divergingEpoch, (records?.length ?? 0) > 0]),
    ).toEqual([
      [0, { epoch: first, endOffset: 2 }, false],
      [0, noDivergence, true],
      [0, { epoch: first, endOffset: 2 }, false],
      [0, noDivergence, true],
      [0, noDivergence, false],
      [code('OFFSET_OUT_OF_RANGE'), noDivergence, false],
    ]);
    expect(fetched[0]).toMatchObject({ highWatermark: 3, logStartOffset: 0 });
  }
});

test('OFFSET_OUT_OF_RANGE takes precedence over a diverging epoch', async () => {
  await create('gone');
  await append('gone');
  const first = epochOf('gone');
  harness.close();
  harness = await KafkaHarness.open(data);
  for (let count = 0; count < 3; count++) await append('gone');
  await harness.request(deleteRecords, 2, {
    topics: [{ name: 'gone', partitions: [{ partitionIndex: 0, offset: 3 }] }],
    timeoutMs: 1000,
  });
  expect(await read('gone', [{ fetchOffset: 2, lastFetchedEpoch: first }])).toMatchObject([
    { errorCode: code('OFFSET_OUT_OF_RANGE') },
  ]);
});

test('rejects a stale or unknown current leader epoch', async () => {
  await create('led', {}, 4);
  // A new partition has epoch 0, and no epoch is older than that.
  harness.close();
  harness = await KafkaHarness.open(data);
  const now = epochOf('led');
  const fetched = await read(
    'led',
    [-1, now, now - 1, now + 1].map((currentLeaderEpoch) => ({ fetchOffset: 0, currentLeaderEpoch })),
  );
  const codes = [0, 0, code('FENCED_LEADER_EPOCH'), code('UNKNOWN_LEADER_EPOCH')];
  expect(fetched.map(({ errorCode }) => errorCode)).toEqual(codes);
});

test('checks hundreds of entries from an older epoch for divergence', async () => {
  await create('many', {}, 700);
  await appendToAll('many', 700);
  const first = epochOf('many');
  harness.close();
  harness = await KafkaHarness.open(data);
  const readers = Array.from({ length: 700 }, (_, index) => ({ fetchOffset: index % 3, lastFetchedEpoch: first }));
  const fetched = await read('many', readers);
  expect(fetched.map(({ divergingEpoch, records }) => [divergingEpoch.endOffset, (records?.length ?? 0) > 0])).toEqual(
    readers.map(({ fetchOffset }) => [fetchOffset === 2 ? 1 : -1, fetchOffset === 0]),
  );
});

test('a partition that a request repeats is answered once, for its first entry', async () => {
  await create('repeated');
  await append('repeated');
  const fetched = await read('repeated', [{ fetchOffset: 0 }, { fetchOffset: 9, partition: 0 }]);
  expect(fetched).toMatchObject([{ partitionIndex: 0, errorCode: 0 }]);
});

test('acks=0 gets no response, and a rejection closes the connection', async () => {
  await create('silent');
  await expect(produceBatch('silent', 0, batchOf(['a']))).rejects.toThrow('no response');
  const corrupt = batchOf(['a']);
  corrupt[corrupt.length - 1] = (corrupt.at(-1) ?? 0) ^ 1;
  await expect(produceBatch('silent', 0, corrupt)).rejects.toThrow(
    'producer client-1 uses acks=0 and its batch for partition 0 was rejected (error code 2)',
  );
  await expect(produceBatch('silent', 0, batchOf(['a']), 9)).rejects.toThrow('partition 9 was rejected (error code 3)');
  const transactional = { transactionalId: 'x', acks: 0, timeoutMs: 1000, topicData: [] };
  await expect(harness.request(produce, 9, transactional)).rejects.toThrow('no response');
  expect(await read('silent', [{ fetchOffset: 0 }])).toMatchObject([{ errorCode: 0, highWatermark: 1 }]);
});

test('rejects fetching a zstd topic with versions before 10', async () => {
  await create('squeezed', { 'compression.type': 'zstd' });
  await append('squeezed');
  for (const version of versionsOf(fetch)) {
    const [fetched] = await read('squeezed', [{ fetchOffset: 0 }], version);
    expect(fetched?.errorCode, `version ${version}`).toBe(version < 10 ? code('UNSUPPORTED_COMPRESSION_TYPE') : 0);
    expect((fetched?.records?.length ?? 0) > 0).toBe(version >= 10);
  }
});
