// Skipping one record of a consumer group, also while the group has members.

import { failed } from '@millrace/common/result';
import type { SkipRecordRequest, SkipRecordResult } from '../../../model/groups/group-requests.js';
import { removeMembers } from '../modern/membership.js';
import { decodeAssignment, decodeSubscription } from '../records/consumer-protocol.js';
import { type RequestId, typeOf } from './group.js';
import { metadataOf } from './members.js';
import { fetchOffsets, toStoredOffset } from './offsets.js';
import { dropMember, rebalanceWithout } from './rebalance.js';
import type { StepContext } from './step-context.js';

const notForQueues =
  'a queue needs no skipping: a record that keeps failing is given up after share.delivery.count.limit deliveries';

/**
 * Moves the committed offset past the record, if the offset is still the expected one. The member that holds the partition is
 * removed in the same step. It would otherwise go on retrying from its position in memory, or commit that position again.
 */
export function skipRecord(context: StepContext, requestId: RequestId, request: SkipRecordRequest): void {
  const { groupId, stored } = context.group;
  const { topic, topicId, partition, committedOffset, nextOffset } = request;
  const fetch = { groupId, requiresStable: true, topics: [{ topic, topicId, partitions: [partition] }] };
  const { committed, isUnstable } = fetchOffsets(stored, fetch).topics[0]?.partitions[0] ?? {};
  const respond = (result: SkipRecordResult) => context.respond('skipRecord', requestId, result);
  if (typeOf(context.group) === 'share') context.reply(requestId, failed({ error: 'invalid-request', message: notForQueues }));
  else if (isUnstable) context.reject(requestId, 'unstable-offset-commit');
  else if (committed?.offset !== committedOffset) respond({ foundOffset: committed?.offset, removedMembers: [] });
  else {
    // Applications such as Kafka Streams keep state in the metadata.
    const skipped = toStoredOffset(context, { partition, offset: nextOffset, metadata: committed.metadata }, { topicId });
    context.record({ kind: 'offset', groupId, topic, partition, committed: skipped });
    respond({ foundOffset: committedOffset, removedMembers: removeOwners(context, request) });
  }
}

const reason = 'a record of its partition was skipped';

/** Removes the members that may have a position in the partition, and returns their IDs. */
function removeOwners(context: StepContext, { topic, topicId, partition }: SkipRecordRequest): readonly string[] {
  const { group } = context;
  const { modern } = group.stored;
  if (modern !== undefined) {
    const memberIds = [...modern.members.keys()].filter((memberId) => {
      const { assigned, revoking } = modern.currentOf(memberId);
      return assigned.get(topicId)?.has(partition) || revoking.get(topicId)?.has(partition);
    });
    removeMembers(context, modern, memberIds, reason);
    return memberIds;
  }
  const owners = [...group.members].filter((member) => {
    // During a rebalance, a member with a cooperative assignor keeps the partitions that its join request has named.
    const kept = group.state.name === 'Stable' ? [] : decodeSubscription(metadataOf(member, member.protocols[0]?.name))?.owned;
    const held = [...(decodeAssignment(member.assignment)?.assigned ?? []), ...(kept ?? [])];
    return held.some((each) => each.topic === topic && each.partitions.includes(partition));
  });
  const memberIds = owners.map(({ memberId }) => memberId);
  for (const member of owners) dropMember(context, member);
  if (owners.length > 0) rebalanceWithout(context, `${reason}: ${memberIds.join(', ')}`);
  return memberIds;
}
