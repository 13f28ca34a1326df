import { connect as connectSdk } from '@millrace/client';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as kafkaFetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { addOffsetsToTxn, endTxn, initProducerId, txnOffsetCommit } from '@millrace/protocol/kafka/schema/transactions';
import { isolations } from '@millrace/protocol/proto/enums';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../support/gateway/client.js';
import { recordsIn } from '../../support/gateway/transactional-batches.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { sharedCluster } from '../../support/shared-nodes.js';

// Committed reads and transactional offsets on three real nodes. The tests share one cluster and run in order. Node 1 leads
// the topic and coordinates the group until the last test kills it.

const topic = 'orders';
let cluster: KafkaCluster;
let topicId: TopicId;
let groupId: string;
const clients: Client[] = [];

afterAll(async () => {
  for (const client of clients) client.close();
});
beforeAll(async () => {
  cluster = await KafkaCluster.connect(await sharedCluster());
  ({ topicId } = await cluster.createTopic(topic, [1, 2, 3]));
  groupId = await cluster.groupCoordinatedBy(1, 'group');
});

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;
const leader = async () => (await cluster.partitionOf(topic))?.leaderId ?? 0;

/** A transactional producer that speaks Kafka's protocol, and repeats requests while a coordinator moves or loads. */
class Producer {
  readonly transactionalId: string;
  identity = { producerId: -1, producerEpoch: -1 };
  #sequence = 0;

  constructor(transactionalId: string) {
    this.transactionalId = transactionalId;
  }

  async init(): Promise<this> {
    const { transactionalId } = this;
    await this.#change((nodeId) => cluster.request(nodeId, initProducerId, { transactionalId, transactionTimeoutMs: 600_000 }));
    return this;
  }

  async write(value: string): Promise<void> {
    const { transactionalId, identity } = this;
    const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value: Buffer.from(value) }]);
    const records = new Uint8Array(plan.size);
    const producer = { ...identity, producerId: BigInt(identity.producerId), baseSequence: this.#sequence++ };
    plan.write(records, crc32c, { ...producer, attributes: attributeBits.transactional });
    const request = {
      transactionalId,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ topicId, partitionData: [{ index: 0, records }] }],
    };
    await eventually(async () => {
      const { responses } = await cluster.request(await leader(), produce, request);
      expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
    });
  }

  async commitOffset(committedOffset: number, version = 5, nodeId = 1): Promise<number | undefined> {
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: null }] }];
    const request = { transactionalId: this.transactionalId, ...this.identity, groupId, memberId: '', topics };
    return (await cluster.request(nodeId, txnOffsetCommit, request, version)).topics[0]?.partitions[0]?.errorCode;
  }

  addOffsets(): Promise<void> {
    const request = { transactionalId: this.transactionalId, ...this.identity, groupId };
    return this.#change(async (nodeId) => ({ ...(await cluster.request(nodeId, addOffsetsToTxn, request)), ...this.identity }));
  }

  async end(committed: boolean): Promise<void> {
    const request = { transactionalId: this.transactionalId, ...this.identity, committed };
    await this.#change((nodeId) => cluster.request(nodeId, endTxn, request));
    this.#sequence = 0;
  }

  #change(send: (nodeId: number) => Promise<{ errorCode: number } & Producer['identity']>): Promise<void> {
    return eventually(async () => {
      const { coordinators } = await cluster.request(3, findCoordinator, { keyType: 1, coordinatorKeys: [this.transactionalId] });
      const { errorCode, producerId, producerEpoch } = await send(coordinators[0]?.nodeId ?? 0);
      expect(errorCode).toBe(0);
      this.identity = { producerId, producerEpoch };
    });
  }
}

async function connect(nodeId: number): Promise<Client> {
  const [host = '', port] = cluster.processes.addressesOf(nodeId).gateway.split(':');
  const client = await Client.open(Number(port), { host });
  clients.push(client);
  return client;
}

async function subscribe(nodeId: number, level: keyof typeof isolations, start: 'beginning' | 'end' = 'beginning') {
  const client = await connect(nodeId);
  const request = { subscriptionId: 1, topic, start: { [start]: {} }, credit: 1 << 20, isolation: isolations[level] };
  expect((await client.request({ subscribe: request })).body).toBe('subscribe');
  return client;
}

async function readOverRest(nodeId: number, query = '') {
  const response = await fetch(`${cluster.processes.node(nodeId).url}/api/v1/topics/${topic}/partitions/0/records?${query}`);
  const { records, ...offsets } = (await response.json()) as { records: { value: { text: string } }[] };
  return { values: records.map(({ value }) => value.text), ...offsets };
}

