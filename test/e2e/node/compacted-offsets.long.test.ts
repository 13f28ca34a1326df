import { type Client, connect, text } from '@millrace/client';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { endTxn, initProducerId, txnOffsetCommit } from '@millrace/protocol/kafka/schema/transactions';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { eagerCleaner, eagerCompaction, patience } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// Committed offsets and committed reads on logs that are compacted, on one node with several shards.

removeDirectoriesAfterwards();

const internalTopics = ['--offsets-topic-num-partitions', '1', '--transaction-state-log-num-partitions', '1'];
const options = [...eagerCleaner, ...internalTopics, '--offsets-topic-segment-bytes', '1MiB'];
let data: string;
let node: RunningNode;
let client: Client;

async function start(): Promise<void> {
  node = await startNode(data, options);
  client = await connect(node.gateway);
}

beforeAll(async () => {
  data = await newDirectory();
  await start();
});
afterAll(async () => {
  await client?.destroy();
  killAll();
});

test('a committed subscriber follows a topic from its first plain records through transactions and compaction', async () => {
  const topic = 'mixed';
  await client.admin.createTopic(topic, { configs: eagerCompaction });
  const read = async (values: string[]) => {
    for await (const { value } of client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize })) {
      values.push(value ?? '');
      if (value === 'last') break;
    }
    return values;
  };
  const live: string[] = [];
  const reading = read(live);
  const plain = client.producer();
  // After the first push, native code takes the feed over.
  for (const value of ['a', 'b', 'c']) {
    await plain.send({ topic, key: 'plain', value });
    await expect.poll(() => live.at(-1), patience).toBe(value);
  }
  const producer = client.producer({ transactionalId: topic });
  const aborted = new Error('aborted');
  const abandoned = producer.transaction(async (tx) => {
    await tx.send({ topic, key: 'plain', value: 'aborted' });
    throw aborted;
  });
  await expect(abandoned).rejects.toBe(aborted);
  await producer.transaction((tx) => tx.send({ topic, key: 'other', value: 'last' }));
  expect(await reading).toEqual(['a', 'b', 'c', 'last']);
  const readOverRest = async () => {
    const response = await fetch(`${node.url}/api/v1/topics/${topic}/partitions/0/records?isolation=read_uncommitted`);
    const { records, next } = (await response.json()) as { records: { offset: number }[]; next: number };
    return [records.map(({ offset }) => offset), next];
  };
  await expect.poll(readOverRest, patience).toEqual([[2, 5], 7]);
  expect(await read([])).toEqual(['c', 'last']);
});

/** The SDK would not send the offsets of a transaction that it aborts. */
async function commitInTransaction(committedOffset: number, committed: boolean): Promise<void> {
  const socket = await KafkaSocket.open(node.kafka);
  const untilAccepted = <T>(send: () => Promise<T>, expected: object) =>
    vi.waitFor(async () => {
      const response = await send();
      expect(response).toMatchObject(expected);
      return response;
    }, patience);
  const transactionalId = 'copier';
  const init = () => socket.request(initProducerId, 5, { transactionalId, transactionTimeoutMs: 600_000 });
  const { producerId, producerEpoch } = await untilAccepted(init, { errorCode: 0 });
  const producer = { transactionalId, producerId, producerEpoch };
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: null }] }];
  const commit = () => socket.request(txnOffsetCommit, 5, { ...producer, groupId: 'copiers', memberId: '', topics });
  await untilAccepted(commit, { topics: [{ partitions: [{ errorCode: 0 }] }] });
  await untilAccepted(() => socket.request(endTxn, 5, { ...producer, committed }), { errorCode: 0 });
  socket.close();
}

const partitions = 100;
const requests = 1_000;
const groupsCount = 7;

async function commitMany(): Promise<void> {
  const socket = await KafkaSocket.open(node.kafka);
  let next = 0;
  const commitInTurn = async () => {
    for (let committedOffset = next++; committedOffset < requests; committedOffset = next++) {
      const rows = Array.from({ length: partitions }, (_, partitionIndex) => ({
        partitionIndex,
        committedOffset,
        committedMetadata: null,
      }));
      const request = { groupId: `g-${committedOffset % groupsCount}`, generationIdOrMemberEpoch: -1, memberId: '' };
      const { topics } = await socket.request(offsetCommit, 9, { ...request, topics: [{ name: 'orders', partitions: rows }] });
      if (topics[0]?.partitions.some(({ errorCode }) => errorCode !== 0)) throw new Error(JSON.stringify(topics));
    }
  };
  await Promise.all(Array.from({ length: 32 }, commitInTurn));
  socket.close();
}

test('after many commits the offsets topic stays small, and a restart finds the committed offsets and no aborted one', async () => {
  await client.admin.createTopic('orders', { partitions });
  await commitInTransaction(1, true);
  await commitInTransaction(2, false);
  await commitMany();
  expect(totalOf('millrace_coordinator_offset_commits_total', await currentMetricsOf(node.url))).toBe(requests * partitions + 2);
  // The commits take about 7 MiB. What stays is the newest segment, the live offsets, and at most as much again.
  const sizeOf = async () => (await client.admin.describeTopic('__consumer_offsets')).usage[0]?.size;
  await expect.poll(sizeOf, patience).toBeLessThan(1.5 * 2 ** 20);
  await client.destroy();
  await node.kill('SIGTERM');

  await start();
  expect(await sizeOf()).toBeLessThan(1.5 * 2 ** 20);
  const offsetsOf = async (groupId: string) =>
    Array.from((await client.admin.fetchOffsets(groupId)).get('orders')?.values() ?? [], ({ offset }) => offset);
  expect(await offsetsOf('copiers')).toEqual([1]);
  for (let index = 0; index < groupsCount; index++) {
    const last = requests - 1 - ((requests - 1 - index) % groupsCount);
    expect(await offsetsOf(`g-${index}`)).toEqual(Array.from({ length: partitions }, () => last));
  }
});
