// The topic names that the cluster reserves for itself. Besides Kafka's internal topics there are *service topics*. Each holds
// the state of a *service*, a feature such as the schema registry or backups that runs on its own thread as a client of its node.
// A service writes with *imports*: appends that keep the offsets that the writer has chosen.

/** The internal topic that stores committed offsets and group metadata. */
export const offsetsTopic = '__consumer_offsets';
/** The internal topic that stores the state of transactional IDs. */
export const transactionsTopic = '__transaction_state';
/** The internal topic that stores logins, denials and administrative changes. */
export const auditTopic = '__audit_log';
/** The service topic that lists what tiered storage holds. */
export const remoteSegmentsTopic = '__remote_segments';
/** The service topic that stores the jobs that are not yet due. */
export const scheduleTopic = '__scheduled_jobs';

export const serviceTopics: ReadonlySet<string> = new Set([
  '__schemas',
  '__mirrors',
  '__backups',
  remoteSegmentsTopic,
  scheduleTopic,
]);

const names: ReadonlySet<string> = new Set([
  offsetsTopic,
  transactionsTopic,
  auditTopic,
  '__share_group_state',
  '__cluster_metadata',
  ...serviceTopics,
]);

/** Whether the name is reserved for an internal topic. Clients may only read internal topics. */
export function isInternalTopic(name: string): boolean {
  return names.has(name);
}

/** Whether the topic holds the state of groups or transactions, without which consumers cannot work. */
export function isCoordinatorTopic(name: string): boolean {
  return name === offsetsTopic || name === transactionsTopic;
}

/**
 * Whether the topic holds the state of a node service. It is written by imports, and only super users have access to its records.
 */
export function isServiceTopic(name: string): boolean {
  return serviceTopics.has(name);
}

/** Whether the topic is named like a changelog or repartition topic of a Streams application. */
export function isStreamsTopicOf(applicationId: string, topic: string): boolean {
  return topic.startsWith(`${applicationId}-`) && /.-(changelog|repartition)$/.test(topic.slice(applicationId.length + 1));
}
