// Decides how many partitions of each pool each subscriber gets. Working on counts first means that a partition moves only if
// its owner's final count is lower than before, however many steps the balancing took.
//
// This is the balancing step of uniform.ts. A *pool* is all topics that have the same subscribers (pools.ts), and a *quota* is
// one member's number of partitions in one pool. Partitions go to the members with the lowest totals first: with totals of 1, 2
// and 6, three more partitions give 3, 3 and 6.

import { isEndOfStep, type Stepwise } from '@millrace/common/stepwise';

/** The number of partitions that a member has in all pools. */
export interface Load {
  count: number;
}

/** One member's part of one pool. */
export interface Quota {
  readonly load: Load;
  /** How many of the pool's partitions the member had before. */
  readonly previousCount: number;
  count: number;
}

export interface PoolQuotas {
  readonly partitionsCount: number;
  readonly quotas: readonly Quota[];
}

/**
 * Limits the quotas that are visited while balancing. Only a large group with many different subscriptions reaches it. Its
 * assignment is then complete but less even, and the next one continues from there.
 */
const visitsMax = 200_000;

/**
 * Changes the counts, which start at the previous ones, until all partitions are given out and no member could pass one to a
 * subscriber that has at least two fewer.
 */
export function* balance(pools: readonly PoolQuotas[]): Stepwise {
  for (const { partitionsCount, quotas } of pools) {
    fill(quotas, partitionsCount - sumOf(quotas), () => false);
    if (isEndOfStep(quotas.length)) yield;
  }
  let visits = 0;
  for (let isBalanced = false; !isBalanced && visits < visitsMax;) {
    isBalanced = true;
    for (const pool of pools) {
      visits += pool.quotas.length;
      if (isEven(pool)) continue;
      refill(pool);
      isBalanced = false;
      if (isEndOfStep(pool.quotas.length)) yield;
    }
  }
}

function sumOf(quotas: readonly Quota[]): number {
  return quotas.reduce((sum, { count }) => sum + count, 0);
}

function isEven({ quotas }: PoolQuotas): boolean {
  let lowest = Number.POSITIVE_INFINITY;
  let highest = 0;
  for (const { load, count } of quotas) {
    lowest = Math.min(lowest, load.count);
    if (count > 0) highest = Math.max(highest, load.count);
  }
  return highest - lowest < 2;
}

/** Gives out the whole pool again. In an uneven pool that lowers the sum of the squared loads, so balancing ends. */
function refill({ partitionsCount, quotas }: PoolQuotas): void {
  for (const quota of quotas) add(quota, -quota.count);
  fill(quotas, partitionsCount, ({ count, previousCount }) => count < previousCount);
}

/** Gives partitions to the members with the lowest loads. Among equals, preferred members come first. */
function fill(quotas: readonly Quota[], partitionsCount: number, isPreferred: (quota: Quota) => boolean): void {
  if (partitionsCount === 0) return;
  const level = levelOf(quotas, partitionsCount);
  let left = partitionsCount;
  for (const quota of quotas) left -= add(quota, Math.max(0, level - quota.load.count));
  for (const quota of [...quotas.filter(isPreferred), ...quotas])
    if (left > 0 && quota.load.count === level) left -= add(quota, 1);
}

/** The highest load to which this many partitions can raise all members that are below it. */
function levelOf(quotas: readonly Quota[], partitionsCount: number): number {
  const loads = new Int32Array(quotas.map(({ load }) => load.count)).sort();
  let total = partitionsCount;
  let level = Number.POSITIVE_INFINITY;
  for (const [index, load] of loads.entries()) {
    if (load > level) break;
    total += load;
    level = Math.floor(total / (index + 1));
  }
  return level;
}

function add(quota: Quota, count: number): number {
  quota.count += count;
  quota.load.count += count;
  return count;
}
