import { assert } from '@millrace/common/assert';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupRejection } from '../../../model/groups/group-requests.js';
import { canDiscard, hasMembers, wrongType } from '../machine/group.js';
import type { StepContext } from '../machine/step-context.js';
import { upgrade } from './migration.js';
import type { ModernState } from './state.js';

/**
 * Makes the group one of this type, or rejects that and changes nothing. A classic group can become a consumer group and keeps
 * its offsets. A share group needs an unused ID.
 */
export function ensureModernGroup(
  context: StepContext,
  type: ModernGroupType,
  principal?: Principal,
): GroupRejection | undefined {
  const { group } = context;
  const { modern } = group.stored;
  if (modern !== undefined) return modern.type === type ? undefined : wrongType(group.groupId, type);
  if (type === 'share' && (hasMembers(group) || !canDiscard(group))) return wrongType(group.groupId, type);
  return upgrade(context, type, principal);
}

export function modernOf({ group }: StepContext): ModernState {
  assert(group.stored.modern !== undefined, 'the group is a classic group');
  return group.stored.modern;
}
