// The access rule of every WebSocket request. The table's type has a required field for each, and table.ts applies the rule before
// it starts a handler. test/e2e/security/web-matrix.test.ts checks every row against a running node.

import { topicIdOf } from '@millrace/protocol/ids';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { toAbort } from '../../authorization/web-rules.js';
import type { BodyOf, MessageContext } from './handler.js';
import type { RequestName } from './names.js';

/**
 * - A function returns the actions that the request needs. If one is denied, the request fails and the handler never sees it.
 * - `per-resource`: the handler checks each resource through its `access`, and serves the allowed ones.
 * - `own-state`: the request concerns only this connection. Its subscriptions and members were authorized when they started, and
 *   are checked again whenever the ACLs change.
 */
export type AccessRule<Body> = 'own-state' | 'per-resource' | ((body: Body, context: MessageContext) => readonly Action[]);

interface Subscriber {
  readonly groupId: string;
  readonly topics?: readonly string[] | undefined;
}

/** A member names several topics at once, so its error must say which one was denied. */
const named = (action: Action): Action => ({ ...action, isNamedByClient: true });

/** As in Kafka, the records are authorized separately, when the member subscribes to its partitions. */
export const toJoinGroup = ({ groupId, topics = [] }: Subscriber) => [
  actions.joinGroup(groupId),
  ...topics.map(actions.describeTopic),
];

export const toJoinQueue = ({ groupId, topics = [] }: Subscriber) => [actions.joinGroup(groupId), ...topics.map(actions.consume)];

function toHoldRecords(groupId: string, held: readonly { readonly topicId: Uint8Array }[], { operations }: MessageContext) {
  const ids = new Set(held.flatMap(({ topicId }) => topicIdOf(topicId) ?? []));
  return toJoinQueue({ groupId, topics: [...ids].flatMap((id) => operations.routing.view.topicById(id)?.name ?? []) });
}

const distinctTopics = (items: readonly { readonly topic: string }[]) => [...new Set(items.map(({ topic }) => topic))];

const toCommit = ({ groupId, offsets }: BodyOf<'commitOffsets'>) => [
  actions.joinGroup(groupId),
  ...distinctTopics(offsets).map(actions.consume),
];

