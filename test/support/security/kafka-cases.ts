// A request for every Kafka API, with the permissions that Apache Kafka requires for it. The matrix checks Millrace against this
// list, and the differential test sends the same requests to Kafka. It does not use packages/protocol/src/security/actions.ts.

import type { TopicId } from '@millrace/protocol/ids';
import type { Api } from '@millrace/protocol/kafka/api';
import { type Encodable, type Fields, noTopicId } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { createAcls, deleteAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { heartbeat, joinGroup, leaveGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { describeCluster, describeQuorum } from '@millrace/protocol/kafka/schema/cluster';
import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  listConfigResources,
} from '@millrace/protocol/kafka/schema/configs';
import { consumerGroupDescribe, consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import { deleteGroups, describeGroups, findCoordinator, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit, offsetDelete, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { alterClientQuotas, describeClientQuotas } from '@millrace/protocol/kafka/schema/quotas';
import {
  alterPartitionReassignments,
  alterReplicaLogDirs,
  describeLogDirs,
  electLeaders,
  listPartitionReassignments,
} from '@millrace/protocol/kafka/schema/replicas';
import {
  shareAcknowledge,
  shareFetch,
  shareGroupDescribe,
  shareGroupHeartbeat,
} from '@millrace/protocol/kafka/schema/share-groups';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
} from '@millrace/protocol/kafka/schema/share-offsets';
import {
  createPartitions,
  createTopics,
  deleteRecords,
  deleteTopics,
  describeTopicPartitions,
} from '@millrace/protocol/kafka/schema/topics';
import { describeProducers, describeTransactions, listTransactions } from '@millrace/protocol/kafka/schema/transaction-admin';
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
  writeTxnMarkers,
} from '@millrace/protocol/kafka/schema/transactions';
import { alterUserScramCredentials, describeUserScramCredentials } from '@millrace/protocol/kafka/schema/users';
import { type BatchOptions, BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits } from '@millrace/protocol/records/header';
import type { Acl, Operation } from '@millrace/protocol/security/acl';
import type { KafkaSocket } from '../kafka/socket.js';
import { aclOf, anyAcl, creationOf } from './kafka-acls.js';

export interface NamedTopic {
  readonly name: string;
  readonly topicId: TopicId;
}

/** The resources that the requests name. kafka-resources.ts creates them. */
export interface Resources {
  readonly topic: NamedTopic;
  /** Has a committed offset for `topic`. */
  readonly group: string;
  readonly consumerGroup: string;
  /** Has a start offset for `topic`. */
  readonly shareGroup: string;
  /** Has been initialized. */
  readonly transactionalId: string;
  /** Exist, and are deleted by the requests. */
  readonly doomedTopics: readonly [NamedTopic, NamedTopic];
  readonly doomedGroup: string;
  /** Do not exist, and are created by the requests. */
  readonly newTopics: readonly [string, string];
}

export interface KafkaCase {
  readonly title: string;
  readonly api: Api;
  readonly versions: readonly number[];
  /** ACLs that suffice. Denying the operation of any one of them must deny the request. */
  readonly needs: readonly Acl[];
  /** Set for a listing. Its last need then hides this name instead of causing an error. */
  readonly lists?: string;
  /** What a denied client must not learn, because its request does not contain it. */
  readonly secret?: string;
  send(socket: KafkaSocket, version: number): Promise<unknown>;
}

interface CaseOptions extends Pick<KafkaCase, 'lists' | 'secret'> {
  readonly variant?: string;
  readonly from?: number;
  readonly upTo?: number;
  /** Runs first, on the same connection. */
  readonly prepare?: (socket: KafkaSocket) => Promise<unknown>;
}

function caseOf<Request extends Fields, Response extends Fields>(
  api: Api<number, Request, Response>,
  needs: readonly Acl[],
  request: NoInfer<Encodable<Request> | ((version: number) => Encodable<Request>)>,
  { variant, from = api.served[0], upTo = api.served[1], prepare, ...rest }: CaseOptions = {},
): KafkaCase {
  return {
    ...rest,
    title: variant === undefined ? api.name : `${api.name} (${variant})`,
    api: api as unknown as Api,
    versions: Array.from({ length: upTo - from + 1 }, (_, index) => from + index),
    needs,
    send: async (socket, version) => {
      await prepare?.(socket);
      return socket.request(api, version, typeof request === 'function' ? request(version) : request);
    },
  };
}

const onTopic = (name: string, operation: Operation) => aclOf('topic', name, operation);
const onGroup = (name: string, operation: Operation) => aclOf('group', name, operation);
const onTransaction = (name: string, operation: Operation) => aclOf('transactional-id', name, operation);
const onCluster = (operation: Operation) => aclOf('cluster', 'kafka-cluster', operation);

const timeoutMs = 10_000;
/** No broker has issued this ID. */
const unknownProducer = { producerId: 1 << 30, producerEpoch: 0 };

export function kafkaCases(resources: Resources): readonly KafkaCase[] {
  return [recordCases, topicCases, configCases, groupCases, offsetCases, shareCases, transactionCases, clusterCases].flatMap(
    (casesOf) => casesOf(resources),
  );
}

export function batchOf(value: string, options: BatchOptions = {}): Uint8Array {
  const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value: Buffer.from(value) }]);
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c, options);
  return bytes;
}