async function fetchOverKafka(socket: KafkaSocket, isolationLevel: number, fetchOffset: number, maxWaitMs = 0) {
  const topics = [{ topicId, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] }];
  const { responses } = await socket.request(kafkaFetch, 17, { maxWaitMs, minBytes: 1, isolationLevel, topics });
  const { records, ...rest } = responses[0]?.partitions[0] ?? {};
  return { ...rest, values: recordsIn(records ?? new Uint8Array(0)).map(({ value }) => value) };
}

/** The committed offset, or the negated error code. */
async function offsetOf(requireStable: boolean): Promise<number | undefined> {
  const request = { groupId, topics: [{ name: topic, partitionIndexes: [0] }], requireStable };
  const { topics, errorCode } = await cluster.request((await cluster.coordinatorOf(groupId)) ?? 0, offsetFetch, request, 7);
  const found = topics[0]?.partitions[0];
  return -(errorCode || (found?.errorCode ?? 0)) || found?.committedOffset;
}

const unstable = -code('UNSTABLE_OFFSET_COMMIT');
const untilOffset = (expected: number) => eventually(async () => expect(await offsetOf(true)).toBe(expected));

let [first, second] = [] as unknown as [Producer, Producer];
let committed: readonly Client[];
let uncommitted: Client;

test('an open transaction holds back committed readers of every protocol, on the leader and through another node', async () => {
  committed = [await subscribe(1, 'read_committed'), await subscribe(2, 'read_committed')];
  uncommitted = await subscribe(2, 'read_uncommitted');
  [first, second] = await Promise.all([new Producer('first').init(), new Producer('second').init()]);
  await first.write('a');
  await first.end(true);
  for (const client of committed) await client.until(() => client.values.length > 0);
  await first.write('aborted');
  await second.write('b');
  await uncommitted.until(() => uncommitted.values.length === 3);
  const offsets = { highWatermark: 4, lastStable: 2 };
  for (const nodeId of [1, 3]) {
    expect(await readOverRest(nodeId)).toMatchObject({ values: ['a'], next: 2, ...offsets });
    expect(await readOverRest(nodeId, 'from=end')).toMatchObject({ values: [], next: 2 });
    expect(await readOverRest(nodeId, 'isolation=read_uncommitted')).toMatchObject({ values: ['a', 'aborted', 'b'], next: 4 });
  }
  const socket = cluster.socket(1);
  expect(await fetchOverKafka(socket, 1, 2)).toMatchObject({ errorCode: 0, values: [], highWatermark: 4, lastStableOffset: 2 });
  expect(await fetchOverKafka(socket, 0, 2)).toMatchObject({ values: ['aborted', 'b'], lastStableOffset: 2 });
  const ends = [0, 1].map(async (isolationLevel) => {
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
    return (await cluster.request(1, listOffsets, { replicaId: -1, isolationLevel, topics })).topics[0]?.partitions[0]?.offset;
  });
  expect(await Promise.all(ends)).toEqual([4, 2]);
  expect(committed.map(({ values }) => values)).toEqual([['a'], ['a']]);
});

test('a marker wakes a waiting fetch; Kafka clients get the aborted transactions, and others never get their records', async () => {
  const late = await subscribe(3, 'read_committed', 'end');
  const socket = await KafkaSocket.open(cluster.addressOf(1));
  const waiting = fetchOverKafka(socket, 1, 2, 300_000);
  await first.end(false);
  const abortedTransactions = [{ producerId: first.identity.producerId, firstOffset: 2 }];
  // A fetch that waited on the fast path wakes without records, because only the slow path lists aborted transactions.
  const woken = await waiting;
  expect(woken).toMatchObject({ lastStableOffset: 3 });
  const response = woken.values.length > 0 ? woken : await fetchOverKafka(socket, 1, 2);
  expect(response).toMatchObject({ values: ['aborted'], lastStableOffset: 3, abortedTransactions });
  socket.close();
  await second.end(true);
  for (const client of [...committed, late]) await client.until(() => client.values.includes('b'));
  expect([...committed, late].map(({ values }) => values)).toEqual([['a', 'b'], ['a', 'b'], ['b']]);
  for (const nodeId of [1, 3]) {
    expect(await readOverRest(nodeId)).toMatchObject({ values: ['a', 'b'], next: 6 });
    const response = await (await connect(nodeId)).request({ fetch: { topic, offset: 2 } });
    expect(response.body === 'fetch' && recordsIn(response.fetch.batches)).toEqual([{ offset: 3, value: 'b' }]);
  }
});

