import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import type { DescribedModernGroup, ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import type { Access } from '../../authorization/access.js';
import { authorizedOperationsOn } from './authorized.js';
import { groupErrorOf } from './group-codes.js';
import { type Outcome, outcomeOf, type RequestContext } from './handler.js';

/** Describes a consumer group or a share group, if the client may describe it and the topics assigned in it. */
export function describeModernGroup(
  { operations, access }: RequestContext,
  { groupId, type }: { readonly groupId: string; readonly type: ModernGroupType },
  done: (described: Result<DescribedModernGroup, Outcome>) => void,
): void {
  const denial = access.check(actions.describeGroup(groupId));
  if (denial !== undefined) {
    done(failed(outcomeOf(denial)));
    return;
  }
  operations.groups.send('describeModern', { groupId, type }, (described: Result<DescribedModernGroup, GroupRejection>) => {
    if (!described.ok) return done(failed(groupErrorOf(described.error)));
    const hidden = access.isEnforced ? checkAssignedTopics(access, described.value) : undefined;
    done(hidden === undefined ? described : failed(outcomeOf(hidden)));
  });
}

/** As in Kafka, an assigned topic that the client may not describe hides the whole group. */
function checkAssignedTopics(access: Access, { members }: DescribedModernGroup): Failure | undefined {
  const assigned = members.flatMap(({ assignment, targetAssignment }) => [...assignment, ...targetAssignment]);
  return access.checkAll(assigned.filter(({ topic }) => topic !== '').map(({ topic }) => actions.describeTopic(topic)));
}

/** Adds the client's authorized operations to a group's response if it asked for them. As in Kafka, an error has none. */
export function withGroupOperations<G extends { readonly groupId: string; readonly errorCode: number }>(
  access: Access,
  isRequested: boolean,
  group: G,
): G & { readonly authorizedOperations?: number } {
  if (!isRequested || group.errorCode !== 0) return group;
  return { ...group, authorizedOperations: authorizedOperationsOn(access, 'group', group.groupId) };
}