export function produceTo(topic: NamedTopic, value = 'a') {
  return { acks: -1, timeoutMs, topicData: [{ ...topic, partitionData: [{ index: 0, records: batchOf(value) }] }] };
}

export function fetchFrom({ name, topicId }: NamedTopic, fetchOffset = 0, maxWaitMs = 0) {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }];
  return { maxWaitMs, minBytes: 1, topics: [{ topic: name, topicId, partitions }] };
}

export function commitOf(groupId: string, topic: NamedTopic, committedOffset = 0) {
  return {
    groupId,
    memberId: '',
    topics: [{ ...topic, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] }],
  };
}

function recordCases({ topic }: Resources): readonly KafkaCase[] {
  const { name } = topic;
  return [
    caseOf(produce, [onTopic(name, 'write')], produceTo(topic), { upTo: 12 }),
    caseOf(produce, [onTopic(name, 'write')], produceTo(topic), { variant: 'by ID', from: 13, secret: name }),
    caseOf(fetch, [onTopic(name, 'read')], fetchFrom(topic), { upTo: 12 }),
    caseOf(fetch, [onTopic(name, 'read')], fetchFrom(topic), { variant: 'by ID', from: 13, secret: name }),
    caseOf(listOffsets, [onTopic(name, 'describe')], {
      replicaId: -1,
      topics: [{ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
    }),
    caseOf(offsetForLeaderEpoch, [onTopic(name, 'describe')], {
      replicaId: -1,
      topics: [{ topic: name, partitions: [{ partition: 0, leaderEpoch: 0 }] }],
    }),
    caseOf(describeProducers, [onTopic(name, 'read')], { topics: [{ name, partitionIndexes: [0] }] }),
  ];
}

function topicCases({ topic, doomedTopics, newTopics }: Resources): readonly KafkaCase[] {
  const { name, topicId } = topic;
  const [byName, byId] = doomedTopics;
  const [created, autoCreated] = newTopics;
  const describe = [onTopic(name, 'describe')];
  const withOperations = (version: number) => ({
    includeTopicAuthorizedOperations: version >= 8,
    includeClusterAuthorizedOperations: version >= 8 && version <= 10,
  });
  const deletion = [onTopic(byName.name, 'delete'), onTopic(byName.name, 'describe')];
  return [
    caseOf(metadata, describe, (version) => ({ topics: [{ name }], ...withOperations(version) }), { secret: topicId }),
    caseOf(
      metadata,
      describe,
      { topics: [{ name }], ...withOperations(10) },
      { variant: 'cluster operations', from: 10, upTo: 10 },
    ),
    caseOf(metadata, describe, { topics: [{ name: null, topicId }] }, { variant: 'by ID', from: 12, secret: name }),
    caseOf(metadata, describe, { topics: null }, { variant: 'all', from: 1, lists: name }),
    caseOf(
      metadata,
      [onTopic(autoCreated, 'describe'), onTopic(autoCreated, 'create')],
      { topics: [{ name: autoCreated }] },
      { variant: 'automatic creation' },
    ),
    caseOf(describeTopicPartitions, describe, { topics: [{ name }] }, { secret: topicId }),
    caseOf(describeTopicPartitions, describe, { topics: [] }, { variant: 'all', lists: name }),
    caseOf(createTopics, [onTopic(created, 'create')], {
      topics: [{ name: created, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
    }),
    caseOf(createPartitions, [onTopic(byName.name, 'alter')], {
      topics: [{ name: byName.name, count: 2, assignments: null }],
      timeoutMs,
      validateOnly: false,
    }),
    caseOf(deleteRecords, [onTopic(byName.name, 'delete')], {
      topics: [{ name: byName.name, partitions: [{ partitionIndex: 0, offset: -1 }] }],
      timeoutMs,
    }),
    caseOf(deleteTopics, deletion, (version) => ({
      timeoutMs,
      ...(version < 6 ? { topicNames: [byName.name] } : { topics: [{ name: byName.name, topicId: noTopicId }] }),
    })),
    caseOf(
      deleteTopics,
      [onTopic(byId.name, 'delete')],
      { timeoutMs, topics: [{ topicId: byId.topicId }] },
      { variant: 'by ID', from: 6 },
    ),
  ];
}

function configCases({ topic, group }: Resources): readonly KafkaCase[] {
  const kinds = [
    { variant: 'topic', resourceType: 2, resourceName: topic.name, name: 'retention.ms', on: onTopic },
    { variant: 'group', resourceType: 32, resourceName: group, name: 'consumer.session.timeout.ms', on: onGroup },
    {
      variant: 'cluster',
      resourceType: 4,
      resourceName: '',
      name: 'log.retention.ms',
      on: (_: string, operation: Operation) => onCluster(operation),
    },
  ];
  return kinds.flatMap(({ variant, name, on, ...resource }) => {
    const needs = (operation: Operation) => [on(resource.resourceName, operation)];
    const value = variant === 'group' ? '50000' : '86400001';
    const alteration = { resources: [{ ...resource, configs: [{ name, value, configOperation: 0 }] }], validateOnly: false };
    return [
      caseOf(describeConfigs, needs('describe-configs'), { resources: [{ ...resource, configurationKeys: null }] }, { variant }),
      caseOf(alterConfigs, needs('alter-configs'), alteration, { variant }),
      caseOf(incrementalAlterConfigs, needs('alter-configs'), alteration, { variant }),
    ];
  });
}

function findOf(keyType: number, key: string) {
  return (version: number) => (version < 4 ? { keyType, key } : { keyType, coordinatorKeys: [key] });
}

function groupCases({ topic, group: groupId, consumerGroup, doomedGroup }: Resources): readonly KafkaCase[] {
  const [read, describe] = [[onGroup(groupId, 'read')], [onGroup(groupId, 'describe')]];
  const member = { groupId, memberId: 'unknown', generationId: 1 };
  const protocols = [{ name: 'range', metadata: new Uint8Array(0) }];
  const joining = {
    groupId: consumerGroup,
    memberId: 'member',
    memberEpoch: 0,
    rebalanceTimeoutMs: timeoutMs,
    topicPartitions: [],
  };
  return [
    caseOf(findCoordinator, describe, findOf(0, groupId), { variant: 'group' }),
    caseOf(joinGroup, read, { ...member, sessionTimeoutMs: 10_000, protocolType: 'consumer', protocols }),
    caseOf(syncGroup, read, { ...member, protocolType: 'consumer', protocolName: 'range', assignments: [] }),
    caseOf(heartbeat, read, member),
    caseOf(leaveGroup, read, (version) => (version < 3 ? member : { groupId, members: [member] })),
    caseOf(describeGroups, describe, (version) => ({ groups: [groupId], includeAuthorizedOperations: version >= 3 })),
    caseOf(listGroups, describe, {}, { lists: groupId }),
    caseOf(deleteGroups, [onGroup(doomedGroup, 'delete')], { groupsNames: [doomedGroup] }),
    caseOf(consumerGroupHeartbeat, [onGroup(consumerGroup, 'read'), onTopic(topic.name, 'describe')], {
      ...joining,
      subscribedTopicNames: [topic.name],
    }),
    caseOf(consumerGroupDescribe, describe, { groupIds: [groupId], includeAuthorizedOperations: true }),
  ];
}

function offsetCases({ topic, group: groupId }: Resources): readonly KafkaCase[] {
  const { name } = topic;
  const [commit, describe] = (['read', 'describe'] as const).map((operation) => [
    onGroup(groupId, operation),
    onTopic(name, operation),
  ]) as [Acl[], Acl[]];
  const fetchOf = (topics: readonly (NamedTopic & { partitionIndexes: number[] })[] | null) => (version: number) =>
    version < 8 ? { groupId, topics } : { groups: [{ groupId, topics }] };
  return [
    caseOf(offsetCommit, commit, commitOf(groupId, topic, 1), { upTo: 9 }),
    caseOf(offsetCommit, commit, commitOf(groupId, topic, 1), { variant: 'by ID', from: 10, secret: name }),
    caseOf(offsetFetch, describe, fetchOf([{ ...topic, partitionIndexes: [0] }])),
    caseOf(offsetFetch, describe, fetchOf(null), { variant: 'all', from: 2, upTo: 9, lists: name }),
    caseOf(offsetDelete, [onGroup(groupId, 'delete'), onTopic(name, 'read')], {
      groupId,
      topics: [{ name, partitions: [{ partitionIndex: 0 }] }],
    }),
  ];
}

export function shareOffsetOf(groupId: string, topicName: string, startOffset = 0) {
  return { groupId, topics: [{ topicName, partitions: [{ partitionIndex: 0, startOffset }] }] };
}

function shareCases({ topic: { name, topicId }, shareGroup: groupId }: Resources): readonly KafkaCase[] {
  const [read, describe] = (['read', 'describe'] as const).map((operation) => [
    onGroup(groupId, operation),
    onTopic(name, operation),
  ]) as [Acl[], Acl[]];
  const member = { groupId, memberId: 'AAAAAAAAAAAAAAAAAAAAAw' };
  const topicsWith = (acknowledgementBatches: { firstOffset: number; lastOffset: number; acknowledgeTypes: number[] }[]) => [
    { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] },
  ];
  const limits = { maxWaitMs: 0, minBytes: 0, maxRecords: 1, batchSize: 1 };
  const opening = { ...member, ...limits, shareSessionEpoch: 0, topics: topicsWith([]), forgottenTopicsData: [] };
  const acknowledgement = {
    ...member,
    shareSessionEpoch: -1,
    topics: topicsWith([{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [2] }]),
  };
  const leaving = { ...member, memberEpoch: -1, subscribedTopicNames: [name] };
  return [
    caseOf(
      describeShareGroupOffsets,
      describe,
      { groups: [{ groupId, topics: [{ topicName: name, partitions: [0] }] }] },
      { secret: topicId },
    ),
    caseOf(describeShareGroupOffsets, describe, { groups: [{ groupId, topics: null }] }, { variant: 'all', lists: name }),
    caseOf(alterShareGroupOffsets, read, shareOffsetOf(groupId, name, 1), { secret: topicId }),
    caseOf(shareGroupDescribe, [onGroup(groupId, 'describe')], { groupIds: [groupId], includeAuthorizedOperations: true }),
    caseOf(shareGroupHeartbeat, [onGroup(groupId, 'read'), onTopic(name, 'describe')], leaving),
    caseOf(shareFetch, read, opening, { secret: name }),
    caseOf(shareAcknowledge, read, acknowledgement, {
      secret: name,
      prepare: (socket) => socket.request(shareFetch, 1, opening),
    }),
    caseOf(
      deleteShareGroupOffsets,
      [onGroup(groupId, 'delete'), onTopic(name, 'read')],
      { groupId, topics: [{ topicName: name }] },
      { secret: topicId },
    ),
  ];
}

function transactionCases({ topic, group: groupId, transactionalId }: Resources): readonly KafkaCase[] {
  const { name } = topic;
  const [write, describe] = [onTransaction(transactionalId, 'write'), onTransaction(transactionalId, 'describe')];
  const producer = { transactionalId, ...unknownProducer };
  const records = batchOf('a', {
    producerId: BigInt(unknownProducer.producerId),
    producerEpoch: 0,
    baseSequence: 0,
    attributes: attributeBits.transactional,
  });
  const topicData = [{ ...topic, partitionData: [{ index: 0, records }] }];
  const marker = { ...unknownProducer, transactionResult: false, coordinatorEpoch: 0, topics: [{ name, partitionIndexes: [0] }] };
  return [
    caseOf(findCoordinator, [describe], findOf(1, transactionalId), { variant: 'transaction', from: 1 }),
    caseOf(initProducerId, [write], { transactionalId, transactionTimeoutMs: timeoutMs }),
    caseOf(
      initProducerId,
      [onTopic('*', 'write')],
      { transactionalId: null, transactionTimeoutMs: timeoutMs },
      { variant: 'idempotent' },
    ),
    caseOf(
      produce,
      [write, onTopic(name, 'write')],
      { transactionalId, acks: -1, timeoutMs, topicData },
      { variant: 'transactional' },
    ),
    caseOf(addPartitionsToTxn, [write, onTopic(name, 'write')], {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: unknownProducer.producerId,
      v3AndBelowProducerEpoch: 0,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    }),
    caseOf(addOffsetsToTxn, [write, onGroup(groupId, 'read')], { ...producer, groupId }),
    caseOf(txnOffsetCommit, [write, onGroup(groupId, 'read'), onTopic(name, 'read')], {
      ...producer,
      ...commitOf(groupId, topic, 1),
    }),
    caseOf(endTxn, [write], { ...producer, committed: true }),
    caseOf(writeTxnMarkers, [onCluster('alter')], { markers: [marker] }),
    caseOf(describeTransactions, [describe], { transactionalIds: [transactionalId] }),
    caseOf(listTransactions, [describe], { stateFilters: [], producerIdFilters: [] }, { lists: transactionalId }),
  ];
}

function clusterCases({ topic }: Resources): readonly KafkaCase[] {
  const [describe, alter] = [[onCluster('describe')], [onCluster('alter')]];
  const bystander = aclOf('topic', 'unrelated', 'read', { principal: 'User:bystander' });
  return [
    caseOf(apiVersions, [], { clientSoftwareName: 'test', clientSoftwareVersion: '1' }),
    caseOf(describeCluster, [], { includeClusterAuthorizedOperations: true }),
    caseOf(describeAcls, describe, anyAcl, { secret: '"principal":' }),
    caseOf(createAcls, alter, { creations: [creationOf(bystander)] }),
    caseOf(deleteAcls, alter, { filters: [{ ...anyAcl, principalFilter: bystander.principal }] }),
    caseOf(describeLogDirs, describe, { topics: null }, { from: 3, secret: topic.name }),
    caseOf(describeLogDirs, describe, { topics: null }, { variant: 'without an error code', upTo: 2, lists: topic.name }),
    caseOf(electLeaders, alter, { topicPartitions: [{ topic: topic.name, partitions: [0] }] }),
    caseOf(alterReplicaLogDirs, alter, { dirs: [{ path: '/', topics: [{ name: topic.name, partitions: [0] }] }] }),
    caseOf(alterPartitionReassignments, alter, {
      topics: [{ name: topic.name, partitions: [{ partitionIndex: 0, replicas: [1] }] }],
    }),
    caseOf(listPartitionReassignments, describe, {}),
    caseOf(describeQuorum, describe, { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }),
    caseOf(listConfigResources, [onCluster('describe-configs')], {}, { secret: topic.name }),
    caseOf(describeUserScramCredentials, describe, { users: [] }, { secret: 'admin' }),
    caseOf(describeClientQuotas, [onCluster('describe-configs')], { components: [], strict: false }),
    caseOf(alterClientQuotas, [onCluster('alter-configs')], {
      entries: [
        {
          entity: [{ entityType: 'user', entityName: 'bystander' }],
          ops: [{ key: 'producer_byte_rate', value: 1, remove: false }],
        },
      ],
      validateOnly: false,
    }),
    caseOf(alterUserScramCredentials, alter, { deletions: [{ name: 'bystander', mechanism: 1 }], upsertions: [] }),
  ];
}
