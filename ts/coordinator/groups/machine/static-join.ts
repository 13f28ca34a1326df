import type { JoinRequest } from '../../../model/groups/group-requests.js';
import type { Group, RequestId } from './group.js';
import { joinParametersOf, type Member } from './members.js';
import { awaitRebalance, joinResponseFor, membersFor } from './rebalance.js';
import type { StepContext } from './step-context.js';

/**
 * Handles a static member that joins without its member ID, which means that its process restarted. It replaces its
 * predecessor under a new ID, which fences the predecessor if that is still alive. A stable group does not rebalance as
 * long as the same protocol would be chosen, which is the purpose of static membership. The new member's metadata is not
 * compared, because it owns no partitions yet whereas its predecessor did.
 */
export function replaceStatic(
  context: StepContext,
  requestId: RequestId,
  request: JoinRequest,
  { predecessor, freshId }: { readonly predecessor: Member; readonly freshId: string },
): void {
  const { group } = context;
  const leaderBefore = group.leaderId;
  const { clientId, clientHost } = request;
  const successor = { ...predecessor, memberId: freshId, clientId, clientHost, ...joinParametersOf(request), isNew: false };
  fence(context, predecessor);
  group.members.replace(predecessor, successor);
  if (group.leaderId === predecessor.memberId) group.leaderId = freshId;
  context.renewSession(successor);
  if (group.state.name === 'Stable' && group.members.chooseProtocol() === group.protocolName) {
    context.recordGroup();
    context.respond('join', requestId, rejoinResponseFor(group, freshId, request.canSkipAssignment ? undefined : leaderBefore));
  } else awaitRebalance(context, requestId, freshId, `static member ${request.instanceId} rejoined as ${freshId}`);
}

/** Fails the predecessor's pending request with `fenced-instance-id`. */
function fence(context: StepContext, { memberId }: Member): void {
  const { state } = context.group;
  const waiting =
    state.name === 'PreparingRebalance' ? state.joining : state.name === 'CompletingRebalance' ? state.syncing : undefined;
  const requestId = waiting?.get(memberId);
  if (requestId !== undefined) context.reject(requestId, 'fenced-instance-id', memberId);
  waiting?.delete(memberId);
  if ('unsynced' in state) state.unsynced.delete(memberId);
}

/**
 * A returning leader must not compute an assignment, because no member is waiting for one. A client that supports it is
 * told to skip the assignment. An older client is given the previous leader ID, so that it acts as a follower.
 */
function rejoinResponseFor(group: Group, memberId: string, reportedLeaderId: string | undefined) {
  const joined = joinResponseFor(group, memberId);
  if (reportedLeaderId !== undefined) return { ...joined, leaderId: reportedLeaderId, members: [] };
  const isLeader = group.leaderId === memberId;
  return { ...joined, skipAssignment: isLeader, members: isLeader ? membersFor(group) : [] };
}
