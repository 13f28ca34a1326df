import { assert } from '@millrace/common/assert';
import type { JoinResult } from '../../../model/groups/group-requests.js';
import type { Group, RequestId } from './group.js';
import { emptyBytes, type Member, metadataOf } from './members.js';
import type { StepContext } from './step-context.js';

// The rebalance state machine, which takes a group from one generation to the next:
//
// ```
//   Empty ──first member──┐
//                         ▼            all joined, or timeout                  leader's assignment
//   Stable ──change──► PreparingRebalance ──────────► CompletingRebalance ──────────► Stable
//                         ▲    │ no members left            │ change, or timeout
//                         │    └──► Empty                   │
//                         └─────────────────────────────────┘
// ```

/** Starts a rebalance in which every member must rejoin. Pending SyncGroup requests of the old generation fail. */
export function prepareRebalance(context: StepContext, reason: string): void {
  const { group, settings } = context;
  const { state, members } = group;
  assert(
    state.name !== 'Dead' && state.name !== 'PreparingRebalance',
    'cannot start a rebalance in a dead or already rebalancing group',
  );
  if (state.name === 'CompletingRebalance') withholdAssignments(context, state.syncing);
  const rebalanceTimeoutMs = members.rebalanceTimeoutMs;
  const isInitial = state.name === 'Empty' && settings.initialRebalanceDelayMs > 0;
  const delayMs = isInitial ? settings.initialRebalanceDelayMs : rebalanceTimeoutMs;
  const initial = isInitial ? { delayMs, leftMs: Math.max(rebalanceTimeoutMs - delayMs, 0), hasGrown: false } : undefined;
  context.transitionTo({ name: 'PreparingRebalance', joining: new Map(), deadlineMs: context.deadline(delayMs), initial });
  context.notes.push(`generation ${group.generationId} ended: ${reason}`);
}

function withholdAssignments(context: StepContext, syncing: ReadonlyMap<string, RequestId>): void {
  for (const member of context.group.members) {
    context.group.members.assign(member, emptyBytes);
    const requestId = syncing.get(member.memberId);
    if (requestId === undefined) continue;
    context.reject(requestId, 'rebalance-in-progress');
    context.renewSession(member);
  }
}

/** Adds a member's join request to the rebalance, starting one if necessary. */
export function awaitRebalance(context: StepContext, requestId: RequestId, memberId: string, reason: string): void {
  if (context.group.state.name !== 'PreparingRebalance') prepareRebalance(context, reason);
  const { state } = context.group;
  if (state.name !== 'PreparingRebalance') return;
  const before = state.joining.get(memberId);
  // The member has retried, usually on another connection. Fail its earlier request with a retriable error.
  if (before !== undefined) context.reject(before, 'rebalance-in-progress', memberId);
  state.joining.set(memberId, requestId);
  completeIfAllJoined(context);
}

/**
 * Completes the join phase once all members have joined. The initial rebalance always waits out its delay, for members that
 * are not known yet.
 */
export function completeIfAllJoined(context: StepContext): void {
  const { state, members, pending } = context.group;
  if (state.name !== 'PreparingRebalance' || state.initial !== undefined) return;
  if (state.joining.size === members.count && pending.count === 0) completeJoin(context);
}

/** Rebalances after members have been removed. */
export function rebalanceWithout(context: StepContext, reason: string): void {
  const { name } = context.group.state;
  if (name === 'Stable' || name === 'CompletingRebalance') prepareRebalance(context, reason);
  completeIfAllJoined(context);
}

/**
 * Handles the join deadline. The initial delay is extended while new members keep arriving. Otherwise the rebalance
 * continues with the members that have joined.
 */
export function expireJoin(context: StepContext): void {
  const { group, now, settings } = context;
  const { state } = group;
  if (state.name !== 'PreparingRebalance' || state.deadlineMs > now.monotonicMs) return;
  const { initial } = state;
  if (initial?.hasGrown === true && initial.leftMs > 0) {
    const delayMs = Math.min(settings.initialRebalanceDelayMs, initial.leftMs);
    state.initial = { delayMs, leftMs: Math.max(initial.leftMs - initial.delayMs, 0), hasGrown: false };
    state.deadlineMs = context.deadline(delayMs);
    return;
  }
  completeJoin(context);
}

