import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { topicNameError } from '@millrace/protocol/topic-name';
import type { PartitionRoute } from '../../../model/ports.js';
import type { Routing } from '../../partitions/routing.js';
import type { Brokers } from '../brokers.js';

/**
 * Builds a partition's metadata for clients. It is reported as having no leader if the client cannot connect to that node, or
 * if it is this node and the partition's files are not open.
 */
export function partitionMetadata(route: PartitionRoute, brokers: Brokers, nodeId: number) {
  const { partition, leader, leaderEpoch, replicas, isr } = route;
  const isOfflineHere = leader === nodeId ? route.handle < 0 : route.offlineReason !== undefined;
  const isOffline = (replica: number) => (replica === nodeId ? isOfflineHere : brokers.findLive(replica) === undefined);
  const hasLeader = !isOffline(leader);
  return {
    errorCode: hasLeader ? 0 : kafkaErrors.LEADER_NOT_AVAILABLE.code,
    partitionIndex: partition,
    leaderId: hasLeader ? leader : -1,
    leaderEpoch,
    replicaNodes: replicas,
    isrNodes: isOfflineHere ? isr.filter((replica) => replica !== nodeId) : isr,
    offlineReplicas: replicas.filter((replica) => isOffline(replica) || brokers.isOnOfflineDrive(replica, route)),
  };
}

/** A request's reference to a topic: by name in older versions, by id in newer ones. */
export interface TopicName {
  readonly name: string;
  readonly topicId: TopicId;
  readonly isById: boolean;
}

/** Resolves the reference to a topic name. A reference by name is returned without checking that the topic exists. */
export function resolveTopicName(routing: Routing, { name, topicId, isById }: TopicName): Result<string, Failure> {
  if (!isById) return ok(name);
  const topic = routing.view.topicById(topicId);
  return topic === undefined ? failed({ error: 'stale-topic-id' }) : ok(topic.name);
}

/** Reports an illegal name as invalid, so that the client does not wait for a topic that can never exist. */
export function noTopicNamed(name: string): Failure {
  const isValidName = isInternalTopic(name) || topicNameError(name) === undefined;
  return { error: isValidName ? 'unknown-topic' : 'invalid-topic' };
}