test('TxnOffsetCommit needs AddOffsetsToTxn before version 5, and its offset takes effect only with a commit', async () => {
  await untilOffset(-1);
  const rejected = [await first.commitOffset(1, 0), await first.commitOffset(1, 4), await first.commitOffset(1, 5, 2)];
  expect(rejected).toEqual([code('INVALID_TXN_STATE'), code('TRANSACTION_ABORTABLE'), code('NOT_COORDINATOR')]);
  await first.addOffsets();
  for (const version of [0, 1, 2, 3, 4]) expect(await first.commitOffset(version, version)).toBe(0);
  expect([await offsetOf(false), await offsetOf(true)]).toEqual([-1, unstable]);
  await first.end(true);
  await untilOffset(4);
  expect(await first.commitOffset(5)).toBe(0);
  expect([await offsetOf(false), await offsetOf(true)]).toEqual([4, unstable]);
  await new Producer('first').init();
  await untilOffset(4);
  expect(await first.commitOffset(6)).toBe(code('INVALID_PRODUCER_EPOCH'));
  await first.init();
});

test('a WebSocket client commits offsets in a transaction and reads them back through nodes that do not coordinate the group', async () => {
  const [writer, reader] = await Promise.all([
    connectSdk(cluster.processes.node(2).gateway),
    connectSdk(cluster.processes.node(3).gateway),
  ]);
  expect(await first.commitOffset(5)).toBe(0);
  const waiting = reader.admin.fetchOffsets(groupId);
  await reader.admin.ping();
  await first.end(true);
  expect((await waiting).get(topic)?.get(0)?.offset).toBe(5);
  const offsets = [{ topic, partition: 0, offset: 6 }];
  await writer.producer({ transactionalId: 'sdk' }).transaction((tx) => tx.sendOffsets({ groupId, offsets }));
  expect([(await reader.admin.fetchOffsets(groupId)).get(topic)?.get(0)?.offset, await offsetOf(true)]).toEqual([6, 6]);
  await Promise.all([writer.destroy(), reader.destroy()]);
});

test.each([1, 2])('node %i rejects numbers and IDs that do not fit the stored formats, and keeps running', async (nodeId) => {
  const client = await connect(nodeId);
  const transactionalId = `too-large-${nodeId}`;
  const errorOf = async (request: Parameters<Client['request']>[0]) => {
    const response = await client.request(request);
    return response.body === 'error' ? response.error.text : response.body;
  };
  const init = { transactionalId, timeoutMs: 60_000 };
  const oversized = { producerId: 1, producerEpoch: 40_000 };
  expect(await errorOf({ initTransactions: { ...init, current: oversized } })).toMatch(/producer epoch/);
  const offsets = (leaderEpoch: number) => [{ topic, partition: 0, position: { offset: 1, leaderEpoch } }];
  const send = { transactionalId, groupId };
  expect(await errorOf({ sendOffsets: { ...send, producer: oversized, offsets: offsets(0) } })).toMatch(/could not commit/);
  const response = await client.request({ initTransactions: init });
  const producer = response.body === 'initTransactions' ? response.initTransactions.producer : null;
  expect(await errorOf({ sendOffsets: { ...send, producer, offsets: offsets(2 ** 32 - 1) } })).toMatch(
    /leader epoch of orders-0/,
  );
  expect(await errorOf({ produce: { transactionalId: 'x'.repeat(4 << 20), entries: [] } })).toMatch(/transactional ID must be/);
});

test('open transactions and their pending offsets survive the loss of the leader and group coordinator', async () => {
  await first.write('c');
  await second.write('aborted too');
  expect([await first.commitOffset(7), await second.commitOffset(8)]).toEqual([0, 0]);
  await cluster.kill(1);
  await untilOffset(unstable);
  await first.write('d');
  expect(await readOverRest(3)).toMatchObject({ values: ['a', 'b'], lastStable: 6, highWatermark: 9 });
  const [, survivor = uncommitted] = committed;
  await uncommitted.until(() => uncommitted.values.includes('d'));
  expect(survivor.values).toEqual(['a', 'b']);
  await second.end(false);
  await first.end(true);
  await untilOffset(7);
  for (const client of [survivor, await subscribe(3, 'read_committed')]) {
    await client.until(() => client.values.includes('d'));
    expect([client.values, client.events()]).toEqual([['a', 'b', 'c', 'd'], []]);
  }
});
