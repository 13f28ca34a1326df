import type { GroupError } from '../../../model/groups/group-errors.js';
import { hasMembers } from './group.js';
import type { StepContext } from './step-context.js';

/** Deletes a group and all its offsets. Only an empty group can be deleted. Returns `undefined` on success. */
export function deleteGroup(context: StepContext): GroupError | undefined {
  const { group } = context;
  if (group.state.name === 'Dead') return 'group-id-not-found';
  if (group.state.name !== 'Empty' || hasMembers(group)) return 'non-empty-group';
  for (const record of group.stored.tombstones()) context.record(record);
  group.pending.clear();
  context.transitionTo({ name: 'Dead' });
  return undefined;
}
