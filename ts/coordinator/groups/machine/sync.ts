import { assert } from '@millrace/common/assert';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type { SyncRequest } from '../../../model/groups/group-requests.js';
import type { Group, GroupState, RequestId } from './group.js';
import { emptyBytes, type Member } from './members.js';
import type { StepContext } from './step-context.js';

type Completing = Extract<GroupState, { readonly name: 'CompletingRebalance' }>;

/**
 * Handles SyncGroup. Each member asks for its assignment, and the leader supplies all of them. A generation gets exactly
 * one assignment.
 */
export function sync(context: StepContext, requestId: RequestId, request: SyncRequest): void {
  const { group } = context;
  const member = validateSync(group, request);
  if (typeof member === 'string') {
    context.reject(requestId, member);
    return;
  }
  const { state } = group;
  if (state.name === 'CompletingRebalance') syncCompleting(context, requestId, request, { state, member });
  else if (state.name === 'Stable') {
    state.unsynced.delete(member.memberId);
    context.renewSession(member);
    respondWithAssignment(context, requestId, member);
  } else context.reject(requestId, 'rebalance-in-progress');
}

function validateSync(group: Group, request: SyncRequest): Member | GroupError {
  if (group.state.name === 'Dead') return 'coordinator-not-available';
  const member = group.members.validate(request.memberId, request.instanceId);
  if (typeof member === 'string') return member;
  if (request.generationId !== group.generationId) return 'illegal-generation';
  // This comes before the check of the protocol. A member that joined while this was still a KIP-848 consumer group names its own
  // first protocol, which may not be the group's. `inconsistent-group-protocol` would be fatal to it, so it is told to rejoin.
  if (group.state.name === 'PreparingRebalance') return 'rebalance-in-progress';
  const { protocolType = group.protocolType, protocolName = group.protocolName } = request;
  return protocolType === group.protocolType && protocolName === group.protocolName ? member : 'inconsistent-group-protocol';
}

function syncCompleting(
  context: StepContext,
  requestId: RequestId,
  request: SyncRequest,
  { state, member }: { readonly state: Completing; readonly member: Member },
): void {
  const { group } = context;
  const isLeader = group.leaderId === member.memberId;
  const assignments = isLeader ? new Map(request.assignments.map((each) => [each.memberId, each.assignment])) : undefined;
  if (assignments !== undefined && !fits(context, assignments)) {
    context.reject(requestId, 'unknown-server-error');
    return;
  }
  const before = state.syncing.get(member.memberId);
  if (before !== undefined) context.reject(before, 'rebalance-in-progress');
  state.syncing.set(member.memberId, requestId);
  state.unsynced.delete(member.memberId);
  if (assignments !== undefined) stabilize(context, state, assignments);
}

/** Checks the size limit, because all members and assignments are stored as one record. */
function fits({ group, settings }: StepContext, assignments: ReadonlyMap<string, Uint8Array>): boolean {
  let size = group.members.size;
  for (const { memberId, assignment } of group.members) size += (assignments.get(memberId)?.length ?? 0) - assignment.length;
  return size <= settings.groupSizeMax;
}

/** Stores the assignments and makes the group stable. A member that the leader omitted gets an empty assignment. */
function stabilize(context: StepContext, state: Completing, assignments: ReadonlyMap<string, Uint8Array>): void {
  const { group } = context;
  for (const member of group.members) group.members.assign(member, assignments.get(member.memberId) ?? emptyBytes);
  context.transitionTo({ name: 'Stable', unsynced: state.unsynced, syncDeadlineMs: state.syncDeadlineMs });
  context.recordGroup();
  for (const [memberId, requestId] of state.syncing) {
    const member = group.members.get(memberId);
    assert(member !== undefined, 'a pending SyncGroup request belongs to no member');
    context.renewSession(member);
    respondWithAssignment(context, requestId, member);
  }
}

function respondWithAssignment(context: StepContext, requestId: RequestId, { assignment }: Member): void {
  const { protocolType = '', protocolName = '' } = context.group;
  context.respond('sync', requestId, { protocolType, protocolName, assignment });
}
