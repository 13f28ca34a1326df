import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { GroupError } from '../../model/groups/group-errors.js';
import { memberEpochs } from '../../model/groups/group-members.js';
import { type GroupRouting, groupFailure } from './group-routing.js';

export interface Leave {
  readonly groupId: string;
  readonly memberId: string;
  /** If set, this static member's partitions are kept for its return. */
  readonly instanceId: string | undefined;
}

const goneErrors: ReadonlySet<GroupError> = new Set<GroupError>([
  'unknown-member-id',
  'fenced-instance-id',
  'fenced-member-epoch',
  'group-id-not-found',
]);

/** Removes a member from a consumer group. Succeeds if it is already gone. `done` may be called synchronously. */
export function leaveGroup(
  groupRouting: Pick<GroupRouting, 'forward'>,
  leave: Leave,
  done: (result: Result<undefined, Failure>) => void,
): void {
  const memberEpoch = leave.instanceId === undefined ? memberEpochs.leave : memberEpochs.leaveTemporarily;
  groupRouting.forward('consumerHeartbeat', { ...leave, memberEpoch, clientId: '', clientHost: '' }, (response) =>
    done(response.ok || goneErrors.has(response.error.error) ? ok(undefined) : failed(groupFailure(response.error))),
  );
}
