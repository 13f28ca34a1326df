// Says which ACL permission each kind of request needs. Producing to `orders`, for example, needs `actions.produce('orders')`:
// the operation `write` on that topic.
//
// A token can be limited to some keys of a topic. A *visitor* is an untrusted client with such a limited token, typically a web
// page. A *state topic* is a compacted topic whose *rows* are the latest record of each key.

import { auditTopic } from '../internal-topics.js';
import { clusterResourceName, type Operation, type ResourceType } from './acl.js';

/** An operation on a resource, which the authorizer allows or denies. */
export interface Action {
  readonly operation: Operation;
  readonly resourceType: ResourceType;
  /** `undefined` asks whether the operation is allowed on at least one resource of the type. */
  readonly resourceName: string | undefined;
  /** Set if the client itself sent the name, so that a denial may repeat it. */
  readonly isNamedByClient?: boolean;
  /** Set if the request is restricted to the keys that a token allows. Otherwise a token that is limited to keys is denied. */
  readonly checksKeys?: boolean;
  /** Set if a read returns no replaced, deleted or expired row. Otherwise a visitor needs `history` on a state topic. */
  readonly isCurrentOnly?: boolean;
  /** Another action that suffices instead. */
  readonly alternative?: Action;
}

const on =
  (resourceType: ResourceType, operation: Operation) =>
  (resourceName: string): Action => ({ operation, resourceType, resourceName });

const onCluster = (operation: Operation): Action => on('cluster', operation)(clusterResourceName);

/** The subjects `orders-key` and `orders-value` follow the topic `orders`. Any other counts as a topic of its own name. */
const onSubject =
  (operation: Operation) =>
  (subject: string): Action => ({ ...on('topic', operation)(subject.replace(/(?<=.)-(key|value)$/, '')), isNamedByClient: true });

const describeAny = (resourceType: ResourceType): Action => ({
  operation: 'describe',
  resourceType,
  resourceName: undefined,
  alternative: onCluster('describe'),
});

/**
 * What each kind of request needs, as in Apache Kafka. Kafka handlers, WebSocket messages and HTTP routes all take their
 * actions from here. A request that touches several resources needs an action for each.
 */
export const actions = {
  produce: on('topic', 'write'),
  /** Fetching, subscribing, acquiring and acknowledging. Also needed to commit, reset or delete offsets of the topic. */
  consume: on('topic', 'read'),
  /** Writing on a path that checks every record's key against `Access.writableKeys`, and adding partitions to a transaction. */
  produceKeys: (name: string): Action => ({ ...on('topic', 'write')(name), checksKeys: true }),
  /** Reading on a path that applies the filter from `Access.checkFiltered`. */
  consumeKeys: (name: string): Action => ({ ...on('topic', 'read')(name), checksKeys: true }),
  /** Learning that the topic exists: its metadata, its offsets, and a group's offsets and assignments for it. */
  describeTopic: on('topic', 'describe'),
  /** Also needed for automatic creation. */
  createTopic: (name: string): Action => ({ ...on('topic', 'create')(name), alternative: onCluster('create') }),
  deleteTopic: (name: string): Action => ({ ...on('topic', 'delete')(name), alternative: onCluster('delete') }),
  deleteRecords: on('topic', 'delete'),
  addPartitions: on('topic', 'alter'),
  describeTopicConfigs: on('topic', 'describe-configs'),
  /** A short retention would erase the audit log, so an ACL on all topics does not suffice for that one. */
  alterTopicConfigs: (name: string): Action => (name === auditTopic ? onCluster('alter') : on('topic', 'alter-configs')(name)),
  describeProducers: on('topic', 'read'),

  /** Reading the subject's schemas and settings, and checking a schema against it. */
  readSubject: onSubject('describe'),
  registerSchema: onSubject('write'),
  deleteSubject: onSubject('delete'),
  configureSubject: onSubject('alter-configs'),
  /** Choosing a schema's ID. All subjects share the IDs, and one import could use them up. */
  importSchema: onCluster('alter'),

  /** Being a member of the group, and committing or resetting its offsets. */
  joinGroup: on('group', 'read'),
  /** Finding the group's coordinator, and reading its state and offsets. */
  describeGroup: on('group', 'describe'),
  /** Seeing the group in a listing. */
  listGroup: (groupId: string): Action => ({ ...on('group', 'describe')(groupId), alternative: onCluster('describe') }),
  /** Without this, a listing of groups would be empty. */
  listAnyGroup: describeAny('group'),
  /** Deleting the group or its offsets. */
  deleteGroup: on('group', 'delete'),
  describeGroupConfigs: on('group', 'describe-configs'),
  alterGroupConfigs: on('group', 'alter-configs'),

  /** Initializing the producer, writing in its transactions and ending them. */
  transact: on('transactional-id', 'write'),
  /** Finding the coordinator, describing the transaction and seeing it in a listing. */
  describeTransaction: on('transactional-id', 'describe'),
  /** Without this, a listing of transactions would be empty. */
  listAnyTransaction: describeAny('transactional-id'),
  /** Getting a producer ID without a transactional ID. */
  allocateProducer: {
    ...onCluster('idempotent-write'),
    alternative: { operation: 'write', resourceType: 'topic', resourceName: undefined },
  } satisfies Action,
  /** Writing an abort marker for a hanging transaction. */
  abortTransaction: { ...onCluster('alter'), alternative: onCluster('cluster-action') } satisfies Action,

  /** The quorum, log directories, reassignments, connections and metrics. Also listing ACLs and users, and explaining ACLs. */
  describeCluster: onCluster('describe'),
  /** Electing leaders. Also changing ACLs and users. */
  alterCluster: onCluster('alter'),
  /** Node settings, topic defaults, the log level and quotas. */
  describeClusterConfigs: onCluster('describe-configs'),
  alterClusterConfigs: onCluster('alter-configs'),
  /** Issuing and revoking the tokens of one's own subjects. Every user may, unless an ACL denies it. */
  manageSubjects: onCluster('create-tokens'),
  /** What only brokers do in Apache Kafka. */
  actAsBroker: onCluster('cluster-action'),
} as const;

/**
 * What setting these group configs needs besides `alterGroupConfigs`. Kafka has no such check, so there a group's owner can write
 * any record to any dead-letter topic by rejecting it.
 */
export function toSetGroupConfigs(configs: Readonly<Record<string, string>>): readonly Action[] {
  const topic = configs['errors.deadletterqueue.topic.name']?.trim() ?? '';
  return topic === '' ? [] : [{ ...actions.produce(topic), isNamedByClient: true }];
}
