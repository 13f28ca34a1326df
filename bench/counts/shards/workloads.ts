// Consecutive partitions are on consecutive shards, and every topic here has a multiple of four. Each thread therefore owns the
// same share of a workload, whichever of them accepts the connection.

import * as sdk from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import type { Durability } from '../../harness/node.js';
import { batchOf } from '../../load/batches.js';
import { KafkaConnection } from '../../load/kafka/connection.js';
import { createTopic } from '../../load/kafka/topics.js';
import type { MeteredNode } from './metered-node.js';

/** A workload that is ready to be counted. A round starts only after the previous one has ended. */
export interface Rounds {
  /** Runs one round, and returns the batch bytes that it moved. */
  next(): Promise<number>;
  close(): unknown;
}

const timeoutMs = 30_000;
const recordSize = 1024;
const smallBatch = batchOf(1, recordSize);
/** As many records as fit into the Java client's default batch size of 16 KiB. */
const fullBatch = batchOf(15, recordSize);
const range = (length: number) => Array.from({ length }, (_, index) => index);
const eightPartitions = range(8);

async function connect({ node }: MeteredNode): Promise<KafkaConnection> {
  const client = await KafkaConnection.open(node.kafka);
  await client.request(apiVersions, 0, {});
  return client;
}

async function createAndConnect(metered: MeteredNode, name: string, partitions: number, durability: Durability = 'buffered') {
  await createTopic(metered.node.kafka, { name, partitions, configs: { durability } });
  return connect(metered);
}

/** Sends the batch to each of the partitions, in one request. */
async function produceTo(client: KafkaConnection, topic: string, partitions: readonly number[], records: Uint8Array) {
  const topicData = [{ name: topic, partitionData: partitions.map((index) => ({ index, records })) }];
  const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs, topicData });
  const rejected = responses[0]?.partitionResponses.find(({ errorCode }) => errorCode !== 0);
  if (rejected !== undefined) throw new Error(`${topic}: a batch was rejected with error code ${rejected.errorCode}`);
  return partitions.length * records.length;
}

type Positions = readonly { readonly partition: number; readonly fetchOffset: number }[];
type FetchOptions = Partial<Record<'maxWaitMs' | 'isolationLevel' | 'sessionId' | 'sessionEpoch', number>>;

const beginningOf = (partitions: readonly number[]): Positions => partitions.map((partition) => ({ partition, fetchOffset: 0 }));

async function fetchFrom(client: KafkaConnection, topic: string, positions: Positions, options: FetchOptions = {}) {
  const topics = [{ topic, partitions: positions.map((position) => ({ ...position, partitionMaxBytes: 1 << 20 })) }];
  const request = { maxWaitMs: timeoutMs, minBytes: 1, maxBytes: 50 << 20, topics, forgottenTopicsData: [], rackId: '' };
  const { sessionId = 0, responses } = await client.request(fetchApi, 12, { ...request, ...options });
  const partitions = responses[0]?.partitions ?? [];
  return { sessionId, partitions, size: partitions.reduce((sum, { records }) => sum + (records?.length ?? 0), 0) };
}

function checkedSize(topic: string, size: number, expected: number): number {
  if (size !== expected) throw new Error(`${topic}: a fetch returned ${size} bytes instead of ${expected}`);
  return size;
}

async function produceBatches(metered: MeteredNode, topic: string, batch: Uint8Array, durability: Durability): Promise<Rounds> {
  const client = await createAndConnect(metered, topic, 8, durability);
  return { next: () => produceTo(client, topic, eightPartitions, batch), close: () => client.close() };
}

/** Every round fetches the same batches, so that read-ahead does not race with the requests. */
async function fetchBatches(metered: MeteredNode, topic: string): Promise<Rounds> {
  const client = await createAndConnect(metered, topic, 8);
  const written = await produceTo(client, topic, eightPartitions, fullBatch);
  return {
    next: async () => checkedSize(topic, (await fetchFrom(client, topic, beginningOf(eightPartitions))).size, written),
    close: () => client.close(),
  };
}

