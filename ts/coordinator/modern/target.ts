import type { TopicId } from '../../model/ids.js';
import type { AssignorMember } from '../assignors/assignor.js';
import { assignors, defaultAssignor } from '../assignors/assignors.js';
import { assignShared } from '../assignors/share.js';
import { assignUniform } from '../assignors/uniform.js';
import type { StepContext } from '../group/step-context.js';
import type { ModernState } from './state.js';
import { assignable, topicsOf } from './subscriptions.js';

/**
 * Starts a new group epoch. Call it before recording the change that causes it, and `updateTarget` afterwards. A crash in between
 * then leaves a group that still knows that its target is out of date.
 */
export function bumpEpoch(context: StepContext, modern: ModernState, reason: string): void {
  context.recordModern(modern.type, { part: 'epoch', value: { epoch: modern.epoch + 1, topicsHash: modern.topicsHash } });
  context.notes.push(`epoch ${modern.epoch} started: ${reason}`);
}

/**
 * Computes the target assignment if the group epoch or the subscribed topics have changed. It waits while a regular expression
 * is being resolved, because after a failover that would otherwise revoke all partitions of the matching topics.
 */
export function updateTarget(context: StepContext, modern: ModernState): void {
  const resolved = Array.from(modern.subscriptions, (each) => ({ ...each, found: topicsOf(context.cluster, each) }));
  if (resolved.some(({ found }) => found === undefined)) return;
  const partitionCounts = new Map<TopicId, number>();
  const subscriptions = resolved.map(({ memberIds, found = [] }) => {
    const topics = assignable(found, context.settings);
    if (topics.length < found.length) context.notes.push(`${found.length - topics.length} topics are too many to be assigned`);
    for (const { topicId, partitionsCount } of topics) partitionCounts.set(topicId, partitionsCount);
    return { memberIds, topics: topics.map(({ topicId }) => topicId) };
  });
  const topicsHash = hashOf(partitionCounts);
  if (topicsHash !== modern.topicsHash) {
    if (modern.epoch === modern.targetEpoch) bumpEpoch(context, modern, 'the subscribed topics changed');
    context.recordModern(modern.type, { part: 'epoch', value: { epoch: modern.epoch, topicsHash } });
  }
  if (modern.epoch === modern.targetEpoch) return;
  const members = subscriptions.flatMap(({ memberIds, topics }) =>
    Array.from(memberIds, (memberId) => {
      return { memberId, instanceId: modern.members.get(memberId)?.instanceId, topics, assignment: modern.targetOf(memberId) };
    }),
  );
  assign(context, modern, members, partitionCounts);
}

function assign(
  context: StepContext,
  modern: ModernState,
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<TopicId, number>,
): void {
  const assignor = modern.type === 'share' ? assignShared : (assignors.get(assignorOf(modern)) ?? assignUniform);
  for (const [memberId, value] of assignor(members, partitionCounts))
    if (value !== modern.targetOf(memberId)) context.recordModern(modern.type, { part: 'target', memberId, value });
  context.recordModern(modern.type, { part: 'targetEpoch', value: { epoch: modern.epoch, assignedAtMs: context.now.wallMs } });
}

/** The assignor that most members ask for. A tie goes to the first name in alphabetical order. */
export function assignorOf({ type, members }: ModernState): string {
  if (type === 'share') return 'simple';
  const votes = new Map<string, number>();
  for (const { assignor } of members.values()) if (assignor !== undefined) votes.set(assignor, (votes.get(assignor) ?? 0) + 1);
  const [winner] = [...votes].sort(([a, aCount], [b, bCount]) => bCount - aCount || (a < b ? -1 : 1));
  return winner?.[0] ?? defaultAssignor;
}

/** A 52-bit hash that does not depend on the order of the topics: the sum of two multiplicative hashes of each. */
function hashOf(partitionCounts: ReadonlyMap<TopicId, number>): number {
  let sum = 0;
  for (const [topicId, count] of partitionCounts) {
    const text = `${count}/${topicId}`;
    let [low, high] = [0x811c9dc5, 0x9747b28c];
    for (let index = 0; index < text.length; index++) {
      low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(index), 0x85ebca6b);
      high = Math.imul(high ^ (high >>> 13) ^ text.charCodeAt(index), 0x5bd1e995);
    }
    sum = (sum + (high >>> 12) * 2 ** 32 + (low >>> 0)) % 2 ** 52;
  }
  return sum;
}
