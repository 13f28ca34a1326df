import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { DescribedModernGroup, ModernGroupState } from '../../../model/groups/group-members.js';
import { toAssignment, unionOf, withNames } from './partitions.js';
import type { ModernState } from './state.js';
import { assignorOf } from './target.js';

/** A share group is never reported as rebalancing, because its members do not wait for each other. */
export function stateOf(modern: ModernState): ModernGroupState {
  if (modern.members.size === 0) return 'Empty';
  if (modern.type === 'share') return 'Stable';
  if (modern.epoch > modern.targetEpoch) return 'Assigning';
  for (const memberId of modern.members.keys()) {
    const { state, memberEpoch } = modern.currentOf(memberId);
    if (state !== 'stable' || memberEpoch !== modern.targetEpoch) return 'Reconciling';
  }
  return 'Stable';
}

/** A member's assignment includes the partitions that it has been told to give up, until it confirms that. */
export function describeModern(cluster: GroupCluster, groupId: string, modern: ModernState): DescribedModernGroup {
  const members = Array.from(
    modern.members,
    ([memberId, { instanceId, rackId, clientId, clientHost, topics, regex, classic }]) => {
      const { memberEpoch, assigned, revoking } = modern.currentOf(memberId);
      return {
        memberId,
        instanceId,
        rackId,
        memberEpoch,
        clientId,
        clientHost,
        topics,
        regex,
        isClassic: classic !== undefined,
        assignment: withNames(cluster, toAssignment(unionOf(assigned, revoking))),
        targetAssignment: withNames(cluster, modern.targetOf(memberId)),
      };
    },
  );
  const { type, epoch: groupEpoch, targetEpoch: assignmentEpoch } = modern;
  return { groupId, type, state: stateOf(modern), groupEpoch, assignmentEpoch, assignor: assignorOf(modern), members };
}
