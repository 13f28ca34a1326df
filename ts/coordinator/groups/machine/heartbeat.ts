import type { MemberClaim } from '../../../model/groups/group-requests.js';
import type { RequestId } from './group.js';
import type { StepContext } from './step-context.js';

export function heartbeat(context: StepContext, requestId: RequestId, claim: MemberClaim): void {
  const { group } = context;
  if (group.state.name === 'Dead') {
    context.reject(requestId, 'coordinator-not-available');
    return;
  }
  const member = group.members.validate(claim.memberId, claim.instanceId);
  if (typeof member === 'string') context.reject(requestId, member);
  else if (claim.generationId !== group.generationId) context.reject(requestId, 'illegal-generation');
  else {
    context.renewSession(member);
    if (group.state.name === 'PreparingRebalance') context.reject(requestId, 'rebalance-in-progress');
    else context.respond('heartbeat', requestId, undefined);
  }
}
