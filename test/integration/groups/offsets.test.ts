import type { TopicId } from '@millrace/protocol/ids';
import { offsetCommit, offsetDelete, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Broker, type BrokerOptions } from '../../support/groups/broker.mjs';
import { Consumer, newest, oldest, topicIdOf, whenLoaded } from '../../support/groups/consumer.js';
import { sendRequest } from '../../support/kafka/send-request.js';

removeDirectoriesAfterwards();

const brokers = new Set<Broker>();
afterEach(async () => {
  for (const broker of brokers) await broker.close();
  brokers.clear();
});

async function started(data: string, options: BrokerOptions = {}): Promise<Broker> {
  const broker = await Broker.start(data, options);
  brokers.add(broker);
  return broker;
}

async function fresh(options: BrokerOptions = {}): Promise<Broker> {
  const broker = await started(await newDirectory(), options);
  await broker.controlPlane.commands.createTopic({ name: 'orders', partitions: 3, configs: {} }, false);
  return broker;
}

const unknownTopicId = '9'.repeat(32) as TopicId;
const fetchAll = (broker: Broker, version: number, groupId: string) =>
  whenLoaded(
    () =>
      sendRequest(
        broker,
        offsetFetch,
        version,
        version < 8 ? { groupId, topics: null } : { groups: [{ groupId, topics: null }] },
      ),
    ({ errorCode, groups }) => groups[0]?.errorCode || errorCode,
  );

test.each([
  [2, 3],
  [9, 3],
  [10, 100],
])('version %i rejects commits for unknown topics and partitions and stores the rest', async (commit, code) => {
  const broker = await fresh();
  const consumer = new Consumer(broker, 'g', { ...newest, commit });
  expect(await consumer.commit('orders', [1, 2, 3, 4])).toEqual([0, 0, 0, 3]);
  expect(await consumer.commit('nowhere', [1], 'm', unknownTopicId)).toEqual([code]);
  expect(await consumer.fetch('orders', [0, 3])).toEqual([
    [0, 1, commit < 6 ? -1 : 1, 'm', 0],
    [3, -1, -1, '', 0],
  ]);
});

test('rejects an out-of-range offset, accepts the largest valid one, and clears on a negative one', async () => {
  const consumer = new Consumer(await fresh(), 'g', newest);
  const largest = Number.MAX_SAFE_INTEGER;
  expect(await consumer.commit('orders', [largest, largest - 1, 5])).toEqual([1, 0, 0]);
  // kafkajs resets an offset this way.
  expect(await consumer.commit('orders', [largest, largest - 1, -2])).toEqual([1, 0, 0]);
  expect(await consumer.fetch('orders', [0, 1, 2])).toEqual([
    [0, -1, -1, '', 0],
    [1, largest - 1, 1, 'm', 0],
    [2, -1, -1, '', 0],
  ]);
  expect(await consumer.commit('orders', [7], 'x'.repeat(4097))).toEqual([12]);
});

test('fetches all offsets of several groups at once, with a separate result for each', async () => {
  const broker = await fresh();
  for (const [index, groupId] of ['a', 'b'].entries()) {
    await new Consumer(broker, groupId, newest).commit('orders', [index + 1]);
  }
  const requested = ['a', 'b', 'c', 'x'.repeat(9000)].map((groupId) => ({ groupId, topics: null }));
  const { groups } = await whenLoaded(
    () => sendRequest(broker, offsetFetch, 9, { groups: requested }),
    ({ groups }) => Math.max(...groups.map(({ errorCode }) => (errorCode === 14 ? 14 : 0))),
  );
  expect(groups.map(({ groupId, errorCode }) => [groupId.slice(0, 1), errorCode])).toEqual([
    ['a', 0],
    ['b', 0],
    ['c', 0],
    ['x', 24],
  ]);
  expect(groups.map(({ topics }) => topics.map(({ name, partitions }) => [name, partitions[0]?.committedOffset]))).toEqual([
    [['orders', 1]],
    [['orders', 2]],
    [],
    [],
  ]);
  const newer = await fetchAll(broker, 10, 'b');
  expect(newer.groups[0]?.topics[0]?.topicId).toBe(topicIdOf(broker, 'orders'));
  expect((await fetchAll(broker, 2, 'b')).topics[0]).toMatchObject({ name: 'orders', partitions: [{ committedOffset: 2 }] });
});

test('returns a repeated partition once, and rejects a repeated group', async () => {
  const broker = await fresh();
  for (const versions of [newest, { ...newest, fetch: 7 }]) {
    const consumer = new Consumer(broker, 'a', versions);
    await consumer.commit('orders', [1, 2]);
    expect(await consumer.fetch('orders', [1, 0, 1, 1])).toEqual([
      [1, 2, 1, 'm', 0],
      [0, 1, 1, 'm', 0],
    ]);
  }
  const requested = ['a', 'b', 'a'].map((groupId) => ({ groupId, topics: null }));
  const { groups } = await sendRequest(broker, offsetFetch, 9, { groups: requested });
  expect(groups).toMatchObject([
    { groupId: 'a', errorCode: 42, topics: [] },
    { groupId: 'b', errorCode: 0 },
  ]);
});

