import type { GroupError } from '../../../model/groups/group-errors.js';
import type { LeaveRequest, LeavingMember } from '../../../model/groups/group-requests.js';
import type { RequestId } from './group.js';
import { completeIfAllJoined, dropMember, rebalanceWithout } from './rebalance.js';
import type { StepContext } from './step-context.js';

export function leave(context: StepContext, requestId: RequestId, { members }: LeaveRequest): void {
  if (context.group.state.name === 'Dead') {
    context.reject(requestId, 'coordinator-not-available');
    return;
  }
  const countBefore = context.group.members.count;
  const left = members.map((each) => ({ memberId: each.memberId, instanceId: each.instanceId, error: leaveOne(context, each) }));
  const gone = members.filter((_, index) => left[index]?.error === undefined);
  // Only pending member IDs were removed. They have no partitions to reassign, so no new rebalance is needed.
  if (context.group.members.count === countBefore) completeIfAllJoined(context);
  else {
    const names = gone.map(({ memberId, instanceId }) => (memberId === '' ? instanceId : memberId)).join(', ');
    rebalanceWithout(context, `${names} left: ${gone[0]?.reason ?? 'no reason given'}`);
  }
  context.respond('leave', requestId, { members: left });
}

function leaveOne(context: StepContext, { memberId, instanceId }: LeavingMember): GroupError | undefined {
  const { members, pending } = context.group;
  if (pending.take(memberId)) return undefined;
  const member = memberId === '' ? members.byInstanceId(instanceId) : members.validate(memberId, instanceId);
  if (typeof member === 'string') return member;
  if (member === undefined) return 'unknown-member-id';
  dropMember(context, member);
  return undefined;
}
