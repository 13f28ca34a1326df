import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { createTopics, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { sleep } from '../../harness/scenario.js';
import { KafkaConnection } from './connection.js';

// Topic administration over the Kafka protocol, so that both brokers receive identical requests. For a cluster,
// `address` lists all nodes separated by commas, and a topic gets a replica on each.

/** Versions that both brokers support. */
const versions = { createTopics: 5, deleteTopics: 4, describeLogDirs: 4, listOffsets: 6 } as const;
const timeoutMs = 60_000;
const endOfLog = -1;
const servedSecondsMax = 180;
/** Querying thousands of partitions is expensive, and must not slow down the creation that it waits for. */
const pollIntervalMs = 10;

export interface NewTopic {
  readonly name: string;
  readonly partitions: number;
  readonly configs: Readonly<Record<string, string>>;
}

export interface Creation {
  /** Time until the CreateTopics response. */
  readonly responseMs: number;
  /** Time until every partition responds to ListOffsets without an error. */
  readonly servedMs: number;
}

/** Creates a topic and resolves when every partition is served. */
export async function createTopic(address: string, { name, partitions, configs }: NewTopic): Promise<Creation> {
  const connections = await connectToAll(address);
  const startTime = performance.now();
  const { topics } = await connections[0].request(createTopics, versions.createTopics, {
    topics: [
      {
        name,
        numPartitions: partitions,
        replicationFactor: connections.length,
        assignments: [],
        configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
      },
    ],
    timeoutMs,
  });
  const rejected = topics.find(({ errorCode }) => errorCode !== 0);
  if (rejected !== undefined)
    throw new Error(`failed to create topic ${name}: ${rejected.errorCode} ${rejected.errorMessage ?? ''}`);
  const responseMs = performance.now() - startTime;
  while ((await endOffsetsOf(connections, name, partitions)) === undefined) {
    if (performance.now() - startTime > servedSecondsMax * 1000)
      throw new Error(`timed out waiting for the partitions of ${name} to be served`);
    await sleep(pollIntervalMs);
  }
  const servedMs = performance.now() - startTime;
  for (const connection of connections) connection.close();
  return { responseMs, servedMs };
}

export async function deleteTopic(address: string, name: string): Promise<void> {
  const connection = await KafkaConnection.open(address.split(',')[0] ?? '');
  const { responses } = await connection.request(deleteTopics, versions.deleteTopics, {
    topicNames: [name],
    topics: [],
    timeoutMs,
  });
  connection.close();
  const rejected = responses.find(({ errorCode }) => errorCode !== 0);
  if (rejected !== undefined) throw new Error(`failed to delete topic ${name}: ${rejected.errorCode}`);
}

/** Returns the record count of each partition, assuming that no records were deleted. */
export async function recordCounts(address: string, name: string, partitions: number): Promise<readonly number[]> {
  const connections = await connectToAll(address);
  const ends = await endOffsetsOf(connections, name, partitions);
  for (const connection of connections) connection.close();
  if (ends === undefined) throw new Error(`not all partitions of ${name} reported their end offset`);
  return ends;
}

/** Returns the size of the batches that one broker stores for a topic. */
export async function storedSizeOf(address: string, name: string, partitions: number): Promise<number> {
  const connection = await KafkaConnection.open(address);
  const { results } = await connection.request(describeLogDirs, versions.describeLogDirs, {
    topics: [{ topic: name, partitions: Array.from({ length: partitions }, (_, index) => index) }],
  });
  connection.close();
  const found = results.flatMap(({ topics }) => topics.flatMap((topic) => topic.partitions));
  if (found.length !== partitions) throw new Error(`only ${found.length} partitions of ${name} reported their size`);
  return found.reduce((sum, { partitionSize }) => sum + Number(partitionSize), 0);
}

function connectToAll(address: string): Promise<readonly [KafkaConnection, ...KafkaConnection[]]> {
  const [first = '', ...others] = address.split(',');
  return Promise.all([KafkaConnection.open(first), ...others.map((other) => KafkaConnection.open(other))]);
}

/** Returns the end offsets, or `undefined` while any partition has no node that reports it without an error. */
async function endOffsetsOf(
  nodes: readonly KafkaConnection[],
  name: string,
  count: number,
): Promise<readonly number[] | undefined> {
  const partitions = Array.from({ length: count }, (_, partitionIndex) => ({ partitionIndex, timestamp: endOfLog }));
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name, partitions }], timeoutMs };
  const responses = await Promise.all(nodes.map((node) => node.request(listOffsets, versions.listOffsets, request)));
  const results = responses.flatMap(({ topics }) => topics.flatMap((topic) => topic.partitions));
  const served = results.filter(({ errorCode }) => errorCode === 0).toSorted((a, b) => a.partitionIndex - b.partitionIndex);
  return served.length === count ? served.map(({ offset }) => Number(offset)) : undefined;
}
