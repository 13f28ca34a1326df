// Builds the read-only views of a group: the responses to Kafka's ListGroups and DescribeGroups, and an *overview* that has one
// shape for every type of group. A *classic* group uses JoinGroup and SyncGroup. A *modern* one is a KIP-848 consumer group or a
// share group, which ../modern/describe.ts describes.

import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { GroupOverview } from '../../../model/groups/group-members.js';
import type { DescribedGroup, ListedGroup, ListRequest } from '../../../model/groups/group-requests.js';
import { describeModern, stateOf } from '../modern/describe.js';
import { withIds } from '../modern/partitions.js';
import { decodeAssignment, decodeSubscription } from '../records/consumer-protocol.js';
import type { Group } from './group.js';
import { metadataOf } from './members.js';
import { isConsumerGroup } from './subscription.js';

export function toListedGroup({ groupId, protocolType = '', state, stored: { modern } }: Group): ListedGroup {
  if (modern !== undefined) return { groupId, protocolType: modern.type, state: stateOf(modern), type: modern.type };
  return { groupId, protocolType, state: state.name, type: 'classic' };
}

export function filterOf({ states, types }: ListRequest): (group: ListedGroup) => boolean {
  const hasState = matcherOf(states);
  const hasType = matcherOf(types);
  return ({ state, type }) => hasState(state) && hasType(type);
}

function matcherOf(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.toLowerCase()));
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase());
}

/**
 * Describes a classic group, and any other as missing. The protocol and the members' metadata are included only when the group is
 * stable.
 */
export function describeGroup(group: Group): DescribedGroup {
  const { groupId, protocolType = '', state } = group;
  if (group.stored.modern !== undefined) return describeMissingGroup(groupId);
  const protocolName = state.name === 'Stable' ? group.protocolName : undefined;
  const members = Array.from(group.members, (member) => ({
    memberId: member.memberId,
    instanceId: member.instanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    metadata: metadataOf(member, protocolName),
    assignment: member.assignment,
  }));
  return { groupId, state: state.name, protocolType, protocolName: protocolName ?? '', members };
}

export function overviewOf(group: Group, cluster: GroupCluster): GroupOverview {
  const { groupId, protocolType = '', protocolName = '', generationId, state, stored } = group;
  if (stored.modern !== undefined)
    return { ...describeModern(cluster, groupId, stored.modern), protocolType: stored.modern.type };
  const isReadable = isConsumerGroup(group);
  const members = Array.from(group.members, (member) => {
    const { memberId, instanceId, clientId, clientHost, protocols } = member;
    const subscription = isReadable ? decodeSubscription(metadataOf(member, protocols[0]?.name)) : undefined;
    const assignment = withIds(cluster, (isReadable ? decodeAssignment(member.assignment)?.assigned : undefined) ?? []);
    return {
      memberId,
      instanceId,
      rackId: subscription?.rackId ?? undefined,
      memberEpoch: generationId,
      clientId,
      clientHost,
      topics: subscription?.topics ?? [],
      regex: undefined,
      isClassic: true,
      assignment,
      targetAssignment: assignment,
    };
  });
  const epochs = { groupEpoch: generationId, assignmentEpoch: generationId };
  const name = state.name === 'Dead' ? 'Empty' : state.name;
  return { groupId, type: 'classic', state: name, protocolType, ...epochs, assignor: protocolName, members };
}

export function describeMissingGroup(groupId: string): DescribedGroup {
  return { groupId, state: 'Dead', protocolType: '', protocolName: '', members: [] };
}
