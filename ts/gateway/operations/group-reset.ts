// Resets a group's offsets for the admin API: to the earliest or latest offset, to a time or an offset, or by a shift. It works
// for consumer groups and share groups. Every new offset is clamped to the partition's log.

import { failed, ok } from '@millrace/common/result';
import type {
  GroupReset,
  GroupSummary,
  OffsetChange,
  PartitionSelection,
  ResetTarget,
} from '@millrace/protocol/admin/group-status';
import { errors, type Failure } from '@millrace/protocol/errors';
import { partitionKey } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import type { Access } from '../authorization/access.js';
import { ofVisibleTopics, withoutTopicNames } from '../authorization/web-rules.js';
import type { Start } from '../partitions/start.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import { onWholeGroup } from '../requests/queue.js';
import { askCoordinator, byPartition, type GroupAdminPorts, type Outcome, progressOf } from './group-admin.js';
import { mergeSelections } from './group-offsets.js';
import { resolveOffsets } from './list-offsets.js';

/**
 * Sets the offsets of a group that has no members. Every new offset is worked out first, and all are stored in one request,
 * which the coordinator rejects if a member has joined meanwhile. This authorizes the topics, and the caller the group.
 */
export function resetOffsets(
  ports: GroupAdminPorts,
  access: Access,
  groupId: string,
  reset: GroupReset,
): Outcome<readonly OffsetChange[]> {
  return onWholeGroup(() => resetNow(ports, access, groupId, reset));
}

async function resetNow(
  ports: GroupAdminPorts,
  access: Access,
  groupId: string,
  reset: GroupReset,
): Outcome<readonly OffsetChange[]> {
  const overview = await askCoordinator(ports, 'overview', { groupId });
  const isNew = !overview.ok && overview.error.error === 'group-id-not-found' && reset.topics !== undefined;
  if (!overview.ok && !isNew) return overview;
  if (overview.ok && overview.value.members.length > 0) {
    const message = `the group '${groupId}' is active; stop its members before resetting it`;
    return failed({ error: 'non-empty-group', message });
  }
  const group = { groupId, type: overview.ok ? overview.value.type : 'consumer' } as const;
  const progress = await progressOf(ports, group, false);
  if (!progress.ok) return failed(withoutTopicNames(access, progress.error));
  const selection: readonly PartitionSelection[] =
    reset.topics ?? ofVisibleTopics(access, progress.value).map(({ topic, partition }) => ({ topic, partitions: [partition] }));
  if (selection.length === 0)
    return failed({ error: 'invalid-request', message: `the group '${groupId}' has no offsets; name the topics to reset` });
  const denial = access.checkAll(selection.map(({ topic }) => actions.consume(topic)));
  if (denial !== undefined) return failed(denial);
  const unknown = reset.topics?.find(({ topic }) => ports.routing.topic(topic) === undefined);
  if (unknown !== undefined) return failed(notReset(unknown.topic, { error: 'unknown-topic' }));
  const current = new Map(progress.value.map((each) => [partitionKey(each), each.offset]));
  const planned = await mapBoundedAsync([...mergeSelections(selection)], ([topic, partitions]) =>
    planTopic(ports, topic, [...(partitions ?? [])], reset.to, current),
  );
  const failure = planned.find((each) => !each.ok);
  if (failure !== undefined) return failure;
  const changes = planned.flatMap((each) => (each.ok ? each.value : [])).sort(byPartition);
  const stored = reset.dryRun === true ? ok(undefined) : await storeOffsets(ports, group, changes);
  if (reset.dryRun !== true) access.recordChange('reset-offsets', { group: groupId }, stored.ok ? undefined : stored.error.error);
  return stored.ok ? ok(changes) : stored;
}

/** An empty list of partitions means all of them. */
async function planTopic(
  ports: GroupAdminPorts,
  topic: string,
  partitions: readonly number[],
  to: ResetTarget,
  current: ReadonlyMap<string, number>,
): Outcome<readonly OffsetChange[]> {
  const find = (at: Start) => findOffsets(ports, topic, partitions, at);
  const [starts, ends, atTime] = await Promise.all([
    find({ at: 'beginning' }),
    find({ at: 'end' }),
    typeof to === 'object' && 'timestamp' in to ? find({ at: 'timestamp', timestampMs: to.timestamp }) : undefined,
  ]);
  if (!starts.ok) return starts;
  if (!ends.ok) return ends;
  if (atTime?.ok === false) return atTime;
  const changes: OffsetChange[] = [];
  for (const [partition, end] of ends.value) {
    const before = current.get(partitionKey({ topic, partition }));
    const wanted = atTime === undefined ? wantedOffset(to, before) : atTime.value.get(partition);
    if (wanted === undefined)
      return failed({ error: 'invalid-request', message: `the group has no offset in ${topic}-${partition} to shift` });
    changes.push({ topic, partition, before, after: Math.max(starts.value.get(partition) ?? 0, Math.min(wanted, end)) });
  }
  return ok(changes);
}

/** The result may lie outside the log. */
function wantedOffset(to: ResetTarget, before: number | undefined): number | undefined {
  if (typeof to === 'string') return to === 'earliest' ? 0 : Number.POSITIVE_INFINITY;
  if ('offset' in to) return to.offset;
  return 'shift' in to && before !== undefined ? before + to.shift : undefined;
}

async function findOffsets(
  { leaders }: GroupAdminPorts,
  topic: string,
  partitions: readonly number[],
  at: Start,
): Outcome<ReadonlyMap<number, Offset>> {
  const listed = await resolveOffsets(leaders, { topic, partitions, at, isolation: 'read_uncommitted' });
  if (!listed.ok) return failed(notReset(topic, listed.error));
  const offsets = new Map<number, Offset>();
  for (const { partition, result } of listed.value.offsets) {
    if (!result.ok) return failed(notReset(`${topic}-${partition}`, result.error));
    offsets.set(partition, result.value.offset);
  }
  return ok(offsets);
}

function notReset(place: string, { error, message = errors[error].text }: Failure): Failure {
  return { error, message: `no offset was reset, because of ${place}: ${message}` };
}

export function storeOffsets(
  ports: GroupAdminPorts,
  { groupId, type }: Pick<GroupSummary, 'groupId' | 'type'>,
  changes: readonly (Omit<OffsetChange, 'before'> & { readonly metadata?: string })[],
): Outcome<undefined> {
  if (type === 'share') {
    // A topic that was deleted meanwhile needs no offsets.
    const offsets = changes.flatMap(({ topic, partition, after }) => {
      const topicId = ports.routing.topic(topic)?.topicId;
      return topicId === undefined ? [] : [{ topic, topicId, partition, startOffset: after as Offset }];
    });
    return askCoordinator(ports, 'alterShareOffsets', { groupId, offsets });
  }
  const offsets = changes.map(({ topic, partition, after, metadata = '' }) => ({
    topic,
    partition,
    offset: after as Offset,
    metadata,
  }));
  return new Promise((resolve) => ports.groupOffsets.commit({ groupId, offsets }, resolve));
}
