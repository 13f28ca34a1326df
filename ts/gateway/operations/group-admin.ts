import { failed, ok, type Result } from '@millrace/common/result';
import type { TopicGroup, TopicGroups } from '@millrace/protocol/admin/generated/api';
import type {
  GroupConfigStatus,
  GroupMemberStatus,
  GroupPartitionStatus,
  GroupStatus,
  GroupSummary,
} from '@millrace/protocol/admin/group-status';
import type { Failure } from '@millrace/protocol/errors';
import { partitionKey, type TopicPartition } from '@millrace/protocol/ids';
import { actions, toSetGroupConfigs } from '@millrace/protocol/security/actions';
import { groupConfigNameError } from '../../model/config/group-config.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import type { ForwardedOperation } from '../../model/groups/group-calls.js';
import type { GroupOverview } from '../../model/groups/group-members.js';
import type { GroupOperations } from '../../model/groups/group-requests.js';
import type { Access } from '../authorization/access.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import { visibleGroups } from '../authorization/web-rules.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import { onWholeGroup } from '../requests/queue.js';
import { describeTopic, type TopicUsage } from './describe-topic.js';
import { groupFailure } from './group-routing.js';
import type { Operations } from './operations.js';

// The operator's view of groups of all types, for the WebSocket and REST handlers. Any node serves it for the whole cluster.

export type GroupAdminPorts = Pick<
  Operations,
  'routing' | 'leaders' | 'clock' | 'groups' | 'groupRouting' | 'groupOffsets' | 'shares'
>;
export type Outcome<T> = Promise<Result<T, Failure>>;

/** A group's offset in one partition. */
interface Progress extends TopicPartition {
  readonly offset: number;
  /** The offsets above `offset` that a share group has already finished. */
  readonly finishedCount?: number;
  readonly dueOffset?: number;
  readonly postponedCount?: number;
  readonly archivingCount?: number;
}

const compare = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);
export const byPartition = (a: TopicPartition, b: TopicPartition) => compare(a.topic, b.topic) || a.partition - b.partition;

export function askCoordinator<V extends ForwardedOperation>(
  { groupRouting }: GroupAdminPorts,
  operation: V,
  request: GroupOperations[V]['request'],
): Outcome<GroupOperations[V]['response']> {
  return new Promise((resolve) =>
    groupRouting.forward(operation, request, (response) => {
      if (response.ok) return resolve(response);
      const { error } = response.error;
      resolve(failed(error === 'group-id-not-found' ? notFound(request.groupId) : groupFailure(response.error)));
    }),
  );
}

function notFound(groupId: string): Failure {
  return { error: 'group-id-not-found', message: `the group '${groupId}' does not exist` };
}

export async function listGroups({ groupRouting }: GroupAdminPorts, topic?: string): Outcome<readonly GroupSummary[]> {
  const listed = await onWholeGroup<readonly GroupSummary[]>(() => new Promise((resolve) => groupRouting.list(resolve, topic)));
  if (!listed.ok) return listed;
  return ok(
    listed.value.map(({ groupId, type, state }) => ({ groupId, type, state })).sort((a, b) => compare(a.groupId, b.groupId)),
  );
}

const topicGroupsMax = 200;

/** Lists the groups that read a topic, with their lag in the topic or in one partition. */
export async function listTopicGroups(
  ports: GroupAdminPorts,
  access: Access,
  topic: string,
  partition: number | undefined,
): Outcome<TopicGroups> {
  const route = ports.routing.topic(topic);
  if (route === undefined) return failed({ error: 'unknown-topic' });
  if (partition !== undefined && partition >= route.partitions.length) return failed({ error: 'unknown-partition' });
  const listed = await visibleGroups(access, () => listGroups(ports, topic));
  if (!listed.ok) return listed;
  const visible = listed.value.filter(({ groupId }) => access.allows(actions.describeGroup(groupId)));
  const shown = visible.slice(0, topicGroupsMax);
  const progress = await onWholeGroup(async () =>
    ok(await mapBoundedAsync(shown, (group) => progressOf(ports, group, true, topic))),
  );
  if (!progress.ok) return progress;
  const usage = await usageOf(ports, topic);
  const groups: TopicGroup[] = [];
  for (const [index, result] of progress.value.entries()) {
    if (!result.ok && result.error.error === 'group-id-not-found') continue;
    if (!result.ok) return result;
    const offsets = result.value.filter((each) => each.topic === topic && each.partition === (partition ?? each.partition));
    const lags = offsets.map((each) => lagOf(each, usage?.get(each.partition)?.highWatermark));
    const lag = lags.length > 0 && lags.every((each) => each !== undefined) ? lags.reduce((sum, each) => sum + each) : undefined;
    groups.push({ ...(shown[index] as GroupSummary), lag, offset: partition === undefined ? undefined : offsets[0]?.offset });
  }
  // A principal that may not list all groups does not learn whether there are others.
  const mayHideGroups = !access.allows(actions.describeCluster) || visible.length < listed.value.length;
  return ok({ groups, omittedCount: visible.length - shown.length, mayHideGroups });
}

export async function deleteGroup(ports: GroupAdminPorts, access: Access, groupId: string): Outcome<undefined> {
  const result = await askCoordinator(ports, 'deleteGroup', { groupId });
  access.recordChange('delete-group', { group: groupId }, result.ok ? undefined : result.error.error);
  return result;
}

