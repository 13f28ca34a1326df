import { type Group, sessionDeadlineOf } from './group.js';
import { completeIfAllJoined, dropMember, expireJoin, prepareRebalance, rebalanceWithout } from './rebalance.js';
import type { StepContext } from './step-context.js';

/** Expires everything in the group whose deadline has passed, and computes the next deadline. */
export function tick(context: StepContext): void {
  expirePending(context);
  expireSessions(context);
  expireJoin(context);
  expireSync(context);
  context.group.wakeAtMs = earliestDeadline(context.group);
}

/** Expires member IDs that were issued but never used to join. */
function expirePending(context: StepContext): void {
  if (context.group.pending.expire(context.now.monotonicMs)) completeIfAllJoined(context);
}

function expireSessions(context: StepContext): void {
  const { group, now } = context;
  const expired = [...group.members].filter((member) => (sessionDeadlineOf(group, member) ?? Infinity) <= now.monotonicMs);
  for (const member of expired) dropMember(context, member);
  if (expired.length > 0) rebalanceWithout(context, `session timed out: ${namesOf(expired)}`);
}

/** Removes members that joined the generation but never sent SyncGroup. Their partitions would otherwise go unconsumed. */
function expireSync(context: StepContext): void {
  const { group, now } = context;
  const { state } = group;
  if (!('unsynced' in state) || state.unsynced.size === 0 || state.syncDeadlineMs > now.monotonicMs) return;
  const late = [...group.members].filter(({ memberId }) => state.unsynced.has(memberId));
  for (const member of late) dropMember(context, member);
  prepareRebalance(context, `no SyncGroup request in time: ${namesOf(late)}`);
  completeIfAllJoined(context);
}

const namesOf = (members: readonly { readonly memberId: string }[]) => members.map(({ memberId }) => memberId).join(', ');

function earliestDeadline(group: Group): number {
  const { state } = group;
  let earliest = group.pending.earliestMs;
  for (const member of group.members) earliest = Math.min(earliest, sessionDeadlineOf(group, member) ?? Infinity);
  if (state.name === 'PreparingRebalance') earliest = Math.min(earliest, state.deadlineMs);
  if ('unsynced' in state && state.unsynced.size > 0) earliest = Math.min(earliest, state.syncDeadlineMs);
  return earliest;
}
