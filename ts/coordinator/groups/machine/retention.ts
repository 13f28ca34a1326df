// How groups and their offsets end: Kafka's DeleteGroups, and the periodic *sweep* that applies `offsets.retention.minutes`. It
// also corrects the stored timestamps after the wall clock has jumped forward, which would otherwise expire offsets that are
// still fresh. step.ts calls all three. A *modern* group is a KIP-848 consumer group or a share group.

import type { GroupError } from '../../../model/groups/group-errors.js';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';
import { type Group, hasMembers } from './group.js';
import { addSaturating } from './later.js';
import { forgetOffset } from './offsets.js';
import type { StepContext } from './step-context.js';
import { isConsumerGroup, isSubscribed } from './subscription.js';

/** Deletes a group and all its offsets. Only an empty group can be deleted. Returns `undefined` on success. */
export function deleteGroup(context: StepContext): GroupError | undefined {
  const { group } = context;
  if (group.state.name === 'Dead') return 'group-id-not-found';
  if (group.state.name !== 'Empty' || hasMembers(group)) return 'non-empty-group';
  for (const record of group.stored.tombstones()) context.record(record);
  group.pending.clear();
  context.transitionTo({ name: 'Dead' });
  return undefined;
}

/**
 * Expires offsets that have been unused for the retention period, and then deletes the group if nothing is left. Offsets in
 * use by members never expire, even for a partition that is quiet for weeks, because its consumer would otherwise restart
 * at the end of the log. Only stable consumer groups reveal their subscriptions. There, offsets of topics that are no
 * longer subscribed expire counting from their last commit. A partition with a pending offset is in use.
 */
export function sweep(context: StepContext): void {
  const { group, now, settings } = context;
  const retentionStart = retentionStartOf(group);
  if (retentionStart === undefined) return;
  const isSubscribedTo = isSubscribed(group, context.cluster);
  for (const [topic, partitions] of [...group.stored.offsets]) {
    if (isSubscribedTo(topic)) continue;
    for (const [partition, committed] of [...partitions]) {
      const expiresAtMs = committed.expiresAtMs ?? retentionStart(committed) + settings.offsetsRetentionMs;
      if (expiresAtMs <= now.wallMs && !group.stored.pending.has(topic, partition)) forgetOffset(context, topic, partition);
    }
  }
  const hasOffsets = group.stored.offsetsCount > 0 || group.stored.pending.count > 0;
  if (group.state.name === 'Empty' && !hasOffsets && group.pending.count === 0) deleteGroup(context);
}

/**
 * Returns a function that gives the start of an offset's retention period, or `undefined` if none of the group's offsets
 * can expire.
 */
function retentionStartOf(group: Group): ((committed: CommittedOffset) => number) | undefined {
  const { state, protocolType, changedAtMs = 0 } = group;
  const { modern } = group.stored;
  if (modern?.type === 'share') return undefined;
  if (modern !== undefined) return ({ committedAtMs }) => Math.max(committedAtMs, hasMembers(group) ? 0 : modern.assignedAtMs);
  const isStandalone = state.name === 'Empty' && protocolType === undefined;
  if (isStandalone || (state.name === 'Stable' && isConsumerGroup(group))) return ({ committedAtMs }) => committedAtMs;
  // Kafka counts from when the group became empty even if the offset was committed later, so such an offset can vanish
  // within minutes. We use the later of the two times.
  if (state.name === 'Empty') return ({ committedAtMs }) => Math.max(committedAtMs, changedAtMs);
  return undefined;
}

/** A forward clock correction: from `fromMs` to `toMs`, the wall clock was `byMs` behind the true time. */
export interface ClockJump {
  readonly fromMs: number;
  readonly toMs: number;
  readonly byMs: number;
}

/**
 * Corrects the timestamps taken with the wrong clock. The corrections are written to the log, because the next start could
 * not detect the jump.
 */
export function restamp(context: StepContext, { fromMs, toMs, byMs }: ClockJump): void {
  const { group } = context;
  const { groupId, stored, state, changedAtMs = -1 } = group;
  const isWrong = (stampedMs: number) => stampedMs >= fromMs && stampedMs <= toMs;
  for (const [topic, partitions] of [...stored.offsets]) {
    for (const [partition, committed] of [...partitions]) {
      // The corrected record would follow a pending offset in the log, and so undo that transaction's commit.
      if (!isWrong(committed.committedAtMs) || stored.pending.has(topic, partition)) continue;
      const expiresAtMs = committed.expiresAtMs === undefined ? undefined : addSaturating(committed.expiresAtMs, byMs);
      const restamped = { ...committed, committedAtMs: committed.committedAtMs + byMs, expiresAtMs };
      context.record({ kind: 'offset', groupId, topic, partition, committed: restamped });
    }
  }
  const { modern } = stored;
  if (modern !== undefined && isWrong(modern.assignedAtMs)) {
    const value = { epoch: modern.targetEpoch, assignedAtMs: modern.assignedAtMs + byMs };
    context.recordModern(modern.type, { part: 'targetEpoch', value });
  }
  if (modern !== undefined || !isWrong(changedAtMs)) return;
  group.changedAtMs = changedAtMs + byMs;
  // A non-empty group is persisted with its next state change, and its retention does not depend on this timestamp before then.
  if (state.name === 'Empty') context.recordGroup();
}
