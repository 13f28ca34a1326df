import type { TopicId } from '../../model/ids.js';
import type { AssignorMember } from '../assignors/assignor.js';
import { assignors, defaultAssignor } from '../assignors/assignors.js';
import { assignShared } from '../assignors/share.js';
import { assignUniform } from '../assignors/uniform.js';
import type { StepContext } from '../group/step-context.js';
import type { ModernState } from './state.js';
import { assignable, assignmentCostOf, matchesOf, type SubscriptionMembers, subscriptionsOf, topicsOf } from './subscriptions.js';

/**
 * Starts a new group epoch. Call it before recording the change that causes it, and `updateTarget` afterwards. A crash in between
 * then leaves a group that still knows that its target is out of date.
 */
export function bumpEpoch(context: StepContext, modern: ModernState, reason: string): void {
  context.recordModern(modern.type, { part: 'epoch', value: { epoch: modern.epoch + 1, topicsHash: modern.topicsHash } });
  context.notes.push(`epoch ${modern.epoch} started: ${reason}`);
}

/**
 * Gives an epoch to the targets that a crash may have left half written. Members reconcile with them until the next assignment,
 * and only a new epoch fences their commits for the partitions that they give up.
 */
export function adoptPartialTarget(context: StepContext, modern: ModernState): void {
  const value = { epoch: modern.epoch, assignedAtMs: context.now.wallMs };
  bumpEpoch(context, modern, 'the last target assignment was not completed');
  context.recordModern(modern.type, { part: 'targetEpoch', value });
}

/** A shorter pause after an assignment is skipped, so that ordinary groups never wait. */
const pauseMsMin = 20;

/**
 * Computes the target assignment if the group epoch or the subscribed topics have changed. It waits while a regular expression
 * is being resolved, because after a failover that would otherwise revoke all partitions of the matching topics. It also pauses
 * after a costly assignment, so that a thousand members that join at once share a few assignments.
 */
export function updateTarget(context: StepContext, modern: ModernState): void {
  const { group, cluster, settings, now } = context;
  const { assignmentPause: pause } = group;
  pause.hasDeferred = now.monotonicMs < pause.endMs && modern.members.size > 0;
  if (pause.hasDeferred) {
    context.deadline(pause.endMs - now.monotonicMs);
    return;
  }
  const subscriptions = subscriptionsOf(cluster, modern).map((each) => ({ ...each, membersCount: each.memberIds.size }));
  if (subscriptions.some((each) => matchesOf(cluster, each) === undefined)) return;
  const cost = assignmentCostOf(cluster, subscriptions);
  const { members, partitionCounts, topicsHash } = assignorInputOf(
    context,
    modern,
    subscriptions,
    topicsMaxOf(context, modern, cost),
  );
  const partitionsCount = [...partitionCounts.values()].reduce((sum, count) => sum + count, 0);
  if (partitionsCount > context.partitionsMax) {
    context.notes.push(`the coordinator has no memory for an assignment of ${partitionsCount} partitions`);
    return;
  }
  if (topicsHash !== modern.topicsHash) {
    if (modern.epoch === modern.targetEpoch) bumpEpoch(context, modern, 'the subscribed topics changed');
    context.recordModern(modern.type, { part: 'epoch', value: { epoch: modern.epoch, topicsHash } });
  }
  if (modern.epoch === modern.targetEpoch) return;
  const assignor = modern.type === 'share' ? assignShared : (assignors.get(assignorOf(modern)) ?? assignUniform);
  for (const [memberId, value] of assignor(members, partitionCounts))
    if (value !== modern.targetOf(memberId)) context.recordModern(modern.type, { part: 'target', memberId, value });
  context.recordModern(modern.type, { part: 'targetEpoch', value: { epoch: modern.epoch, assignedAtMs: now.wallMs } });
  const steps = Math.min(cost, 2 * settings.assignmentCostMax) + partitionsCount + 8 * members.length;
  const pauseMs = Math.floor(steps / settings.assignmentStepsPerMs);
  if (pauseMs >= pauseMsMin) pause.endMs = now.monotonicMs + pauseMs;
}

/** New topics can make a group far more costly than it was when its members were admitted. Only its first topics then count. */
function topicsMaxOf({ settings, notes }: StepContext, modern: ModernState, cost: number): number {
  if (cost <= 2 * settings.assignmentCostMax) return Number.POSITIVE_INFINITY;
  const topicsMax = Math.ceil(settings.assignmentCostMax / modern.members.size);
  notes.push(`the subscriptions are too large, so only the first ${topicsMax} topics of each are assigned`);
  return topicsMax;
}

function assignorInputOf(
  { cluster, settings, notes }: StepContext,
  modern: ModernState,
  subscriptions: readonly SubscriptionMembers[],
  topicsMax: number,
) {
  const members: AssignorMember[] = [];
  const partitionCounts = new Map<TopicId, number>();
  // Part of the hash, because a regular expression may start to match a topic that another member already subscribes to.
  let seed = 0;
  for (const subscription of subscriptions) {
    const found = topicsOf(cluster, subscription, topicsMax) ?? [];
    const kept = assignable(found, settings);
    if (kept.length < found.length) notes.push(`${found.length - kept.length} topics are too many to be assigned`);
    for (const { topicId, partitionsCount } of kept) partitionCounts.set(topicId, partitionsCount);
    const topics = kept.map(({ topicId }) => topicId);
    seed = (seed + (subscription.view === undefined ? kept.length : hashOfMembers(modern, subscription, topics))) % hashModulus;
    for (const memberId of subscription.memberIds)
      members.push({
        memberId,
        instanceId: modern.members.get(memberId)?.instanceId,
        clientId: modern.members.get(memberId)?.clientId,
        topics,
        assignment: modern.targetOf(memberId),
      });
  }
  const texts = Array.from(partitionCounts, ([topicId, count]) => `${count}/${topicId}`);
  return { members, partitionCounts, topicsHash: hashOf(texts, seed) };
}

/**
 * Hashes which member may have which topics, because a change of the ACLs can move a topic between members and leave all counts
 * as they were. A static member's successor gives the same hash.
 */
function hashOfMembers({ members }: ModernState, { memberIds }: SubscriptionMembers, topics: readonly TopicId[]): number {
  const topicsHash = hashOf(topics, 0);
  return hashOf(
    Array.from(memberIds, (memberId) => `${topicsHash}/${members.get(memberId)?.instanceId ?? memberId}`),
    0,
  );
}

/** The assignor that most members ask for. A tie goes to the first name in alphabetical order. */
export function assignorOf({ type, members }: ModernState): string {
  if (type === 'share') return 'simple';
  const votes = new Map<string, number>();
  for (const { assignor } of members.values()) if (assignor !== undefined) votes.set(assignor, (votes.get(assignor) ?? 0) + 1);
  const [winner] = [...votes].sort(([a, aCount], [b, bCount]) => bCount - aCount || (a < b ? -1 : 1));
  return winner?.[0] ?? defaultAssignor;
}

const hashModulus = 2 ** 52;

/** A 52-bit hash that does not depend on the order of the texts: the sum of two multiplicative hashes of each. */
function hashOf(texts: readonly string[], seed: number): number {
  let sum = seed;
  for (const text of texts) {
    let [low, high] = [0x811c9dc5, 0x9747b28c];
    for (let index = 0; index < text.length; index++) {
      low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(index), 0x85ebca6b);
      high = Math.imul(high ^ (high >>> 13) ^ text.charCodeAt(index), 0x5bd1e995);
    }
    sum = (sum + (high >>> 12) * 2 ** 32 + (low >>> 0)) % hashModulus;
  }
  return sum;
}
