// Computes a group's target assignment: the partitions that each member should end up with. reconcile.ts moves the members there.
//
// Two epochs say whether the target is current. When a member joins a group at epoch 4, the group epoch becomes 5. The target
// epoch stays 4 until every member's new target is recorded. Both are stored, so a coordinator that takes over in between sees
// the difference and computes the target again. See docs/internals/consumer-groups.md.

import { advance, isEndOfStep, type Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import type { AssignorMember } from '../assignors/assignor.js';
import { assignors, defaultAssignor } from '../assignors/assignors.js';
import { assignShared } from '../assignors/share.js';
import { assignUniform } from '../assignors/uniform.js';
import type { StepContext } from '../machine/step-context.js';
import type { ComputedTarget, ModernState } from './state.js';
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
 * Called after a load if a crash may have left only some members' new targets in the log. Members move towards those targets
 * until the next assignment, and may give up partitions. Only a higher member epoch fences their commits for those partitions. So
 * the partial targets count as the result of the current epoch, and a new group epoch asks for a complete assignment.
 */
export function adoptPartialTarget(context: StepContext, modern: ModernState): void {
  const value = { epoch: modern.epoch, assignedAtMs: context.now.wallMs };
  bumpEpoch(context, modern, 'the last target assignment was not completed');
  context.recordModern(modern.type, { part: 'targetEpoch', value });
}

/**
 * The pause between two parts of an assignment. A shorter pause after an assignment is skipped, so that ordinary groups never
 * wait.
 */
const pauseMsMin = 20;

/**
 * Computes the target assignment if the group epoch or the subscribed topics have changed. It waits while a regular expression
 * is being resolved, because after a failover that would otherwise revoke all partitions of the matching topics. It also pauses
 * after a costly assignment, so that a thousand members that join at once share a few assignments.
 *
 * A large assignment continues in later ticks. If the group or the topics change meanwhile, its result is still stored, and
 * another assignment follows. Starting again instead could leave a group whose members keep changing without any assignment.
 */
export function updateTarget(context: StepContext, modern: ModernState): void {
  const { group, now } = context;
  const { assignmentPause: pause } = group;
  const isPaused = now.monotonicMs < pause.endMs && modern.members.size > 0;
  pause.hasDeferred = isPaused || advanceAssignment(context, modern);
  if (pause.hasDeferred) context.deadline(Math.max(0, pause.endMs - now.monotonicMs));
}

/** Starts or continues an assignment. Returns true if it is unfinished, or if another one must follow. */
function advanceAssignment(context: StepContext, modern: ModernState): boolean {
  const { group, cluster, settings, now, partitionsMax } = context;
  // An empty group drops an unfinished assignment, and gets its empty one at once.
  const hasMembers = modern.members.size > 0;
  const running = (hasMembers ? group.runningAssignment : undefined) ?? {
    epoch: modern.epoch,
    clusterVersion: cluster.version,
    partitionsMax,
    steps: computeTarget(context, modern),
    itemsCount: 0,
  };
  const next = advance(running.steps, (itemsCount) => hasMembers && itemsCount >= settings.assignmentItemsMax);
  group.runningAssignment = next.done ? undefined : running;
  if (!next.done) {
    running.itemsCount += settings.assignmentItemsMax;
    group.assignmentPause.endMs = now.monotonicMs + pauseMsMin;
    return true;
  }
  const hasGroupChanged = modern.epoch !== running.epoch;
  if (next.value !== undefined) storeTarget(context, modern, next.value, hasGroupChanged);
  return hasGroupChanged || cluster.version !== running.clusterVersion || partitionsMax > running.partitionsMax;
}

/** Returns `undefined` while a regular expression is being resolved. It reads the group only before its first pause. */
function* computeTarget(
  { cluster, settings, partitionsMax }: StepContext,
  modern: ModernState,
): Stepwise<ComputedTarget | undefined> {
  const subscriptions = subscriptionsOf(cluster, modern).map((each) => withMembers(modern, each));
  if (subscriptions.some((each) => matchesOf(cluster, each) === undefined)) return undefined;
  const assignor = modern.type === 'share' ? assignShared : (assignors.get(assignorOf(modern)) ?? assignUniform);
  const upToDateHash = modern.epoch === modern.targetEpoch ? modern.topicsHash : undefined;
  const cost = assignmentCostOf(cluster, subscriptions);
  const notes: string[] = [];
  const topicsMax = topicsMaxOf({ settings, notes }, modern, cost);
  const input = yield* assignorInputOf({ cluster, settings, notes }, subscriptions, topicsMax);
  if (input === undefined) return undefined;
  const { members, partitionCounts, topicsHash } = input;
  const partitionsCount = [...partitionCounts.values()].reduce((sum, count) => sum + count, 0);
  const isNeeded = topicsHash !== upToDateHash && partitionsCount <= partitionsMax;
  if (isNeeded) yield;
  const targets = isNeeded ? yield* assignor(members, partitionCounts) : undefined;
  return { members, partitionsCount, topicsHash, targets, cost, notes };
}

function storeTarget(context: StepContext, modern: ModernState, computed: ComputedTarget, hasGroupChanged: boolean): void {
  const { group, settings, now } = context;
  const { members, partitionsCount, topicsHash, targets, cost } = computed;
  context.notes.push(...computed.notes);
  if (partitionsCount > context.partitionsMax) {
    context.notes.push(`the coordinator has no memory for an assignment of ${partitionsCount} partitions`);
    return;
  }
  if (targets === undefined) return;
  if (topicsHash !== modern.topicsHash) {
    if (modern.epoch === modern.targetEpoch) bumpEpoch(context, modern, 'the subscribed topics changed');
    context.recordModern(modern.type, { part: 'epoch', value: { epoch: modern.epoch, topicsHash } });
  }
  const { epoch } = modern;
  if (hasGroupChanged) bumpEpoch(context, modern, 'the group changed while its assignment was computed');
  for (const member of members) {
    // The member may have left meanwhile. A static member's successor takes its place.
    const memberId = modern.members.has(member.memberId) ? member.memberId : modern.memberIdOf(member.instanceId);
    const value = targets.get(member.memberId);
    if (memberId !== undefined && value !== undefined && value !== modern.targetOf(memberId))
      context.recordModern(modern.type, { part: 'target', memberId, value });
  }
  context.recordModern(modern.type, { part: 'targetEpoch', value: { epoch, assignedAtMs: now.wallMs } });
  const steps = Math.min(cost, 2 * settings.assignmentCostMax) + partitionsCount + 8 * members.length;
  const pauseMs = Math.floor(steps / settings.assignmentStepsPerMs);
  if (pauseMs >= pauseMsMin) group.assignmentPause.endMs = now.monotonicMs + pauseMs;
}

/** New topics can make a group far more costly than it was when its members were admitted. Only its first topics then count. */
function topicsMaxOf({ settings, notes }: Pick<StepContext, 'settings' | 'notes'>, modern: ModernState, cost: number): number {
  if (cost <= 2 * settings.assignmentCostMax) return Number.POSITIVE_INFINITY;
  const topicsMax = Math.ceil(settings.assignmentCostMax / modern.members.size);
  notes.push(`the subscriptions are too large, so only the first ${topicsMax} topics of each are assigned`);
  return topicsMax;
}

/** A subscription with a copy of its members, which later changes of the group do not affect. */
function withMembers(modern: ModernState, { memberIds, ...subscription }: SubscriptionMembers) {
  const members = Array.from(memberIds, (memberId) => {
    const { instanceId, clientId } = modern.members.get(memberId) ?? {};
    return { memberId, instanceId, clientId, assignment: modern.targetOf(memberId) };
  });
  return { ...subscription, members, membersCount: members.length };
}

type CopiedSubscription = ReturnType<typeof withMembers>;

function* assignorInputOf(
  { cluster, settings, notes }: Pick<StepContext, 'cluster' | 'settings' | 'notes'>,
  subscriptions: readonly CopiedSubscription[],
  topicsMax: number,
) {
  const members: AssignorMember[] = [];
  const partitionCounts = new Map<TopicId, number>();
  // The hash also covers what each subscription resolves to. A regular expression may start to match a topic that another member
  // already subscribes to, which needs a new assignment although the group's set of topics is the same.
  let seed = 0;
  for (const subscription of subscriptions) {
    const found = topicsOf(cluster, subscription, topicsMax);
    if (found === undefined) return undefined;
    const kept = assignable(found, settings);
    if (kept.length < found.length) notes.push(`${found.length - kept.length} topics are too many to be assigned`);
    for (const { topicId, partitionsCount } of kept) partitionCounts.set(topicId, partitionsCount);
    const topics = kept.map(({ topicId }) => topicId);
    seed = (seed + (subscription.view === undefined ? kept.length : hashOfMembers(subscription, topics))) % hashModulus;
    for (const member of subscription.members) members.push({ ...member, topics });
    if (isEndOfStep(subscription.topics.length + kept.length + subscription.membersCount)) yield;
  }
  const texts = Array.from(partitionCounts, ([topicId, count]) => `${count}/${topicId}`);
  return { members, partitionCounts, topicsHash: hashOf(texts, seed) };
}

/**
 * Hashes which member may have which topics, because a change of the ACLs can move a topic between members and leave all counts
 * as they were. A static member's successor gives the same hash.
 */
function hashOfMembers({ members }: CopiedSubscription, topics: readonly TopicId[]): number {
  const topicsHash = hashOf(topics, 0);
  return hashOf(
    members.map(({ memberId, instanceId }) => `${topicsHash}/${instanceId ?? memberId}`),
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
    let low = 0x811c9dc5;
    let high = 0x9747b28c;
    for (let index = 0; index < text.length; index++) {
      low = Math.imul(low ^ (low >>> 15) ^ text.charCodeAt(index), 0x85ebca6b);
      high = Math.imul(high ^ (high >>> 13) ^ text.charCodeAt(index), 0x5bd1e995);
    }
    sum = (sum + (high >>> 12) * 2 ** 32 + (low >>> 0)) % hashModulus;
  }
  return sum;
}
