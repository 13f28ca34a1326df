// Consumer groups, share groups and transactions.

import { actions } from '../../security/actions.js';
import { transactionStates } from '../transaction-status.js';
import * as is from './schema.js';

export const groupSummary = is.named('GroupSummary', {
  groupId: is.string(),
  type: is.oneOf(['classic', 'consumer', 'share']),
  state: is.string("Kafka's name: Empty, Stable, Assigning, Reconciling, PreparingRebalance or CompletingRebalance"),
});

const member = is.named('GroupMemberStatus', {
  memberId: is.string(),
  instanceId: is.optional(is.string()),
  clientId: is.string(),
  clientHost: is.string(),
  assignment: is.array(is.named('TopicPartitions', { topic: is.string(), partitions: is.array(is.integer()) })),
});

const groupPartition = is.named('GroupPartitionStatus', {
  ...is.topicPartition,
  offset: is.optional(is.integer("The committed offset, or a share group's start offset")),
  highWatermark: is.optional(is.integer("Absent if the partition's leader did not respond")),
  lag: is.optional(is.integer()),
  dueOffset: is.optional(is.integer("A share group's first unfinished offset that is neither postponed nor archiving")),
  locked: is.optional(is.integer("Records in a share group's lag that its members hold")),
  postponed: is.optional(is.integer("Records in a share group's lag that are postponed")),
  archiving: is.optional(is.integer("Records in a share group's lag whose dead letters are not written yet")),
});

/** An empty list is rejected, because it could mean either nothing or everything. */
const nonEmpty = { minItems: 1 };

const selection = is.named('PartitionSelection', {
  topic: is.string(),
  partitions: is.optional(is.array(is.count(), 'The partition numbers. By default, all partitions of the topic', nonEmpty)),
});

const reset = is.named('GroupReset', {
  to: is.union(
    [
      is.oneOf(['earliest', 'latest']),
      is.object({ offset: is.count() }),
      is.object({ timestamp: is.count('A time in milliseconds since 1970') }),
      is.object({ shift: is.count('A negative shift moves back', Number.MIN_SAFE_INTEGER) }),
    ],
    "An offset outside a partition's log becomes the nearer end of the log",
  ),
  topics: is.optional(
    is.array(
      selection,
      'The topics and partitions to change. By default, every partition in which the group has an offset',
      nonEmpty,
    ),
  ),
  dryRun: is.optional(is.boolean('Reports the changes without making them')),
});

const offsetChange = is.named('OffsetChange', {
  ...is.topicPartition,
  before: is.optional(is.integer('The offset before the change. Absent if the group had none')),
  after: is.integer(),
});

const groupConfig = is.named('GroupConfigStatus', {
  name: is.string(),
  value: is.string('The value in effect'),
  source: is.oneOf(['default', 'node', 'group'], 'group if it is set on the group, and node if it comes from a broker setting'),
  documentation: is.optional(is.string('What the config does')),
});

const parameters = { group: is.nonEmptyString('Group id') };
const groupId = is.object({ groupId: is.string() });
const notFound = 'The group does not exist';
const hasMembers = 'The group has members. Nothing is changed';

