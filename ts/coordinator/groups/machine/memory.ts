// How much memory a group uses, and which requests can make it use more. serving.ts compares the sum with its limits.

import type { CommitRequest, GroupRequest, JoinRequest, SyncRequest } from '../../../model/groups/group-requests.js';
import type { CommitProgressRequest } from '../../../model/groups/request-progress.js';
import { heartbeatAdds, joinAdds } from '../modern/limits.js';
import { type Group, membersCountOf } from './group.js';
import { protocolsMemory } from './members.js';

/** Approximate memory of a group without members or offsets. */
const emptySize = 1_000;
/** The size estimates for an offset and a member already include a group ID of up to this many bytes. */
const groupIdSizeCovered = 128;
/** Approximate memory that an unfinished assignment keeps for each item that it has visited. */
const assignmentItemSize = 32;
const serverSize = 128;

/**
 * Approximate memory use in bytes. A long group ID counts once per record, because every record's key contains it and loading the
 * log copies each key.
 */
export function sizeOf(group: Group): number {
  const { groupId, protocolType = '', protocolName = '', stored, members, pending } = group;
  const namesSize = 2 * (groupId.length + protocolType.length + protocolName.length);
  const recordsCount = stored.offsetsCount + stored.pending.count + stored.shares.count + membersCountOf(group);
  const keysSize = recordsCount * Math.max(0, Buffer.byteLength(groupId) - groupIdSizeCovered);
  const assignmentSize = assignmentItemSize * (group.runningAssignment?.itemsCount ?? 0);
  return (
    emptySize +
    namesSize +
    keysSize +
    assignmentSize +
    stored.size +
    members.memory +
    pending.size +
    serverSize * group.servers.size
  );
}

export function addsToGroup(request: GroupRequest, group: Group | undefined): boolean {
  const shares = group?.stored.shares;
  switch (request.operation) {
    case 'openShareState':
      return group !== undefined && shares?.get(request) === undefined;
    case 'writeShareState':
      if ((request.parked?.length ?? 0) > (request.unparkedIds?.length ?? 0)) return true;
      // A *page* holds a share group's delayed records apart from the partition's state. When they are due, they move back and
      // the state grows. That is always allowed, because they must be able to finish to free their memory.
      if (shares?.hasPages(request) === true) return false;
      return request.state.unfinished.length > (shares?.get(request)?.state?.unfinished.length ?? 0);
    case 'alterShareOffsets':
      return group === undefined || request.offsets.some((each) => shares?.get(each) === undefined);
    case 'consumerHeartbeat':
    case 'shareHeartbeat':
      return heartbeatAdds(group?.stored.modern, request);
    case 'join':
      return request.memberId === '' || (group !== undefined && rejoinAdds(group, request));
    case 'sync':
      return group !== undefined && syncAdds(group, request);
    case 'commit':
      return group === undefined || commitAdds(group, request);
    case 'commitProgress':
      return group !== undefined && progressAdds(group, request);
    default:
      return false;
  }
}

function progressAdds({ servers, stored }: Group, { serverId, topic, partitions }: CommitProgressRequest): boolean {
  return (
    !servers.has(serverId) || partitions.some(({ partition, running }) => running.length > 0 || !stored.offset(topic, partition))
  );
}

function rejoinAdds({ stored, members, pending }: Group, request: JoinRequest): boolean {
  if (stored.modern !== undefined) return joinAdds(stored.modern, request);
  const member = members.get(request.memberId);
  if (member === undefined) return pending.has(request.memberId);
  return protocolsMemory(request.protocols) > protocolsMemory(member.protocols);
}

function syncAdds({ members }: Group, { assignments }: SyncRequest): boolean {
  return assignments.some(
    ({ memberId, assignment }) => assignment.length > (members.get(memberId)?.assignment.length ?? Infinity),
  );
}

/**
 * A commit that only replaces offsets is always accepted, so running consumers continue when the coordinator is at its memory
 * limit.
 */
function commitAdds({ stored }: Group, { topics, producer }: CommitRequest): boolean {
  if (producer !== undefined) return true;
  return topics.some(({ topic, partitions }) =>
    partitions.some(({ partition, metadata }) => metadata.length > (stored.offset(topic, partition)?.metadata.length ?? -1)),
  );
}
