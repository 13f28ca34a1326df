// Observes a cluster over the Kafka protocol, so that Millrace and Apache Kafka receive the same requests.

import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { describeQuorum } from '@millrace/protocol/kafka/schema/cluster';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { alterPartitionReassignments, describeLogDirs, electLeaders } from '@millrace/protocol/kafka/schema/replicas';
import { KafkaConnection, type Login } from '../kafka/connection.js';

export interface PartitionState {
  /** TOPIC-NUMBER */
  readonly name: string;
  /** Negative if the partition has no leader. */
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
}

export interface QuorumState {
  readonly controller: number;
  readonly epoch: number;
  readonly voters: readonly number[];
}

/** Versions that both brokers support. */
const versions = {
  metadata: 9,
  listOffsets: 5,
  describeQuorum: 0,
  electLeaders: 2,
  reassign: 0,
  alterConfigs: 1,
  logDirs: 2,
} as const;
const requestMsMax = 5000;
const electionMsMax = 30_000;
const preferredElection = 0;
const latest = -1;

let login: Login | undefined;

/** Makes all later requests of this process log in. */
export function useLogin(given: Login | undefined): void {
  login = given;
}

/** Returns all partitions, including internal ones, as one node sees them. */
export async function partitionStatesAt(address: string): Promise<readonly PartitionState[]> {
  const { topics } = await metadataAt(address);
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, leaderId, leaderEpoch, replicaNodes, isrNodes }) => {
      return { name: `${name}-${partitionIndex}`, leader: leaderId, leaderEpoch, replicas: replicaNodes, isr: isrNodes };
    }),
  );
}

/** Returns the nodes that one node lists for clients. */
export async function nodeIdsAt(address: string): Promise<readonly number[]> {
  return (await metadataAt(address)).brokers.map(({ nodeId }) => nodeId);
}

function metadataAt(address: string) {
  const request = { topics: null, includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false };
  return withConnection(address, requestMsMax, (connection) => connection.request(metadata, versions.metadata, request));
}

export function isFullyReplicated({ leader, replicas, isr }: PartitionState): boolean {
  return leader >= 0 && isr.length === replicas.length;
}

/** Returns the names of the partitions in one of the node's data directories. */
export async function partitionsInDirectory(address: string, directory: string): Promise<readonly string[]> {
  const { results } = await withConnection(address, requestMsMax, (connection) =>
    connection.request(describeLogDirs, versions.logDirs, { topics: null }),
  );
  const found = results.find(({ logDir }) => logDir === directory);
  if (found?.errorCode !== 0) throw new Error(`DescribeLogDirs at ${address} does not list ${directory} as working`);
  return found.topics.flatMap(({ name, partitions }) => partitions.map(({ partitionIndex }) => `${name}-${partitionIndex}`));
}

/** Describes a partition that this node leads and whose last stable offset is below its high watermark. */
export async function findUnstablePartition(address: string): Promise<string | undefined> {
  const counts = new Map<string, number>();
  for (const { name } of await partitionStatesAt(address)) {
    const topic = name.slice(0, name.lastIndexOf('-'));
    counts.set(topic, (counts.get(topic) ?? 0) + 1);
  }
  const topics = [...counts].map(([name, length]) => {
    return { name, partitions: Array.from({ length }, (_, partitionIndex) => ({ partitionIndex, timestamp: latest })) };
  });
  const endsOf = async (isolationLevel: number) => {
    const response = await withConnection(address, requestMsMax, (connection) =>
      connection.request(listOffsets, versions.listOffsets, { replicaId: -1, isolationLevel, topics }),
    );
    const served = response.topics.flatMap(({ name, partitions }) =>
      partitions.filter(({ errorCode }) => errorCode === 0).map((one) => [`${name}-${one.partitionIndex}`, one.offset] as const),
    );
    return new Map(served);
  };
  // In this order, so that records which arrive in between do not count.
  const [ends, stableEnds] = [await endsOf(0), await endsOf(1)];
  const unstable = [...ends].find(([name, end]) => (stableEnds.get(name) ?? -1) < end);
  return unstable && `${unstable[0]} is stable up to ${stableEnds.get(unstable[0])} of ${unstable[1]}`;
}

/** Asks for the real controller. In its Metadata responses, Apache Kafka names a random broker instead. */
export async function quorumStateAt(address: string): Promise<QuorumState> {
  const { errorCode, topics } = await withConnection(address, requestMsMax, (connection) =>
    connection.request(describeQuorum, versions.describeQuorum, {
      topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
    }),
  );
  const quorum = topics[0]?.partitions[0];
  if (quorum === undefined || quorum.errorCode !== 0)
    throw new Error(`DescribeQuorum at ${address} failed with error ${quorum?.errorCode ?? errorCode}`);
  return {
    controller: quorum.leaderId,
    epoch: quorum.leaderEpoch,
    voters: quorum.currentVoters.map(({ replicaId }) => replicaId),
  };
}

/** Asks for each partition to be led by its first replica. Metadata shows the outcome. */
export async function electPreferredLeaders(address: string): Promise<void> {
  const request = { electionType: preferredElection, topicPartitions: null, timeoutMs: electionMsMax };
  await withConnection(address, electionMsMax, (connection) => connection.request(electLeaders, versions.electLeaders, request));
}

/** Starts to move the first `count` partitions of the topic. Metadata shows the outcome. */
export async function reassign(address: string, name: string, count: number, replicas: readonly number[]): Promise<void> {
  const topics = [{ name, partitions: Array.from({ length: count }, (_, partitionIndex) => ({ partitionIndex, replicas })) }];
  const response = await withConnection(address, requestMsMax, (connection) =>
    connection.request(alterPartitionReassignments, versions.reassign, { topics }),
  );
  const rejected = [response, ...response.responses.flatMap(({ partitions }) => partitions)].find(
    ({ errorCode }) => errorCode !== 0,
  );
  if (rejected !== undefined) throw new Error(`failed to reassign ${name}: ${rejected.errorMessage ?? rejected.errorCode}`);
}

/** Limits the bytes per second that the node sends and receives for the replicas that their topics list as throttled. */
export async function throttleNode(address: string, nodeId: number, rate: number): Promise<void> {
  const [brokerResource, set] = [4, 0];
  const configs = ['leader', 'follower'].map((side) => ({
    name: `${side}.replication.throttled.rate`,
    configOperation: set,
    value: String(rate),
  }));
  const resources = [{ resourceType: brokerResource, resourceName: String(nodeId), configs }];
  const { responses } = await withConnection(address, requestMsMax, (connection) =>
    connection.request(incrementalAlterConfigs, versions.alterConfigs, { resources, validateOnly: false }),
  );
  if (responses[0]?.errorCode !== 0) throw new Error(`failed to throttle node ${nodeId}: ${responses[0]?.errorMessage}`);
}

/** The time limit also covers connecting, because a node may be frozen or unreachable. */
async function withConnection<T>(address: string, timeoutMs: number, use: (connection: KafkaConnection) => Promise<T>) {
  const connection = await KafkaConnection.open(address, AbortSignal.timeout(timeoutMs), login);
  try {
    return await use(connection);
  } finally {
    connection.close();
  }
}