test('the oldest version reports a group error on each partition', async () => {
  const broker = await fresh();
  const long = new Consumer(broker, 'x'.repeat(9000), oldest);
  expect(await long.fetch('orders', [0])).toEqual([[0, -1, -1, '', 24]]);
  expect(await new Consumer(broker, 'x'.repeat(9000), { ...oldest, fetch: 7 }).fetch('orders', [0])).toBe(24);
});

test('version 10 and later report an unknown topic ID', async () => {
  const consumer = new Consumer(await fresh(), 'g', newest);
  expect(await consumer.fetch('orders', [0], unknownTopicId)).toEqual([[0, -1, -1, '', 100]]);
});

test('deletes individual offsets on request', async () => {
  const broker = await fresh();
  const consumer = new Consumer(broker, 'g', newest);
  await consumer.commit('orders', [1, 2]);
  const forget = (groupId: string, topic: string, partitions: readonly number[]) =>
    sendRequest(broker, offsetDelete, 0, {
      groupId,
      topics: [{ name: topic, partitions: partitions.map((partitionIndex) => ({ partitionIndex })) }],
    });
  expect(await forget('unknown', 'orders', [0])).toMatchObject({ errorCode: 69, topics: [] });
  expect(await forget('g', 'nowhere', [0])).toMatchObject({ errorCode: 0, topics: [{ partitions: [{ errorCode: 3 }] }] });
  expect(await forget('g', 'orders', [1, 3])).toMatchObject({
    errorCode: 0,
    topics: [{ name: 'orders', partitions: [{ errorCode: 0 }, { errorCode: 3 }] }],
  });
  expect(await consumer.fetch('orders', [0, 1])).toEqual([
    [0, 1, 1, 'm', 0],
    [1, -1, -1, '', 0],
  ]);
});

test.each([
  ['immediately', false],
  ['after a restart', true],
])('deleting a topic removes its offsets, so a new topic with the same name has none: %s', async (_, restarts) => {
  const data = await newDirectory();
  let broker = await started(data);
  const create = () => broker.controlPlane.commands.createTopic({ name: 'orders', partitions: 1, configs: {} }, false);
  await create();
  // Use topic names, as older clients do. The stored offsets still get topic IDs.
  const versions = { ...newest, commit: 9, fetch: 9 };
  expect(await new Consumer(broker, 'g', versions).commit('orders', [5])).toEqual([0]);
  await broker.controlPlane.commands.deleteTopic('orders');
  await create();
  if (restarts) {
    await broker.close();
    brokers.delete(broker);
    broker = await started(data);
  }
  expect(await new Consumer(broker, 'g', versions).fetch('orders', [0])).toEqual([[0, -1, -1, '', 0]]);
  expect((await fetchAll(broker, 9, 'g')).groups[0]?.topics).toEqual([]);
});

test.each([60_000, Number.MAX_SAFE_INTEGER])(
  'accepts the per-commit retention time of the oldest versions: %i ms',
  async (retentionTimeMs) => {
    const broker = await fresh();
    const request = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '' };
    const partitions = [{ partitionIndex: 0, committedOffset: 3, committedMetadata: null }];
    const committed = await whenLoaded(
      () => sendRequest(broker, offsetCommit, 2, { ...request, retentionTimeMs, topics: [{ name: 'orders', partitions }] }),
      ({ topics }) => topics[0]?.partitions[0]?.errorCode ?? 0,
    );
    expect(committed.topics[0]?.partitions[0]?.errorCode).toBe(0);
    expect(await new Consumer(broker, 'g', newest).fetch('orders', [0])).toEqual([[0, 3, -1, '', 0]]);
  },
);

test('a commit of thousands of offsets reports each in its place, and stores the last one for each partition', async () => {
  const broker = await fresh();
  const consumer = new Consumer(broker, 'g', newest);
  await consumer.commit('orders', [0]);
  // The topic has no partition 3.
  const partitions = Array.from({ length: 3000 }, (_, index) => ({
    partitionIndex: index % 4,
    committedOffset: index,
    committedMetadata: null,
  }));
  const requested = [partitions.slice(0, 1500), partitions.slice(1500)];
  const { topics } = await sendRequest(broker, offsetCommit, 9, {
    groupId: 'g',
    memberId: '',
    topics: requested.map((partitions) => ({ name: 'orders', partitions })),
  });
  const codes = topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode));
  expect(codes).toEqual(partitions.map(({ partitionIndex }) => (partitionIndex === 3 ? 3 : 0)));
  const fetched = (await consumer.fetch('orders', [0, 1, 2])) as readonly unknown[][];
  expect(fetched.map(([, offset]) => offset)).toEqual([2996, 2997, 2998]);
});
