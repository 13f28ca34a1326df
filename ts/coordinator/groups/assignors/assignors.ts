import { isEndOfStep, mapStepwise } from '@millrace/common/stepwise';
import { divideNumbersStepwise } from '@millrace/protocol/copartitioning';
import type { Assignor } from './assignor.js';
import { poolsOf } from './pools.js';
import { assignRange } from './range.js';
import { Targets } from './targets.js';
import { assignUniform } from './uniform.js';

/**
 * Gives the partitions with the same number to the same member, which joins rely on. Unlike `range`, it does so for topics with
 * different partition counts too, and members keep their partitions when others join or leave.
 */
const assignCopartitioned: Assignor = function* (members, partitionCounts) {
  const targets = new Targets(members);
  // A Streams instance appends "@" and its address to its client ID. That part is ignored, because it may change with each start.
  const names = new Map(members.map((member) => [member, member.clientId?.split('@', 1)[0]]));
  for (const { topics, partitions, subscribers } of yield* poolsOf(members, partitionCounts)) {
    const candidates = yield* mapStepwise(subscribers, ([member, indexes]) => ({
      member,
      memberId: member.memberId,
      name: names.get(member) ?? '',
      numbers: indexes.flatMap((index) => partitions[index]?.partition ?? []),
    }));
    const owners = yield* divideNumbersStepwise(candidates, [...topics.values()]);
    for (const name of partitions) {
      if (isEndOfStep()) yield;
      const owner = owners[name.partition];
      if (owner !== undefined) targets.add(owner.member, name);
    }
  }
  return targets.finish();
};

export const defaultAssignor = 'uniform';

/** The assignors that the members of a consumer group can choose, by name. Kafka has the first two. */
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  [defaultAssignor, assignUniform],
  ['range', assignRange],
  ['copartitioned', assignCopartitioned],
]);
