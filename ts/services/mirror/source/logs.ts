// Sends ListOffsets, OffsetForLeaderEpoch and Fetch requests to the partition leaders of the Kafka cluster that a mirror copies,
// the *source*. Each request names the leader epoch that the mirror knows, so that a broker rejects it after a change of leader.
// A pair such as `[4, 7]` in a request is the range of API versions that may be used.

import { failed, type Result } from '@millrace/common/result';
import { partitionKey, type TopicId, type TopicPartition } from '@millrace/protocol/ids';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import type { Isolation } from '@millrace/protocol/offset';
import { leaderOf, type SourceCluster, type SourceMetadata } from '../../../kafka-client/cluster.js';
import { checkCode, resultOfCode, type SourceConnection } from '../../../kafka-client/connection.js';
import { messageOf } from '../errors.js';

/** A value or an error message for each partition, by `partitionKey`. */
type PartitionResults<T> = ReadonlyMap<string, Result<T, string>>;

/** Returns a partition's value, or throws its error. */
export function resultFor<T>(results: PartitionResults<T>, partition: TopicPartition): T {
  const result = results.get(partitionKey(partition));
  if (result?.ok) return result.value;
  throw new Error(result?.error ?? 'the response of the source omits the partition');
}

export interface LedPartition extends TopicPartition {
  readonly currentLeaderEpoch: number;
}

export interface EpochEnd {
  readonly leaderEpoch: number;
  /** Negative if the source does not know the epoch. */
  readonly endOffset: number;
}

export type FetchedPartition = Decoded<typeof fetch.response.fields>['responses'][number]['partitions'][number];

/** Kafka's special timestamps for ListOffsets. `stable` differs from `end` only by the request's isolation level. */
const boundaries = { start: -2, end: -1, stable: -1 } as const;
/** A number is a time, and stands for the first record from then on. */
export type Boundary = keyof typeof boundaries | number;
const consumerReplicaId = -1;
const fetchSizeMax = 8 * 2 ** 20;
const partitionFetchSizeMax = 2 ** 20;

const byTopic = <T extends TopicPartition>(partitions: readonly T[]) => [...Map.groupBy(partitions, ({ topic }) => topic)];

/** The log start offsets, high watermarks or last stable offsets of partitions that one broker leads. */
export async function offsetsAtBroker(
  connection: SourceConnection,
  partitions: readonly LedPartition[],
  boundary: Boundary,
): Promise<PartitionResults<number>> {
  const timestamp = typeof boundary === 'number' ? boundary : boundaries[boundary];
  const topics = byTopic(partitions).map(([name, ofTopic]) => ({
    name,
    partitions: ofTopic.map((each) => ({ ...each, partitionIndex: each.partition, timestamp })),
  }));
  const request = { replicaId: consumerReplicaId, isolationLevel: boundary === 'stable' ? 1 : 0, topics };
  const response = await connection.request(listOffsets, [4, 7], () => request);
  const results = new Map<string, Result<number, string>>();
  for (const { name: topic, partitions } of response.topics)
    for (const { partitionIndex: partition, errorCode, offset } of partitions)
      results.set(partitionKey({ topic, partition }), resultOfCode(listOffsets.name, errorCode, offset));
  return results;
}

/** Like `offsetsAtBroker`, for partitions with any leaders. */
export async function sourceOffsets(
  source: SourceCluster,
  metadata: SourceMetadata,
  partitions: readonly TopicPartition[],
  boundary: Boundary,
): Promise<PartitionResults<number>> {
  const results = new Map<string, Result<number, string>>();
  const fail = (partition: TopicPartition, error: unknown) => results.set(partitionKey(partition), failed(messageOf(error)));
  const led: (LedPartition & { readonly broker: string })[] = [];
  for (const each of partitions) {
    try {
      const { broker, leaderEpoch } = leaderOf(metadata, each);
      led.push({ ...each, broker, currentLeaderEpoch: leaderEpoch });
    } catch (error) {
      fail(each, error);
    }
  }
  const requests = [...Map.groupBy(led, ({ broker }) => broker)].map(async ([broker, ofBroker]) => {
    try {
      for (const [key, result] of await offsetsAtBroker(source.connection(broker), ofBroker, boundary)) results.set(key, result);
    } catch (error) {
      for (const each of ofBroker) fail(each, error);
    }
  });
  await Promise.all(requests);
  return results;
}

/** Where each `leaderEpoch` ends in the leader's log. */
export async function epochEnds(
  connection: SourceConnection,
  partitions: readonly (LedPartition & { readonly leaderEpoch: number })[],
): Promise<PartitionResults<EpochEnd>> {
  const topics = byTopic(partitions).map(([topic, ofTopic]) => ({ topic, partitions: ofTopic }));
  const response = await connection.request(offsetForLeaderEpoch, [2, 4], () => ({ replicaId: consumerReplicaId, topics }));
  const results = new Map<string, Result<EpochEnd, string>>();
  for (const { topic, partitions } of response.topics)
    for (const { partition, errorCode, ...end } of partitions)
      results.set(partitionKey({ topic, partition }), resultOfCode(offsetForLeaderEpoch.name, errorCode, end));
  return results;
}

/** Fetches by topic ID where the source has them, so that a recreated topic is never read by mistake. */
export async function fetchPartitions(
  connection: SourceConnection,
  partitions: readonly (LedPartition & { readonly topicId: TopicId | undefined; readonly fetchOffset: number })[],
  isolation: Isolation,
  maxWaitMs: number,
): Promise<ReadonlyMap<string, FetchedPartition>> {
  const names = new Map(partitions.map(({ topic, topicId }) => [topicId, topic]));
  const topics = byTopic(partitions).map(([topic, ofTopic]) => ({
    topic,
    topicId: ofTopic[0]?.topicId,
    partitions: ofTopic.map((each) => ({ ...each, partitionMaxBytes: partitionFetchSizeMax })),
  }));
  const isolationLevel = isolation === 'read_committed' ? 1 : 0;
  const request = { maxWaitMs, minBytes: 1, maxBytes: fetchSizeMax, isolationLevel, topics };
  const response = await connection.request(fetch, [10, names.has(undefined) ? 12 : 13], () => request);
  checkCode(fetch.name, response.errorCode);
  const results = new Map<string, FetchedPartition>();
  for (const { topic, topicId, partitions } of response.responses)
    for (const each of partitions)
      results.set(partitionKey({ topic: names.get(topicId) ?? topic, partition: each.partitionIndex }), each);
  return results;
}
