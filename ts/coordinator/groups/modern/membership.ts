// Adds, updates and removes the members of a *modern* group, which is a KIP-848 consumer group or a share group, and keeps their
// sessions. heartbeat.ts calls it for members of the new protocol, and classic-members.ts for those that still use JoinGroup.
//
// A change that affects the assignment has three steps in a fixed order: raise the group epoch, record the change, and compute
// the *target assignment*, the partitions that each member should end up with (target.ts).

import { assert } from '@millrace/common/assert';
import { memberTiming } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import type { StepContext } from '../machine/step-context.js';
import type { MemberMetadata } from '../records/modern-record.js';
import { noPartitions } from './partitions.js';
import { endPoll } from './polls.js';
import { type Report, reconcile } from './reconcile.js';
import { type ModernState, newSession, type Session } from './state.js';
import { areSameSubscription, subscriptionOf } from './subscriptions.js';
import { bumpEpoch, updateTarget } from './target.js';

/** A member as a request describes it. */
export interface Candidate {
  readonly memberId: string;
  /** The member that it updates or replaces, if any. */
  readonly knownId: string | undefined;
  readonly member: MemberMetadata;
}

/** Adds, updates or replaces a member, renews its session and brings the target assignment up to date. */
export function putMember(context: StepContext, modern: ModernState, { memberId, knownId, member }: Candidate): void {
  const before = knownId === undefined ? undefined : modern.members.get(knownId);
  const { cluster } = context;
  const isRebalanced =
    before === undefined ||
    !areSameSubscription(subscriptionOf(cluster, before), subscriptionOf(cluster, member)) ||
    before.assignor !== member.assignor;
  if (isRebalanced)
    bumpEpoch(context, modern, `member ${memberId} ${before === undefined ? 'joined' : 'changed its subscription'}`);
  const isReplacement = knownId !== undefined && knownId !== memberId;
  if (isReplacement) handOver(context, modern, knownId, memberId);
  if (isRebalanced || isReplacement || !haveSameDetails(before, member))
    context.recordModern(modern.type, { part: 'member', memberId, value: member });
  renewSession(context, modern, memberId);
  if (modern.targetEpoch < modern.epoch) updateTarget(context, modern);
}

function haveSameDetails(some: MemberMetadata, other: MemberMetadata): boolean {
  const names = [
    'instanceId',
    'rackId',
    'clientId',
    'clientHost',
    'principal',
    'rebalanceTimeoutMs',
    'sessionTimeoutMs',
    'classic',
  ] as const;
  return names.every((name) => some[name] === other[name]);
}

/** Gives a static member's partitions to the next process with its instance ID, without a rebalance. */
function handOver(context: StepContext, modern: ModernState, fromId: string, memberId: string): void {
  const { assigned } = modern.currentOf(fromId);
  const current = { memberEpoch: 0, previousEpoch: 0, state: 'stable', assigned, revoking: noPartitions } as const;
  context.recordModern(modern.type, { part: 'target', memberId, value: modern.targetOf(fromId) });
  context.recordModern(modern.type, { part: 'current', memberId, value: current });
  forget(context, modern, fromId);
  context.notes.push(`static member ${fromId} was replaced by ${memberId}`);
}

/** Removes members and reassigns their partitions. */
export function removeMembers(context: StepContext, modern: ModernState, memberIds: readonly string[], reason: string): void {
  if (memberIds.length === 0) return;
  bumpEpoch(context, modern, `${reason}: ${memberIds.join(', ')}`);
  for (const memberId of memberIds) forget(context, modern, memberId);
  updateTarget(context, modern);
}

function forget(context: StepContext, modern: ModernState, memberId: string): void {
  const { sessions } = context.group;
  for (const tombstone of modern.tombstonesOf(memberId)) context.recordModern(modern.type, tombstone);
  const session = sessions.get(memberId);
  if (session !== undefined) endPoll(context, session, true);
  sessions.delete(memberId);
}

/** Takes the member one step towards its target. Returns whether anything changed. */
export function advance(context: StepContext, modern: ModernState, memberId: string, report: Report): boolean {
  const value = reconcile(modern, memberId, report);
  if (value !== undefined) context.recordModern(modern.type, { part: 'current', memberId, value });
  return value !== undefined;
}

export function renewSession(context: StepContext, modern: ModernState, memberId: string): void {
  const { sessions } = context.group;
  const session = sessions.get(memberId) ?? newSession();
  const member = modern.members.get(memberId);
  const { sessionTimeoutMs } = member?.classic ?? memberTiming(context.timingOf(modern.type), member?.sessionTimeoutMs);
  session.deadlineMs = context.deadline(sessionTimeoutMs);
  sessions.set(memberId, session);
}

export function sessionOf({ group }: StepContext, memberId: string): Session {
  const session = group.sessions.get(memberId);
  assert(session !== undefined, 'a member has no session');
  return session;
}

/** Gives the member its rebalance timeout for a step of a rebalance. `undefined` means that it owes nothing. */
export function expectStep(context: StepContext, memberId: string, step: NonNullable<Session['owed']>['step'] | undefined): void {
  const timeoutMs = context.group.stored.modern?.members.get(memberId)?.rebalanceTimeoutMs ?? 0;
  sessionOf(context, memberId).owed = step && { step, deadlineMs: context.deadline(timeoutMs) };
}

/** Returns the ID of the member that a request is from. An instance ID belongs to the member that last joined with it. */
export function identify(modern: ModernState, memberId: string, instanceId: string | undefined): string | GroupRejection {
  const holderId = modern.memberIdOf(instanceId);
  if (instanceId === undefined ? modern.members.has(memberId) : holderId === memberId) return memberId;
  if (holderId === undefined) return { error: 'unknown-member-id', message: `Member ${memberId} is not a member of the group.` };
  return { error: 'fenced-instance-id', message: `Instance ID ${instanceId} now belongs to member ${holderId}.` };
}