export const accessRules: { readonly [Name in RequestName]: AccessRule<BodyOf<Name>> } = {
  ping: 'own-state',
  refreshLogin: 'own-state',
  // A token can never do more than its issuer, so a permission is needed only to name a subject.
  issueToken: 'per-resource',
  revokeSubject: 'per-resource',

  produce: 'per-resource',
  allocateProducer: () => [actions.allocateProducer],
  // An import bypasses the topic's rules and can forge any producer's batches.
  importBatches: ({ topic }) => [actions.alterCluster, actions.produce(topic)],
  listOpenTransactions: ({ topic }) => [actions.describeProducers(topic)],

  // This and `getRecord` are authorized together with their keys. See `Access.checkFiltered`.
  subscribe: 'per-resource',
  unsubscribe: 'own-state',
  credit: 'own-state',
  fetch: ({ topic }) => [actions.consume(topic)],
  getRecord: 'per-resource',
  listOffsets: ({ topic }) => [actions.describeTopic(topic)],
  deleteRecords: ({ topic }) => [actions.deleteRecords(topic)],

  metadata: 'per-resource',
  createTopic: ({ name }) => [actions.createTopic(name)],
  deleteTopic: ({ name }) => [actions.deleteTopic(name)],
  addPartitions: ({ name }) => [actions.addPartitions(name)],
  alterTopic: ({ name }) => [actions.alterTopicConfigs(name)],
  describeTopic: ({ name }) => [actions.describeTopic(name)],
  describeNode: () => [actions.describeCluster],
  describeCluster: () => [actions.describeCluster],
  electLeaders: () => [actions.alterCluster],

  initTransactions: ({ transactionalId }) => [actions.transact(transactionalId)],
  sendOffsets: (body) => [actions.transact(body.transactionalId), ...toCommit(body)],
  endTransaction: ({ transactionalId }) => [actions.transact(transactionalId)],
  fetchOffsets: ({ groupId, topics }) => [actions.describeGroup(groupId), ...distinctTopics(topics).map(actions.describeTopic)],
  listTransactions: 'per-resource',
  describeTransaction: ({ transactionalId }) => [actions.describeTransaction(transactionalId)],
  abortTransaction: (body) => [body.target === 'transactionalId' ? toAbort(body.transactionalId) : actions.abortTransaction],

  joinGroup: (body) => toJoinGroup(body).map(named),
  groupHeartbeat: 'own-state',
  // A member that has lost its permission can still leave, so that its partitions move at once.
  leaveGroup: ({ groupId, memberId }, { members }) => (members.groupOf(memberId) === groupId ? [] : [actions.joinGroup(groupId)]),
  commitOffsets: toCommit,
  commitProgress: ({ groupId, topic }) => [actions.joinGroup(groupId), actions.consume(topic)],
  findServer: ({ topic }) => [actions.describeTopic(topic)],
  listGroups: 'per-resource',
  describeGroup: ({ groupId }) => [actions.describeGroup(groupId)],
  // The operation checks the topics, because the request need not name them.
  resetGroupOffsets: ({ groupId }) => [actions.joinGroup(groupId)],
  deleteGroup: ({ groupId }) => [actions.deleteGroup(groupId)],
  describeGroupConfigs: ({ groupId }) => [actions.describeGroupConfigs(groupId)],
  alterGroupConfigs: ({ groupId }) => [actions.alterGroupConfigs(groupId)],

  listQuotas: () => [actions.describeClusterConfigs],
  setQuotas: () => [actions.alterClusterConfigs],

  joinQueue: (body) => toJoinQueue(body).map(named),
  acquire: 'own-state',
  acknowledge: ({ groupId, ranges }, context) => toHoldRecords(groupId, ranges, context),
  queueHeartbeat: ({ groupId, partitions }, context) => toHoldRecords(groupId, partitions, context),
  leaveQueue: ({ groupId }) => [actions.joinGroup(groupId)],

  listUsers: () => [actions.describeCluster],
  createUser: () => [actions.alterCluster],
  setUserPassword: () => [actions.alterCluster],
  deleteUser: () => [actions.alterCluster],
  revokeTokens: () => [actions.alterCluster],
  createAcls: () => [actions.alterCluster],
  listAcls: () => [actions.describeCluster],
  deleteAcls: () => [actions.alterCluster],
  explainAccess: () => [actions.describeCluster],
};

/**
 * The requests that are not administration (../../authorization/administration.ts). Streams and Connect are applications too. They
 * create and trim their own topics, and manage their own groups and transactions.
 */
export const applicationRequests: ReadonlySet<RequestName> = new Set<RequestName>([
  ...(['ping', 'refreshLogin', 'issueToken', 'revokeSubject'] as const),
  ...(['produce', 'allocateProducer', 'subscribe', 'unsubscribe', 'credit', 'fetch', 'getRecord', 'listOffsets'] as const),
  ...(['metadata', 'describeTopic', 'createTopic', 'addPartitions', 'deleteRecords'] as const),
  ...(['initTransactions', 'sendOffsets', 'endTransaction', 'listTransactions', 'abortTransaction'] as const),
  ...(['joinGroup', 'groupHeartbeat', 'leaveGroup', 'commitOffsets', 'fetchOffsets'] as const),
  ...(['describeGroup', 'resetGroupOffsets', 'deleteGroup', 'describeGroupConfigs', 'alterGroupConfigs'] as const),
  ...(['joinQueue', 'acquire', 'acknowledge', 'queueHeartbeat', 'leaveQueue', 'commitProgress', 'findServer'] as const),
]);
