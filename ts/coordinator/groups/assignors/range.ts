import { isEndOfStep } from '@millrace/common/stepwise';
import type { Assignor, AssignorMember } from './assignor.js';
import { byMemberId, compareText, poolsOf } from './pools.js';
import { Targets } from './targets.js';

/**
 * Kafka's `range` assignor. Each topic is cut into consecutive ranges, one per subscriber, and the first subscribers get one
 * partition more. Topics with the same subscribers and partition count are therefore assigned alike, which joins rely on.
 */
export const assignRange: Assignor = function* (members, partitionCounts) {
  const targets = new Targets(members);
  for (const { topics, subscribers } of yield* poolsOf(members, partitionCounts)) {
    const ordered = [...subscribers.keys()].sort(inRangeOrder);
    if (isEndOfStep(ordered.length)) yield;
    for (const [topicId, count] of topics) {
      let partition = 0;
      for (const [index, member] of ordered.slice(0, count).entries()) {
        const end = partition + Math.ceil((count - partition) / (ordered.length - index));
        for (; partition < end; partition++) targets.add(member, { topicId, partition });
      }
      if (isEndOfStep(count)) yield;
    }
  }
  return targets.finish();
};

/** Static members come first, in order of their instance IDs, so that one that restarts with a new member ID keeps its range. */
function inRangeOrder(a: AssignorMember, b: AssignorMember): number {
  if (a.instanceId !== undefined && b.instanceId !== undefined)
    return compareText(a.instanceId, b.instanceId) || byMemberId(a, b);
  return Number(a.instanceId === undefined) - Number(b.instanceId === undefined) || byMemberId(a, b);
}
