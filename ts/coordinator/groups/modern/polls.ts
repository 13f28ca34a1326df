import type { AwaitChangeRequest } from '../../../model/groups/group-members.js';
import type { RequestId } from '../machine/group.js';
import type { StepContext } from '../machine/step-context.js';
import { canAdvance } from './reconcile.js';
import type { ModernState, Session } from './state.js';

// Long polls that make rebalances fast for WebSocket consumers. In KIP-848, a member learns of a new assignment only at its next
// heartbeat, which may be seconds away. For a WebSocket member, the node that serves its connection sends the heartbeats, and
// keeps one `awaitChange` request waiting here. That request ends as soon as a heartbeat would change the member's assignment or
// epoch. Its response is only a *hint* to send one, so it need not wait for any record to be durable.

export function awaitChange(context: StepContext, requestId: RequestId, request: AwaitChangeRequest): void {
  const { memberId, memberEpoch, waitMs } = request;
  const { modern } = context.group.stored;
  const session = context.group.sessions.get(memberId);
  if (modern === undefined || session === undefined || hasChanged(modern, memberId, memberEpoch)) {
    context.hint(requestId, true);
    return;
  }
  endPoll(context, session, false);
  const delayMs = Math.max(Math.min(waitMs, context.timingOf(modern.type).sessionTimeoutMs), 0);
  session.poll = { requestId, memberEpoch, deadlineMs: context.deadline(delayMs) };
}

/** Ends the polls of the members that a heartbeat would now change. */
export function endChangedPolls(context: StepContext, modern: ModernState): void {
  for (const [memberId, session] of context.group.sessions)
    if (session.poll !== undefined && hasChanged(modern, memberId, session.poll.memberEpoch)) endPoll(context, session, true);
}

export function endPoll(context: StepContext, session: Session, isChanged: boolean): void {
  if (session.poll !== undefined) context.hint(session.poll.requestId, isChanged);
  session.poll = undefined;
}

function hasChanged(modern: ModernState, memberId: string, memberEpoch: number): boolean {
  return modern.currentOf(memberId).memberEpoch !== memberEpoch || canAdvance(modern, memberId);
}
