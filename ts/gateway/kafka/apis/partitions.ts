import type { PartitionRoute } from '../../../model/ports.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';

/**
 * Builds a partition's metadata for clients. A partition whose files could not be opened is reported as having no leader
 * until they can be.
 */
export function partitionMetadata({ partition, leaderEpoch, handle }: PartitionRoute, nodeId: number) {
  const isOnline = handle >= 0;
  return {
    errorCode: isOnline ? 0 : kafkaErrors.LEADER_NOT_AVAILABLE.code,
    partitionIndex: partition,
    leaderId: isOnline ? nodeId : -1,
    leaderEpoch,
    replicaNodes: [nodeId],
    isrNodes: isOnline ? [nodeId] : [],
    offlineReplicas: isOnline ? [] : [nodeId],
  };
}
