// Fences stale members of a KIP-848 consumer group when they commit or fetch offsets. ../machine calls these checks, and stores
// the offsets. `ModernState` is the state of such a group, or of a share group, which has no committed offsets.
//
// Say a member got partition 0 in epoch 3 and partition 1 in epoch 5, and is now in epoch 5. A commit with epoch 4 is accepted
// for partition 0. One that includes partition 1 is rejected, because another member may have owned that in between.

import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type { CommitRequest, FetchOffsetsRequest } from '../../../model/groups/group-requests.js';
import type { ModernState } from './state.js';

/**
 * Checks who commits to a consumer group. A non-member may commit if the group is empty, and in a transaction, whose oldest API
 * versions cannot name a member. A member's epoch can rise while its commit is in flight, so an older epoch is accepted for
 * partitions that the member has held ever since (KIP-1251).
 */
export function checkCommitter(cluster: GroupCluster, modern: ModernState, request: CommitRequest): GroupError | undefined {
  const { memberId, instanceId, generationId: sent, producer } = request;
  if (modern.type === 'share') return 'group-id-not-found';
  if (sent < 0 && (modern.members.size === 0 || (producer !== undefined && memberId === '' && instanceId === undefined)))
    return undefined;
  const member = modern.members.get(memberId);
  if (member === undefined) return 'unknown-member-id';
  const expectsGenerations = member.classic !== undefined || producer !== undefined;
  if (!expectsGenerations && !request.supportsGroupIdNotFound) return 'unsupported-version';
  const { memberEpoch, assigned, revoking } = modern.currentOf(memberId);
  const hasHeldAll = () =>
    request.topics.every(({ topic, topicId = cluster.topic(topic)?.topicId, partitions }) =>
      partitions.every(({ partition }) => {
        const sinceEpoch = topicId && (assigned.get(topicId)?.get(partition) ?? revoking.get(topicId)?.get(partition));
        return sinceEpoch !== undefined && sinceEpoch <= sent;
      }),
    );
  if (sent >= 0 && (sent === memberEpoch || (sent < memberEpoch && hasHeldAll()))) return undefined;
  return expectsGenerations ? 'illegal-generation' : 'stale-member-epoch';
}

/** Any client may fetch offsets, but one that names a member of a consumer group must have its epoch. */
export function checkFetcher(modern: ModernState | undefined, { member }: FetchOffsetsRequest): GroupError | undefined {
  if (modern?.type !== 'consumer' || member === undefined) return undefined;
  const known = modern.members.get(member.memberId);
  if (known === undefined) return 'unknown-member-id';
  if (member.memberEpoch === modern.currentOf(member.memberId).memberEpoch) return undefined;
  return known.classic === undefined ? 'stale-member-epoch' : 'illegal-generation';
}
