// The rules that WebSocket messages and HTTP routes share, where a request needs more than a fixed list of actions. Listings
// leave out what the principal may not describe, as Kafka's do.

import { failed, ok, type Result } from '@millrace/common/result';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import type { GroupStatus, GroupSummary } from '@millrace/protocol/admin/group-status';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import type { HangingTransaction, TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import { recordLimitConfigs } from '@millrace/protocol/produce-rules';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { ClusterView, NodeView, TopicRoute } from '../../model/ports.js';
import type { Access } from './access.js';

/** Checks the automatic creation that a request for this topic would cause, if it would cause one. */
export function checkAutoCreation(access: Access, view: ClusterView, topic: string): Failure | undefined {
  return view.autoCreateTopics && view.topic(topic) === undefined ? access.check(actions.createTopic(topic)) : undefined;
}

/** Checks a write that creates its topic if that is missing. The caller must also apply `visitorCheckOf`. */
export function checkProduce(access: Access, view: ClusterView, topic: string): Failure | undefined {
  return access.check({ ...actions.produceKeys(topic), isNamedByClient: true }) ?? checkAutoCreation(access, view, topic);
}

/** Aborting by ID fences the producer, which in Kafka is done by initializing another with the same ID. */
export function toAbort(target: string | HangingTransaction): Action {
  return typeof target === 'string' ? actions.transact(target) : actions.abortTransaction;
}

export function visibleTopics(access: Access, topics: readonly TopicRoute[]): readonly TopicRoute[] {
  return access.isEnforced ? topics.filter(({ name }) => access.allows(actions.describeTopic(name))) : topics;
}

export function ofVisibleTopics<T extends { readonly topic: string }>(access: Access, items: readonly T[]): readonly T[] {
  return access.isEnforced ? items.filter(({ topic }) => access.allows(actions.describeTopic(topic))) : items;
}

/**
 * Returns the configs in a topic's description. A principal that may write to the topic always sees its limits on records, so
 * that it can check records before sending them. Rejected writes would reveal those limits anyway.
 */
export function visibleConfigs(access: Access, node: NodeView, topic: string): ReturnType<NodeView['configsOf']> {
  if (access.allows(actions.describeTopicConfigs(topic))) return node.configsOf(topic);
  if (!access.allows(actions.produce(topic))) return [];
  return node.configsOf(topic).filter(({ name }) => recordLimitConfigs.includes(name));
}

export function visibleCluster(access: Access, cluster: ClusterStatus): ClusterStatus {
  return { ...cluster, unhealthy: ofVisibleTopics(access, cluster.unhealthy) };
}

export function visibleDamage(access: Access, nodes: readonly NodeScrubStatus[]): readonly NodeScrubStatus[] {
  return nodes.map(({ nodeId, status }) => ({
    nodeId,
    ...(status && {
      status: {
        ...status,
        damaged: ofVisibleTopics(access, status.damaged),
        dropped: ofVisibleTopics(access, status.dropped),
      },
    }),
  }));
}

type Listing<T> = Promise<Result<readonly T[], Failure>>;

/** A listing asks every coordinator of the cluster, so it is not made for a principal that could see nothing in it. */
export async function visibleGroups(access: Access, list: () => Listing<GroupSummary>): Listing<GroupSummary> {
  const listed = access.allows(actions.listAnyGroup) ? await list() : ok([]);
  return listed.ok ? ok(listed.value.filter(({ groupId }) => access.allows(actions.listGroup(groupId)))) : listed;
}

export function visibleGroup(access: Access, group: GroupStatus): GroupStatus {
  const members = group.members.map((member) => ({ ...member, assignment: ofVisibleTopics(access, member.assignment) }));
  const { deadLetterTopic: name } = group;
  const deadLetterTopic = name !== undefined && access.allows(actions.describeTopic(name)) ? name : undefined;
  return { ...group, members, partitions: ofVisibleTopics(access, group.partitions), deadLetterTopic };
}

/** Like `visibleGroups`. A transaction whose ID no coordinator knows is shown to those that may describe the cluster. */
export async function visibleTransactions(access: Access, list: () => Listing<TransactionStatus>): Listing<TransactionStatus> {
  const listed = access.allows(actions.listAnyTransaction) ? await list() : ok([]);
  if (!listed.ok) return failed(withoutTopicNames(access, listed.error));
  const visible = listed.value.filter(({ transactionalId: id }) =>
    access.allows(id === undefined ? actions.describeCluster : actions.describeTransaction(id)),
  );
  return ok(visible.map((each) => visibleTransaction(access, each)));
}

export function visibleTransaction(access: Access, transaction: TransactionStatus): TransactionStatus {
  return { ...transaction, partitions: ofVisibleTopics(access, transaction.partitions) };
}

/**
 * For a failure to read all of a group's offsets, or all open transactions, whose message may name a topic that the principal may
 * not describe.
 */
export function withoutTopicNames(access: Access, failure: Failure): Failure {
  const { message: _, ...rest } = failure;
  return access.isEnforced && failure.error !== 'group-id-not-found' ? rest : failure;
}