export const groupOperations: is.AdminOperations = {
  listGroups: {
    route: 'GET /api/v1/groups',
    summary: "List the cluster's groups",
    access: 'per-resource',
    response: is.object({ groups: is.array(groupSummary) }),
    signature: { result: 'groups' },
  },
  describeGroup: {
    route: 'GET /api/v1/groups/{group}',
    summary: "Describe a group's members, assignments, offsets and lag",
    access: ({ group = '' }) => [actions.describeGroup(group)],
    parameters,
    response: is.named('GroupStatus', {
      ...groupSummary.properties,
      coordinatorId: is.integer(),
      assignor: is.string('Empty if the group has not chosen one'),
      members: is.array(member),
      partitions: is.array(groupPartition, 'Every partition that is assigned or has an offset, ordered by topic and partition'),
      deadLetterTopic: is.optional(is.string('The dead-letter topic. Only a share group can have one')),
    }),
    errors: { 404: notFound },
    isForApplications: 'websocket',
    signature: { arguments: ['group'] },
    undefinedFields: [
      'deadLetterTopic',
      'members.instanceId',
      ...['offset', 'highWatermark', 'lag', 'dueOffset', 'locked', 'postponed', 'archiving'].map((name) => `partitions.${name}`),
    ],
  },
  deleteGroup: {
    route: 'DELETE /api/v1/groups/{group}',
    summary: 'Delete a group and its offsets',
    access: ({ group = '' }) => [actions.deleteGroup(group)],
    parameters,
    response: groupId,
    errors: { 404: notFound, 409: hasMembers },
    isForApplications: 'websocket',
    signature: { arguments: ['group'], result: null },
  },
  resetGroupOffsets: {
    route: 'POST /api/v1/groups/{group}/reset',
    summary: 'Reset the offsets of a group that has no members',
    access: ({ group = '' }) => [actions.joinGroup(group)],
    parameters,
    body: reset,
    response: is.object({ changes: is.array(offsetChange) }),
    errors: { 404: 'A topic or partition does not exist, or the group does not and no topic is named', 409: hasMembers },
    isForApplications: 'websocket',
    signature: { arguments: ['group'], result: 'changes' },
    undefinedFields: ['changes.before'],
  },
  describeGroupConfigs: {
    route: 'GET /api/v1/groups/{group}/configs',
    summary: "List a group's configs with their values in effect. The group need not exist",
    access: ({ group = '' }) => [actions.describeGroupConfigs(group)],
    parameters,
    response: is.object({ configs: is.array(groupConfig) }),
    isForApplications: 'websocket',
    signature: 'adapted',
  },
  alterGroupConfigs: {
    route: 'PATCH /api/v1/groups/{group}/configs',
    summary: "Change a group's configs. The group need not exist",
    access: ({ group = '' }) => [actions.alterGroupConfigs(group)],
    parameters,
    body: is.object(is.configChange),
    response: groupId,
    isForApplications: 'websocket',
    signature: 'adapted',
  },
};

const transactionPartition = is.named('TransactionPartition', {
  ...is.topicPartition,
  firstOffset: is.optional(
    is.integer('Committed readers cannot pass it. Absent if the transaction has no records there, or the leader did not respond'),
  ),
  heldBack: is.integer('The number of offsets from firstOffset to the high watermark'),
});

const transaction = is.named('TransactionStatus', {
  transactionalId: is.optional(is.string("The producer's transactional ID. Absent if no coordinator knows the producer")),
  ...is.integers('producerId', 'producerEpoch'),
  state: is.oneOf(
    [...transactionStates, 'Hanging', 'Unknown'],
    'An open transaction is Hanging if no coordinator will end it, and Unknown if a coordinator did not respond',
  ),
  timeoutMs: is.optional(is.integer()),
  ageMs: is.optional(is.integer('Time since the transaction began. Absent unless it is open')),
  partitions: is.array(transactionPartition),
});

const transactionFields = ['transactionalId', 'timeoutMs', 'ageMs', 'partitions.firstOffset'];
const errors = { 404: 'The id is not known' };

export const transactionOperations: is.AdminOperations = {
  listTransactions: {
    route: 'GET /api/v1/transactions',
    summary: "List the cluster's open transactions, oldest first",
    access: 'per-resource',
    parameters: { idle: is.optional(is.boolean('Also lists the transactional IDs that have no open transaction')) },
    response: is.object({ transactions: is.array(transaction) }),
    isForApplications: 'websocket',
    signature: 'adapted',
    undefinedFields: transactionFields.map((path) => `transactions.${path}`),
  },
  describeTransaction: {
    route: 'GET /api/v1/transactions/{id}',
    summary: 'Describe the current transaction of a transactional id',
    access: ({ id = '' }) => [actions.describeTransaction(id)],
    parameters: { id: is.nonEmptyString('Transactional id') },
    response: transaction,
    errors,
    signature: { arguments: ['id'] },
    undefinedFields: transactionFields,
  },
  abortTransaction: {
    route: 'POST /api/v1/transactions/abort',
    summary: 'Abort the open transaction of a transactional id, or a hanging transaction in one partition',
    access: 'per-resource',
    body: is.union([
      is.object({ transactionalId: is.string() }),
      is.named('HangingTransaction', { ...is.topicPartition, firstOffset: is.count('Where it begins in the partition') }),
    ]),
    response: is.object({ isAborted: is.boolean('False if the id had no open transaction') }),
    errors,
    isForApplications: 'websocket',
    signature: 'adapted',
  },
};
