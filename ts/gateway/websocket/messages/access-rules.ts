// The access rule of every WebSocket request. The table's type has a required field for each, and dispatch.ts applies the rule
// before it starts a handler. test/e2e/security/web-matrix.test.ts checks every row against a running node.

import { topicIdOf } from '@millrace/protocol/ids';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { BodyName } from '../session.js';
import type { BodyOf, MessageContext } from './handler.js';

/** Every request type except Hello, which the session handles. */
export type RequestName = Exclude<BodyName, 'hello'>;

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

  produce: 'per-resource',
  allocateProducer: () => [actions.allocateProducer],
  // An import bypasses the topic's rules and can forge any producer's batches.
  importBatches: ({ topic }) => [actions.alterCluster, actions.produce(topic)],
  listOpenTransactions: ({ topic }) => [actions.describeProducers(topic)],

  // This, `openTable`, `getRecord` and `history` are authorized together with their keys. See `Access.checkFiltered`.
  subscribe: 'per-resource',
  unsubscribe: 'own-state',
  credit: 'own-state',
  openTable: 'per-resource',
  syncTable: 'own-state',
  fetch: ({ topic }) => [actions.consume(topic)],
  getRecord: 'per-resource',
  writeRecord: 'per-resource',
  history: 'per-resource',
  listOffsets: ({ topic }) => [actions.describeTopic(topic)],
  deleteRecords: ({ topic }) => [actions.deleteRecords(topic)],

  // Each operation declares its own rule, and whether it is for applications.
  admin: 'per-resource',
  metadata: 'per-resource',
  createTopic: ({ name }) => [actions.createTopic(name)],
  describeTopic: ({ name }) => [actions.describeTopic(name)],

  initTransactions: ({ transactionalId }) => [actions.transact(transactionalId)],
  sendOffsets: (body) => [actions.transact(body.transactionalId), ...toCommit(body)],
  endTransaction: ({ transactionalId }) => [actions.transact(transactionalId)],
  fetchOffsets: ({ groupId, topics }) => [actions.describeGroup(groupId), ...distinctTopics(topics).map(actions.describeTopic)],

  joinGroup: (body) => toJoinGroup(body).map(named),
  groupHeartbeat: 'own-state',
  // A member that has lost its permission can still leave, so that its partitions move at once.
  leaveGroup: ({ groupId, memberId }, { members }) => (members.groupOf(memberId) === groupId ? [] : [actions.joinGroup(groupId)]),
  commitOffsets: toCommit,
  commitProgress: ({ groupId, topic }) => [actions.joinGroup(groupId), actions.consume(topic)],
  findServer: ({ topic }) => [actions.describeTopic(topic)],

  joinQueue: (body) => toJoinQueue(body).map(named),
  acquire: 'own-state',
  acknowledge: ({ groupId, ranges }, context) => toHoldRecords(groupId, ranges, context),
  queueHeartbeat: ({ groupId, partitions }, context) => toHoldRecords(groupId, partitions, context),
  leaveQueue: ({ groupId }) => [actions.joinGroup(groupId)],
};

/** The names of all request types. They are listed here so that code which sizes the metrics need not import the handlers. */
export const requestNames = Object.keys(accessRules) as readonly RequestName[];

/**
 * The requests that are not administration (../../authorization/administration.ts). Streams and Connect are applications too.
 * They create and trim their own topics.
 */
export const applicationRequests: ReadonlySet<RequestName> = new Set<RequestName>([
  ...(['ping', 'refreshLogin', 'openTable', 'syncTable', 'writeRecord', 'history'] as const),
  ...(['produce', 'allocateProducer', 'subscribe', 'unsubscribe', 'credit', 'fetch', 'getRecord', 'listOffsets'] as const),
  ...(['admin', 'metadata', 'describeTopic', 'createTopic', 'deleteRecords'] as const),
  ...(['initTransactions', 'sendOffsets', 'endTransaction'] as const),
  ...(['joinGroup', 'groupHeartbeat', 'leaveGroup', 'commitOffsets', 'fetchOffsets'] as const),
  ...(['joinQueue', 'acquire', 'acknowledge', 'queueHeartbeat', 'leaveQueue', 'commitProgress', 'findServer'] as const),
]);
