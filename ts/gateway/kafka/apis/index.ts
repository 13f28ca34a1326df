import { produceHandler } from './00-produce.js';
import { fetchHandler } from './01-fetch.js';
import { listOffsetsHandler } from './02-list-offsets.js';
import { metadataHandler } from './03-metadata.js';
import { apiVersionsHandler } from './18-api-versions.js';
import { offsetForLeaderEpochHandler } from './23-offset-for-leader-epoch.js';
import { createAclsHandler, deleteAclsHandler, describeAclsHandler } from './acls.js';
import { heartbeatHandler, joinGroupHandler, leaveGroupHandler, syncGroupHandler } from './classic-groups.js';
import { describeClusterHandler, describeQuorumHandler } from './cluster.js';
import {
  alterConfigsHandler,
  describeConfigsHandler,
  incrementalAlterConfigsHandler,
  listConfigResourcesHandler,
} from './configs.js';
import { consumerGroupDescribeHandler, consumerGroupHeartbeatHandler } from './consumer-groups.js';
import { deleteGroupsHandler, describeGroupsHandler, findCoordinatorHandler, listGroupsHandler } from './group-admin.js';
import type { ApiHandler } from './handler.js';
import { saslAuthenticateHandler, saslHandshakeHandler } from './login.js';
import { offsetCommitHandler, offsetDeleteHandler, offsetFetchHandler } from './offsets.js';
import { alterClientQuotasHandler, describeClientQuotasHandler } from './quotas.js';
import {
  alterPartitionReassignmentsHandler,
  alterReplicaLogDirsHandler,
  describeLogDirsHandler,
  electLeadersHandler,
  listPartitionReassignmentsHandler,
} from './replicas.js';
import {
  shareAcknowledgeHandler,
  shareFetchHandler,
  shareGroupDescribeHandler,
  shareGroupHeartbeatHandler,
} from './share-groups.js';
import {
  alterShareGroupOffsetsHandler,
  deleteShareGroupOffsetsHandler,
  describeShareGroupOffsetsHandler,
} from './share-offsets.js';
import {
  createPartitionsHandler,
  createTopicsHandler,
  deleteRecordsHandler,
  deleteTopicsHandler,
  describeTopicPartitionsHandler,
} from './topics.js';
import { describeProducersHandler, describeTransactionsHandler, listTransactionsHandler } from './transaction-admin.js';
import {
  addOffsetsToTxnHandler,
  addPartitionsToTxnHandler,
  endTxnHandler,
  initProducerIdHandler,
  txnOffsetCommitHandler,
  writeTxnMarkersHandler,
} from './transactions.js';
import { alterUserScramCredentialsHandler, describeUserScramCredentialsHandler } from './users.js';

const others: readonly ApiHandler[] = [
  produceHandler,
  fetchHandler,
  listOffsetsHandler,
  metadataHandler,
  saslHandshakeHandler,
  createTopicsHandler,
  deleteTopicsHandler,
  deleteRecordsHandler,
  initProducerIdHandler,
  offsetForLeaderEpochHandler,
  describeAclsHandler,
  createAclsHandler,
  deleteAclsHandler,
  describeConfigsHandler,
  alterConfigsHandler,
  alterReplicaLogDirsHandler,
  describeLogDirsHandler,
  saslAuthenticateHandler,
  createPartitionsHandler,
  incrementalAlterConfigsHandler,
  electLeadersHandler,
  alterPartitionReassignmentsHandler,
  listPartitionReassignmentsHandler,
  describeClientQuotasHandler,
  alterClientQuotasHandler,
  describeUserScramCredentialsHandler,
  alterUserScramCredentialsHandler,
  describeQuorumHandler,
  describeClusterHandler,
  describeProducersHandler,
  listConfigResourcesHandler,
  describeTopicPartitionsHandler,
  addPartitionsToTxnHandler,
  addOffsetsToTxnHandler,
  endTxnHandler,
  writeTxnMarkersHandler,
  describeTransactionsHandler,
  listTransactionsHandler,
  offsetCommitHandler,
  txnOffsetCommitHandler,
  offsetFetchHandler,
  findCoordinatorHandler,
  joinGroupHandler,
  heartbeatHandler,
  leaveGroupHandler,
  syncGroupHandler,
  describeGroupsHandler,
  listGroupsHandler,
  deleteGroupsHandler,
  offsetDeleteHandler,
  consumerGroupHeartbeatHandler,
  consumerGroupDescribeHandler,
  shareGroupHeartbeatHandler,
  shareGroupDescribeHandler,
  shareFetchHandler,
  shareAcknowledgeHandler,
  describeShareGroupOffsetsHandler,
  alterShareGroupOffsetsHandler,
  deleteShareGroupOffsetsHandler,
];

/** The handlers of all supported Kafka APIs, by API key. */
export const handlers: ReadonlyMap<number, ApiHandler> = new Map(
  [...others, apiVersionsHandler(others)].map((each) => [each.api.key, each] as const),
);
