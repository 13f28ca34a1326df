import type { Api } from './api.js';
import { produce } from './schema/00-produce.js';
import { fetch } from './schema/01-fetch.js';
import { listOffsets } from './schema/02-list-offsets.js';
import { metadata } from './schema/03-metadata.js';
import { offsetCommit } from './schema/08-offset-commit.js';
import { offsetFetch } from './schema/09-offset-fetch.js';
import { findCoordinator } from './schema/10-find-coordinator.js';
import { joinGroup } from './schema/11-join-group.js';
import { heartbeat } from './schema/12-heartbeat.js';
import { leaveGroup } from './schema/13-leave-group.js';
import { syncGroup } from './schema/14-sync-group.js';
import { describeGroups } from './schema/15-describe-groups.js';
import { listGroups } from './schema/16-list-groups.js';
import { saslHandshake } from './schema/17-sasl-handshake.js';
import { apiVersions } from './schema/18-api-versions.js';
import { createTopics } from './schema/19-create-topics.js';
import { deleteTopics } from './schema/20-delete-topics.js';
import { deleteRecords } from './schema/21-delete-records.js';
import { initProducerId } from './schema/22-init-producer-id.js';
import { offsetForLeaderEpoch } from './schema/23-offset-for-leader-epoch.js';
import { addPartitionsToTxn } from './schema/24-add-partitions-to-txn.js';
import { addOffsetsToTxn } from './schema/25-add-offsets-to-txn.js';
import { endTxn } from './schema/26-end-txn.js';
import { writeTxnMarkers } from './schema/27-write-txn-markers.js';
import { txnOffsetCommit } from './schema/28-txn-offset-commit.js';
import { describeAcls } from './schema/29-describe-acls.js';
import { createAcls } from './schema/30-create-acls.js';
import { deleteAcls } from './schema/31-delete-acls.js';
import { describeConfigs } from './schema/32-describe-configs.js';
import { alterConfigs } from './schema/33-alter-configs.js';
import { alterReplicaLogDirs } from './schema/34-alter-replica-log-dirs.js';
import { describeLogDirs } from './schema/35-describe-log-dirs.js';
import { saslAuthenticate } from './schema/36-sasl-authenticate.js';
import { createPartitions } from './schema/37-create-partitions.js';
import { deleteGroups } from './schema/42-delete-groups.js';
import { electLeaders } from './schema/43-elect-leaders.js';
import { incrementalAlterConfigs } from './schema/44-incremental-alter-configs.js';
import { alterPartitionReassignments } from './schema/45-alter-partition-reassignments.js';
import { listPartitionReassignments } from './schema/46-list-partition-reassignments.js';
import { offsetDelete } from './schema/47-offset-delete.js';
import { describeClientQuotas } from './schema/48-describe-client-quotas.js';
import { alterClientQuotas } from './schema/49-alter-client-quotas.js';
import { describeUserScramCredentials } from './schema/50-describe-user-scram-credentials.js';
import { alterUserScramCredentials } from './schema/51-alter-user-scram-credentials.js';
import { describeQuorum } from './schema/55-describe-quorum.js';
import { describeCluster } from './schema/60-describe-cluster.js';
import { describeProducers } from './schema/61-describe-producers.js';
import { describeTransactions } from './schema/65-describe-transactions.js';
import { listTransactions } from './schema/66-list-transactions.js';
import { consumerGroupHeartbeat } from './schema/68-consumer-group-heartbeat.js';
import { consumerGroupDescribe } from './schema/69-consumer-group-describe.js';
import { listConfigResources } from './schema/74-list-config-resources.js';
import { describeTopicPartitions } from './schema/75-describe-topic-partitions.js';
import { shareGroupHeartbeat } from './schema/76-share-group-heartbeat.js';
import { shareGroupDescribe } from './schema/77-share-group-describe.js';
import { shareFetch } from './schema/78-share-fetch.js';
import { shareAcknowledge } from './schema/79-share-acknowledge.js';
import { describeShareGroupOffsets } from './schema/90-describe-share-group-offsets.js';
import { alterShareGroupOffsets } from './schema/91-alter-share-group-offsets.js';
import { deleteShareGroupOffsets } from './schema/92-delete-share-group-offsets.js';

/** Every API that has a schema, ordered by key. The tuple type lets dispatch tables be checked for completeness. */
export const apis = [
  produce,
  fetch,
  listOffsets,
  metadata,
  offsetCommit,
  offsetFetch,
  findCoordinator,
  joinGroup,
  heartbeat,
  leaveGroup,
  syncGroup,
  describeGroups,
  listGroups,
  saslHandshake,
  apiVersions,
  createTopics,
  deleteTopics,
  deleteRecords,
  initProducerId,
  offsetForLeaderEpoch,
  addPartitionsToTxn,
  addOffsetsToTxn,
  endTxn,
  writeTxnMarkers,
  txnOffsetCommit,
  describeAcls,
  createAcls,
  deleteAcls,
  describeConfigs,
  alterConfigs,
  alterReplicaLogDirs,
  describeLogDirs,
  saslAuthenticate,
  createPartitions,
  deleteGroups,
  electLeaders,
  incrementalAlterConfigs,
  alterPartitionReassignments,
  listPartitionReassignments,
  offsetDelete,
  describeClientQuotas,
  alterClientQuotas,
  describeUserScramCredentials,
  alterUserScramCredentials,
  describeQuorum,
  describeCluster,
  describeProducers,
  describeTransactions,
  listTransactions,
  consumerGroupHeartbeat,
  consumerGroupDescribe,
  listConfigResources,
  describeTopicPartitions,
  shareGroupHeartbeat,
  shareGroupDescribe,
  shareFetch,
  shareAcknowledge,
  describeShareGroupOffsets,
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
] as const satisfies readonly Api[];

const byKey: ReadonlyMap<number, Api> = new Map<number, Api>(apis.map((api) => [api.key, api]));

export function apiOf(key: number): Api | undefined {
  return byKey.get(key);
}