export function groupConfigsOf({ routing }: GroupAdminPorts, groupId: string): readonly GroupConfigStatus[] {
  return routing.view.groupConfigs
    .describe(groupId)
    .map(({ name, value, source, documentation }) => ({ name, value, source, documentation }));
}

/** Unlike Kafka's API, this rejects the reset of an unknown config, which is most likely a typo. */
export async function alterGroupConfigs(
  { commands }: Pick<Operations, 'commands'>,
  access: Access,
  groupId: string,
  change: ConfigChange,
  validateOnly: boolean,
): Outcome<unknown> {
  for (const name of change.reset) {
    const message = groupConfigNameError(name);
    if (message !== undefined) return failed({ error: 'invalid-config', message });
  }
  const denial = access.checkAll(toSetGroupConfigs(change.set));
  if (denial !== undefined) return failed(denial);
  return auditedCommands(commands, access).alterGroupConfigs(groupId, change, validateOnly);
}

export function describeGroup(ports: GroupAdminPorts, groupId: string): Outcome<GroupStatus> {
  return onWholeGroup(() => describeNow(ports, groupId));
}

async function describeNow(ports: GroupAdminPorts, groupId: string): Outcome<GroupStatus> {
  const overview = await askCoordinator(ports, 'overview', { groupId });
  if (!overview.ok) return overview;
  const { type, state, assignor } = overview.value;
  const progress = await progressOf(ports, { groupId, type }, true);
  if (!progress.ok) return progress;
  const members = overview.value.members.map(memberOf).sort((a, b) => compare(a.memberId, b.memberId));
  const lagging = await withLags(ports, members, progress.value);
  const partitions = type === 'share' ? await mapBoundedAsync(lagging, (each) => withLocked(ports, groupId, each)) : lagging;
  const coordinatorId = ports.groups.routeOf(groupId)?.leader ?? 0;
  const deadLetterTopic = type === 'share' ? ports.routing.view.groupConfigOf(groupId).deadLetterTopic : undefined;
  return ok({ groupId, type, state, coordinatorId, assignor, members, partitions, deadLetterTopic });
}

/** Returns a group's committed offsets, or a share group's start offsets. With `topic`, other topics may be left out. */
export async function progressOf(
  ports: GroupAdminPorts,
  { groupId, type }: Pick<GroupSummary, 'groupId' | 'type'>,
  allowsUnstable: boolean,
  topic?: string,
): Outcome<readonly Progress[]> {
  const topics = topic === undefined ? undefined : [{ topic }];
  if (type !== 'share') return new Promise((resolve) => ports.groupOffsets.fetch({ groupId, topics, allowsUnstable }, resolve));
  const described = await askCoordinator(ports, 'describeShareOffsets', { groupId });
  return described.ok ? ok(described.value.map((each) => ({ ...each, offset: each.startOffset }))) : described;
}

function memberOf(member: GroupOverview['members'][number]): GroupMemberStatus {
  const { memberId, instanceId, clientId, clientHost, assignment } = member;
  const topics = assignment.filter(({ topic }) => topic !== '').map(({ topic, partitions }) => ({ topic, partitions }));
  return { memberId, instanceId, clientId, clientHost, assignment: topics.sort((a, b) => compare(a.topic, b.topic)) };
}

/** Reads the high watermarks after the offsets, so that an offset is never ahead merely because it is more recent. */
async function withLags(
  ports: GroupAdminPorts,
  members: readonly GroupMemberStatus[],
  progress: readonly Progress[],
): Promise<readonly GroupPartitionStatus[]> {
  const assigned = members
    .flatMap(({ assignment }) => assignment)
    .flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })));
  const all = new Map<string, TopicPartition & Partial<Progress>>(
    [...assigned, ...progress].map((each) => [partitionKey(each), each]),
  );
  const topics = [...new Set(Array.from(all.values(), ({ topic }) => topic))];
  const usages = new Map(await mapBoundedAsync(topics, async (topic) => [topic, await usageOf(ports, topic)] as const));
  return [...all.values()].sort(byPartition).map((each) => {
    const { topic, partition, offset, dueOffset, postponedCount: postponed, archivingCount: archiving } = each;
    const highWatermark = usages.get(topic)?.get(partition)?.highWatermark;
    return { topic, partition, offset, highWatermark, lag: lagOf(each, highWatermark), dueOffset, postponed, archiving };
  });
}

async function withLocked({ routing, shares }: GroupAdminPorts, groupId: string, status: GroupPartitionStatus) {
  const { topic, partition, lag } = status;
  const topicId = routing.topic(topic)?.topicId;
  return { ...status, locked: lag && topicId ? await shares.countLocked(groupId, { topicId, partition }) : lag };
}

function lagOf({ offset, finishedCount = 0 }: Partial<Progress>, highWatermark: number | undefined): number | undefined {
  return offset === undefined || highWatermark === undefined ? undefined : Math.max(0, highWatermark - offset - finishedCount);
}

function usageOf(ports: GroupAdminPorts, topic: string): Promise<TopicUsage['usage'] | undefined> {
  return new Promise((resolve) => describeTopic(ports, topic, (result) => resolve(result.ok ? result.value.usage : undefined)));
}
