import type { TopicId } from '@millrace/protocol/ids';
import type { TopicPartitions } from '../../../model/groups/group-members.js';
import type { CurrentAssignment } from '../records/modern-record.js';
import { addPartition, holds, holdsAny, noPartitions } from './partitions.js';
import type { ModernState } from './state.js';

// Moves one member of a "modern" group (a KIP-848 consumer group or a share group) towards its target assignment.
//
// In a consumer group, a partition must never have two owners. When the target changes, say from epoch 4 to epoch 5, a member
// therefore goes through these states, which are named after Kafka's UNREVOKED_PARTITIONS and UNRELEASED_PARTITIONS:
//
//   1. stable      It owns its old target, at epoch 4.
//   2. unrevoked   It has been told to give up the partitions outside its new target, and has not confirmed that yet. It stays
//                  at epoch 4.
//   3. unreleased  It has confirmed, and is at epoch 5. Other members still own some partitions of its new target. It gets each
//                  of those once their owner has given it up.
//   4. stable      It owns its new target, at epoch 5.
//
// A member skips a state in which it has nothing to wait for. Members of a share group may own the same partition, so they
// always skip states 2 and 3.

/** The state that a member reports in a request to the coordinator. */
export interface Report {
  readonly memberEpoch: number;
  /** The partitions that the member owns, or `undefined` if they have not changed since its last request. */
  readonly owned: readonly TopicPartitions[] | undefined;
}

/** Whether the member's assignment or epoch can change now, without waiting for it to confirm a revocation. */
export function canAdvance(modern: ModernState, memberId: string): boolean {
  const { state, memberEpoch, assigned } = modern.currentOf(memberId);
  if (state === 'unrevoked') return false;
  if (memberEpoch !== modern.targetEpoch) return true;
  if (state === 'stable') return false;
  for (const [topicId, partitions] of modern.targetOf(memberId))
    if (partitions.some((each) => !holds(assigned, topicId, each) && !modern.isHeld(topicId, each))) return true;
  return false;
}

/** Returns the member's next assignment, or `undefined` if it stays as it is. */
export function reconcile(modern: ModernState, memberId: string, report: Report): CurrentAssignment | undefined {
  const current = modern.currentOf(memberId);
  const { owned } = report;
  const hasRevoked = current.state === 'unrevoked' && owned !== undefined && !holdsAny(current.revoking, owned);
  if (!hasRevoked && !canAdvance(modern, memberId)) return undefined;
  const { kept, revoking } = split(modern, memberId);
  const inEpoch = (memberEpoch: number) => {
    const previousEpoch = memberEpoch === current.memberEpoch ? current.previousEpoch : report.memberEpoch;
    return { memberEpoch, previousEpoch };
  };
  if (modern.type === 'consumer' && revoking.size > 0 && (owned === undefined || holdsAny(revoking, owned))) {
    // A new epoch fences the member's commits for the partitions that it has just given up.
    const memberEpoch = hasRevoked ? Math.min(current.memberEpoch + 1, modern.targetEpoch) : current.memberEpoch;
    return { ...inEpoch(memberEpoch), state: 'unrevoked', assigned: kept, revoking };
  }
  let state: CurrentAssignment['state'] = 'stable';
  for (const [topicId, partitions] of modern.targetOf(memberId)) {
    for (const partition of partitions) {
      if (modern.type === 'consumer' && holds(kept, topicId, partition)) continue;
      // The target may have returned to a partition that this member has just given up.
      if (modern.isHeld(topicId, partition) && !holds(current.revoking, topicId, partition)) state = 'unreleased';
      else addPartition(kept, topicId, partition, modern.targetEpoch);
    }
  }
  return { ...inEpoch(modern.targetEpoch), state, assigned: kept, revoking: noPartitions };
}

/** Divides the member's partitions into those in its target and the rest. */
function split(modern: ModernState, memberId: string) {
  const target = modern.targetOf(memberId);
  const kept = new Map<TopicId, Map<number, number>>();
  const revoking = new Map<TopicId, Map<number, number>>();
  for (const [topicId, epochs] of modern.currentOf(memberId).assigned) {
    const wanted = new Set(target.get(topicId));
    for (const [partition, epoch] of epochs) addPartition(wanted.has(partition) ? kept : revoking, topicId, partition, epoch);
  }
  return { kept, revoking };
}