/** In each round an incremental fetch waits on all partitions, and a producer then writes to the next one. */
async function tailWithSession(metered: MeteredNode, topic: string): Promise<Rounds> {
  const partitionsCount = 64;
  const producer = await createAndConnect(metered, topic, partitionsCount);
  const consumer = await metered.connectToOtherThread(() => connect(metered));
  // A partition's first batch creates its files.
  await produceTo(producer, topic, range(partitionsCount), smallBatch);
  let moved: Positions = range(partitionsCount).map((partition) => ({ partition, fetchOffset: 1 }));
  const { sessionId } = await fetchFrom(consumer, topic, moved, { sessionEpoch: 0, maxWaitMs: 0 });
  if (sessionId === 0) throw new Error(`${topic}: the node did not create a fetch session`);
  let round = 0;
  const next = async () => {
    const [before, partition] = [metered.counters(), round % partitionsCount];
    const [{ size }, written] = await Promise.all([
      fetchFrom(consumer, topic, moved, { sessionId, sessionEpoch: round + 1 }),
      metered.untilIdle(before).then(() => produceTo(producer, topic, [partition], smallBatch)),
    ]);
    moved = [{ partition, fetchOffset: 2 + Math.floor(round / partitionsCount) }];
    round += 1;
    return checkedSize(topic, size, written);
  };
  return { next, close: () => [producer, consumer].map((client) => client.close()) };
}

/** Writes an aborted and then a committed transaction to each partition. */
async function writeTransactions({ node }: MeteredNode, topic: string): Promise<void> {
  const client = await sdk.connect(node.address);
  const producer = client.producer({ transactionalId: topic });
  const [value, abort] = [new Uint8Array(recordSize), new Error('aborted on purpose')];
  const write = (isAborted: boolean) =>
    producer.transaction(async (transaction) => {
      await Promise.all(eightPartitions.map((partition) => transaction.send({ topic, partition, value })));
      if (isAborted) throw abort;
    });
  await write(true).catch((error: unknown) => (error === abort ? undefined : Promise.reject(error)));
  await write(false);
  await client.close();
}

async function fetchCommitted(metered: MeteredNode, topic: string): Promise<Rounds> {
  const client = await createAndConnect(metered, topic, 8);
  const readCommitted = { isolationLevel: 1 };
  await writeTransactions(metered, topic);
  // The commit markers are written after the response, at offset 3.
  for (const partition of eightPartitions) await fetchFrom(client, topic, [{ partition, fetchOffset: 3 }], readCommitted);
  const next = async () => {
    const { partitions, size } = await fetchFrom(client, topic, beginningOf(eightPartitions), readCommitted);
    const aborted = partitions.flatMap(({ abortedTransactions }) => abortedTransactions ?? []);
    if (aborted.length !== 8) throw new Error(`${topic}: a fetch listed ${aborted.length} aborted transactions instead of 8`);
    return size;
  };
  return { next, close: () => client.close() };
}

/** In each round a Kafka producer writes to all partitions, and a WebSocket subscriber receives the records. */
async function pushLive(metered: MeteredNode, topic: string): Promise<Rounds> {
  const producer = await createAndConnect(metered, topic, 8);
  const subscriber = await metered.connectToOtherThread(() => sdk.connect(metered.node.address));
  const arrivals = subscriber.consumer({ topics: [topic], from: 'beginning' })[Symbol.asyncIterator]();
  const next = async () => {
    const written = await produceTo(producer, topic, eightPartitions, smallBatch);
    for (const _ of eightPartitions) await arrivals.next();
    return written;
  };
  return { next, close: () => Promise.all([producer.close(), subscriber.close()]) };
}

/** Each function prepares its workload on a new topic. The preparation is not counted. */
export const shardWorkloads: Readonly<Record<string, (metered: MeteredNode, topic: string) => Promise<Rounds>>> = {
  'produce 8 small batches': (metered, topic) => produceBatches(metered, topic, smallBatch, 'buffered'),
  'produce 8 full batches': (metered, topic) => produceBatches(metered, topic, fullBatch, 'fsync'),
  'fetch 8 partitions': fetchBatches,
  'tail 64 partitions in a session': tailWithSession,
  'fetch 8 partitions read_committed': fetchCommitted,
  'push 8 partitions by WebSocket': pushLive,
};