/** Starts the next generation with the members that joined, plus all static members, whose processes may be restarting. */
function completeJoin(context: StepContext): void {
  const { group } = context;
  const { state, members } = group;
  assert(state.name === 'PreparingRebalance', 'cannot complete a join outside a rebalance');
  for (const member of [...members])
    if (member.instanceId === undefined && !state.joining.has(member.memberId)) dropMember(context, member);
  if (members.count > 0 && !electLeader(group, state.joining)) {
    // Only static members remain and none has rejoined, so there is no candidate for leader.
    state.initial = undefined;
    state.deadlineMs = context.deadline(members.rebalanceTimeoutMs);
    return;
  }
  group.generationId += 1;
  if (members.count === 0) becomeEmpty(context);
  else startGeneration(context, state.joining);
}

function electLeader(group: Group, joining: ReadonlyMap<string, RequestId>): boolean {
  if (group.leaderId === undefined || !joining.has(group.leaderId)) {
    const [successor] = joining.keys();
    if (successor === undefined) return false;
    group.leaderId = successor;
  }
  return true;
}

function becomeEmpty(context: StepContext): void {
  const { group } = context;
  context.notes.push(`generation ${group.generationId} has no members`);
  group.protocolName = undefined;
  group.leaderId = undefined;
  context.transitionTo({ name: 'Empty' });
  context.recordGroup();
}

function startGeneration(context: StepContext, joining: ReadonlyMap<string, RequestId>): void {
  const { group } = context;
  const { members } = group;
  group.protocolName = members.chooseProtocol();
  const unsynced = new Set(Array.from(members, ({ memberId }) => memberId));
  const syncDeadlineMs = context.deadline(members.rebalanceTimeoutMs);
  context.transitionTo({ name: 'CompletingRebalance', syncing: new Map(), unsynced, syncDeadlineMs });
  context.notes.push(`generation ${group.generationId} started with ${members.count} members and leader ${group.leaderId}`);
  for (const member of members) {
    const requestId = joining.get(member.memberId);
    context.renewSession(member);
    member.isNew = false;
    if (requestId !== undefined) context.respond('join', requestId, joinResponseFor(group, member.memberId));
  }
}

/** Builds a member's join response. Only the leader, which computes the assignment, receives the member list. */
export function joinResponseFor(group: Group, memberId: string): JoinResult {
  const { generationId, protocolType = '', protocolName = '', leaderId = '' } = group;
  const members = memberId === leaderId ? membersFor(group) : [];
  return { memberId, generationId, protocolType, protocolName, leaderId, skipAssignment: false, members };
}

export function membersFor({ members, protocolName }: Group): JoinResult['members'] {
  return Array.from(members, (member) => ({
    memberId: member.memberId,
    instanceId: member.instanceId,
    metadata: metadataOf(member, protocolName),
  }));
}

/** Removes a member and fails its pending request, if any. The caller is responsible for rebalancing the other members. */
export function dropMember(context: StepContext, member: Member): void {
  const { group } = context;
  group.members.remove(member);
  const [first] = group.members;
  if (group.leaderId === member.memberId) group.leaderId = first?.memberId;
  const requestId = withdrawFromRebalance(group, member);
  if (requestId !== undefined) context.reject(requestId, 'unknown-member-id');
}

/** Stops waiting for the member. Returns its pending JoinGroup or SyncGroup request, if any, which the caller must reject. */
export function withdrawFromRebalance({ state }: Group, { memberId }: Member): RequestId | undefined {
  const waiting =
    state.name === 'PreparingRebalance' ? state.joining : state.name === 'CompletingRebalance' ? state.syncing : undefined;
  const requestId = waiting?.get(memberId);
  waiting?.delete(memberId);
  if ('unsynced' in state) state.unsynced.delete(memberId);
  return requestId;
}
