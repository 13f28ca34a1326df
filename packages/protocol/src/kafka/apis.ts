import type { Api } from './api.js';
import { produce } from './schema/00-produce.js';
import { fetch } from './schema/01-fetch.js';
import { listOffsets } from './schema/02-list-offsets.js';
import { metadata } from './schema/03-metadata.js';
import { apiVersions } from './schema/18-api-versions.js';
import { offsetForLeaderEpoch } from './schema/23-offset-for-leader-epoch.js';
import { createAcls, deleteAcls, describeAcls } from './schema/acls.js';
import { heartbeat, joinGroup, leaveGroup, syncGroup } from './schema/classic-groups.js';
import { describeCluster, describeQuorum } from './schema/cluster.js';
import { alterConfigs, describeConfigs, incrementalAlterConfigs, listConfigResources } from './schema/configs.js';
import { consumerGroupDescribe, consumerGroupHeartbeat } from './schema/consumer-groups.js';
import { deleteGroups, describeGroups, findCoordinator, listGroups } from './schema/group-admin.js';
import { saslAuthenticate, saslHandshake } from './schema/login.js';
import { offsetCommit, offsetDelete, offsetFetch } from './schema/offsets.js';
import { alterClientQuotas, describeClientQuotas } from './schema/quotas.js';
import {
  alterPartitionReassignments,
  alterReplicaLogDirs,
  describeLogDirs,
  electLeaders,
  listPartitionReassignments,
} from './schema/replicas.js';
import { shareAcknowledge, shareFetch, shareGroupDescribe, shareGroupHeartbeat } from './schema/share-groups.js';
import { alterShareGroupOffsets, deleteShareGroupOffsets, describeShareGroupOffsets } from './schema/share-offsets.js';
import { createPartitions, createTopics, deleteRecords, deleteTopics, describeTopicPartitions } from './schema/topics.js';
import { describeProducers, describeTransactions, listTransactions } from './schema/transaction-admin.js';
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
  writeTxnMarkers,
} from './schema/transactions.js';
import { alterUserScramCredentials, describeUserScramCredentials } from './schema/users.js';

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
