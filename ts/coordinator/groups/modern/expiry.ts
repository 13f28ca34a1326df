// The timers of a *modern* group, which is a KIP-848 consumer group or a share group, and their restart after a coordinator has
// loaded its log. ../machine/step.ts calls both.
//
// A member is removed if its session times out, or if it does not take the step that it *owes* in a rebalance, such as revoking
// partitions, within its rebalance timeout. A *poll* is a waiting request for a change of the member's assignment (polls.ts).

import type { StepContext } from '../machine/step-context.js';
import { expectStep, removeMembers, renewSession } from './membership.js';
import { endPoll } from './polls.js';
import type { ModernState, Session } from './state.js';
import { adoptPartialTarget, updateTarget } from './target.js';

/** Removes the members whose time is up, catches up on a deferred assignment, ends polls, and computes the next deadline. */
export function tickModern(context: StepContext, modern: ModernState): void {
  const { group, now } = context;
  const lateIds = (deadlineOf: (session: Session) => number | undefined) =>
    [...group.sessions]
      .filter(([, session]) => (deadlineOf(session) ?? Infinity) <= now.monotonicMs)
      .map(([memberId]) => memberId);
  const expired = lateIds(({ deadlineMs }) => deadlineMs);
  removeMembers(context, modern, expired, 'session timed out');
  const slow = lateIds(({ owed }) => owed?.deadlineMs);
  removeMembers(context, modern, slow, 'rebalance timed out');
  group.wakeAtMs = Infinity;
  if (group.assignmentPause.hasDeferred) updateTarget(context, modern);
  for (const session of group.sessions.values()) {
    if ((session.poll?.deadlineMs ?? Infinity) <= now.monotonicMs) endPoll(context, session, false);
    const { deadlineMs, owed, poll } = session;
    group.wakeAtMs = Math.min(group.wakeAtMs, deadlineMs, owed?.deadlineMs ?? Infinity, poll?.deadlineMs ?? Infinity);
  }
}

/** Gives every member its full timeouts after a replay, and completes a change whose last records a crash has lost. */
export function restoreModern(context: StepContext, modern: ModernState): void {
  for (const [memberId, { classic }] of modern.members) {
    renewSession(context, modern, memberId);
    if (classic === undefined && modern.currentOf(memberId).state === 'unrevoked') expectStep(context, memberId, 'revoke');
  }
  if (modern.targetEpoch < modern.epoch) adoptPartialTarget(context, modern);
  const strays = [...modern.storedMemberIds()].filter((memberId) => !modern.members.has(memberId));
  removeMembers(context, modern, strays, 'removed before a crash');
  updateTarget(context, modern);
}
