import { join } from 'node:path';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { KafkaSocket } from '../support/kafka/socket.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { createTopic, newNode } from './kafka-clients.js';
import { openNodeClient } from './node-clients.js';

// Client-visible entries from the list of anomalies found in other log systems. Anomaly 13, an acknowledgement with the
// wrong offset, is checked for every client in client-suite.ts.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killDrivers);

/** Appends one batch of records whose timestamps equal their offsets. */
async function append(socket: KafkaSocket, topic: string, first: number, count: number): Promise<void> {
  const each = Array.from({ length: count }, (_, index) => ({ timestamp: first + index, key: null, value: new Uint8Array(20) }));
  const plan = new BatchPlan(each);
  const records = new Uint8Array(plan.size);
  plan.write(records, crc32c);
  const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
  const { responses } = await socket.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  expect(responses[0]?.partitionResponses[0]).toMatchObject({ errorCode: 0, baseOffset: first });
}

const perBatch = 10;
const batches = 60;

test('anomaly 27: a timestamp lookup during DeleteRecords returns the first remaining record, never no result', async () => {
  const node = await newNode();
  // Roll a segment every few batches. The timestamps are from 1970, so retention would delete the segments at the next
  // checkpoint.
  await createTopic(node.gateway, 'raced', { 'segment.bytes': '4000', 'retention.ms': '-1' });
  const socket = await KafkaSocket.open(node.kafka);
  for (let batch = 0; batch < batches; batch++) await append(socket, 'raced', batch * perBatch, perBatch);
  const end = batches * perBatch;
  let logStart = 0;
  const isOver = () => logStart >= end - perBatch;

  async function deletePrefix(): Promise<void> {
    // Steps of 7 land both inside batches and on their boundaries.
    for (let offset = 7; !isOver(); offset += 7) {
      const topics = [{ name: 'raced', partitions: [{ partitionIndex: 0, offset: Math.min(offset, end - 1) }] }];
      const response = await socket.request(deleteRecords, 2, { topics, timeoutMs: 10_000 });
      expect(response.topics[0]?.partitions[0]).toMatchObject({ errorCode: 0 });
      logStart = response.topics[0]?.partitions[0]?.lowWatermark ?? -1;
    }
  }

  async function seek(find: (time: number) => Promise<number>): Promise<number> {
    let count = 0;
    for (; !isOver(); count++) {
      const before = logStart;
      const time = Math.min(Math.max(0, before + ((count * 13) % 60) - 30), end - 1);
      const found = await find(time);
      expect(found).toBeGreaterThanOrEqual(Math.max(time, before));
      // A deletion that is in progress during the lookup may already be visible.
      expect(found).toBeLessThanOrEqual(Math.max(time, logStart + 7));
    }
    return count;
  }

  const bySocket = await KafkaSocket.open(node.kafka);
  const clients = await Promise.all(['kafkajs', 'platformatic'].map((name) => openNodeClient(name, node.kafka)));
  const seekers = [
    seek(async (timestamp) => {
      const topics = [{ name: 'raced', partitions: [{ partitionIndex: 0, timestamp }] }];
      const response = await bySocket.request(listOffsets, 7, { replicaId: -1, isolationLevel: 0, topics });
      return response.topics[0]?.partitions[0]?.offset ?? -1;
    }),
    ...clients.map((client) =>
      seek(async (time) => (await client.call<{ found: number }>('offsets', { topic: 'raced', partition: 0, time })).found),
    ),
  ];
  await deletePrefix();
  for (const count of await Promise.all(seekers)) expect(count).toBeGreaterThan(0);
});

test('anomaly 28: rejects a fetch with a stale or future leader epoch, and knows the end offset of each epoch across restarts', async () => {
  const data = join(await newDirectory(), 'data');
  const ends: { epoch: number; end: number }[] = [];
  // A new partition has epoch 0, and no epoch is older than that.
  const creating = await startNode(data);
  await createTopic(creating.gateway, 'restarts');
  await creating.kill('SIGKILL');
  for (const count of [3, 0, 5]) {
    const node = await startNode(data);
    const socket = await KafkaSocket.open(node.kafka);
    const first = ends.at(-1)?.end ?? 0;
    if (count > 0) await append(socket, 'restarts', first, count);
    const epoch = (await latest(socket)).leaderEpoch;
    expect(epoch).toBeGreaterThan(ends.at(-1)?.epoch ?? -1);
    expect([
      await fetchErrorCode(socket, epoch - 1),
      await fetchErrorCode(socket, epoch),
      await fetchErrorCode(socket, epoch + 1),
    ]).toEqual([74, 0, 75]);
    ends.push({ epoch, end: first + count });
    for (const { epoch: requestedEpoch, end } of ends) expect((await endOf(socket, epoch, requestedEpoch)).endOffset).toBe(end);
    // A future epoch has no end offset. A request with the wrong current leader epoch gets an error.
    expect(await endOf(socket, epoch, epoch + 1)).toMatchObject({ errorCode: 0, leaderEpoch: -1, endOffset: -1 });
    expect(await endOf(socket, epoch - 1, epoch)).toMatchObject({ errorCode: 74 });
    expect(await endOf(socket, epoch + 1, epoch)).toMatchObject({ errorCode: 75 });
    await node.kill('SIGKILL');
  }
});

async function latest(socket: KafkaSocket) {
  const topics = [{ name: 'restarts', partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
  const response = await socket.request(listOffsets, 7, { replicaId: -1, isolationLevel: 0, topics });
  return response.topics[0]?.partitions[0] ?? absent();
}

async function fetchErrorCode(socket: KafkaSocket, currentLeaderEpoch: number): Promise<number> {
  const partitions = [{ partition: 0, currentLeaderEpoch, fetchOffset: 0, partitionMaxBytes: 1 << 20 }];
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 1 << 20, topics: [{ topic: 'restarts', partitions }] };
  const response = await socket.request(fetch, 12, request);
  return response.responses[0]?.partitions[0]?.errorCode ?? absent();
}

async function endOf(socket: KafkaSocket, currentLeaderEpoch: number, leaderEpoch: number) {
  const topics = [{ topic: 'restarts', partitions: [{ partition: 0, currentLeaderEpoch, leaderEpoch }] }];
  const response = await socket.request(offsetForLeaderEpoch, 4, { replicaId: -2, topics });
  return response.topics[0]?.partitions[0] ?? absent();
}

function absent(): never {
  throw new Error('the response has no entry for the partition');
}
