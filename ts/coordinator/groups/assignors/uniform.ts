// The default assignor of KIP-848 consumer groups. It works in three steps. pools.ts groups the topics that have the same
// subscribers into *pools*. quotas.ts decides how many partitions of each pool each member gets, which is its *quota*. This file
// then picks the actual partitions: a member keeps its previous ones up to its quota, and the rest go to the members that gain
// some.
//
// If A and B have 3 partitions each and C joins, the quotas are 2, 2 and 2. A and B each give up one, and C gets both.

import { assert } from '@millrace/common/assert';
import { isEndOfStep, mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { Assignor, AssignorMember } from './assignor.js';
import { type Pool, poolsOf } from './pools.js';
import { balance, type Load, type Quota } from './quotas.js';
import { Targets } from './targets.js';

/**
 * Kafka's `uniform` assignor: members get equally many partitions as far as their subscriptions allow, and keep the ones that
 * they have. If all members subscribe alike, their counts differ by at most one, and the fewest possible partitions move.
 */
export const assignUniform: Assignor = function* (members, partitionCounts) {
  return (yield* uniformTargets(members, yield* poolsOf(members, partitionCounts))).finish();
};

interface MemberQuota extends Quota {
  readonly member: AssignorMember;
  /** Indexes of the pool's partitions that the member had before. */
  readonly previous: readonly number[];
}

export function* uniformTargets(members: readonly AssignorMember[], pools: readonly Pool[]): Stepwise<Targets> {
  const loads = new Map<AssignorMember, Load>();
  const plans = yield* mapNested(pools, function* (pool) {
    return { pool, partitionsCount: pool.partitions.length, quotas: yield* previousQuotas(pool, loads) };
  });
  yield* balance(plans);
  const targets = new Targets(members);
  for (const { pool, partitionsCount, quotas } of plans) {
    const keepers = keepersOf(quotas, partitionsCount);
    const receivers = receiversOf(quotas);
    if (isEndOfStep(quotas.length)) yield;
    for (const [index, partition] of pool.partitions.entries()) {
      const owner = keepers[index] ?? receivers.next().value;
      assert(owner !== undefined, 'the quotas of a pool must add up to its partitions');
      targets.add(owner, partition);
      if (isEndOfStep()) yield;
    }
  }
  return targets;
}

/** A partition that several members had, as in a share group, counts for the first of them. */
function previousQuotas({ partitions, subscribers }: Pool, loads: Map<AssignorMember, Load>): Stepwise<readonly MemberQuota[]> {
  const isTaken = new Uint8Array(partitions.length);
  return mapStepwise(subscribers, ([member, indexes]) => {
    const previous = indexes.filter((index) => isTaken[index] === 0);
    for (const index of previous) isTaken[index] = 1;
    const load = loads.getOrInsertComputed(member, () => ({ count: 0 }));
    load.count += previous.length;
    return { member, load, previous, previousCount: previous.length, count: previous.length };
  });
}

/**
 * Returns the member that keeps each partition, if any. A member gives up partitions at even distances, and each member starts
 * elsewhere, so that a new member gets a part of every topic and not all of the last one.
 */
function keepersOf(quotas: readonly MemberQuota[], partitionsCount: number): readonly (AssignorMember | undefined)[] {
  const keepers = new Array<AssignorMember | undefined>(partitionsCount).fill(undefined);
  for (const [position, { member, previous, count }] of quotas.entries()) {
    const surplus = Math.max(0, previous.length - count);
    let debt = position % previous.length;
    for (const index of previous) {
      debt += surplus;
      if (debt >= previous.length) debt -= previous.length;
      else keepers[index] = member;
    }
  }
  return keepers;
}

/** Yields each member once for every partition that it gains. Members take turns, which spreads each topic over them. */
function* receiversOf(quotas: readonly MemberQuota[]): Generator<AssignorMember, undefined> {
  for (let round = 0, receivers = quotas; receivers.length > 0; round++) {
    receivers = receivers.filter(({ count, previousCount }) => count - previousCount > round);
    for (const { member } of receivers) yield member;
  }
}
