// Facts about the groups that are behind. They are listed beside the verdict, which they do not change: only an operator knows
// how far a group may fall behind.

import type { ConsumerLag } from '@millrace/protocol/admin/health';
import type { ClusterView } from '../../model/ports.js';
import type { GroupLagReport } from './group-lags.js';

/** Consumers commit every 5 s by default, so a younger lag says nothing. */
const lagMsMin = 10_000;
const listedMax = 20;

export function laggingConsumers(view: ClusterView, { lags, uncommitted = [] }: GroupLagReport): readonly ConsumerLag[] {
  return [...lags, ...uncommitted].flatMap(({ group, topic, isIdle, records = 0, seconds = 0, oldest, lost }) => {
    const lagMs = Math.round(1000 * seconds);
    const limitMs = view.groupConfigOf(group).lagMsMax;
    if (oldest === undefined || lagMs <= Math.min(lagMsMin, limitMs ?? lagMsMin)) return [];
    const { partition, offset, committedAtMs, hasNoCommit } = oldest;
    const facts = { hasMembers: !isIdle, lagRecords: records, lagMs, partition, offset, committedAtMs, hasNoCommit };
    return { group, topic, ...facts, limitMs, lostRecords: lost?.count };
  });
}

export const isOverLimit = ({ lagMs, limitMs = Infinity }: ConsumerLag) => lagMs > limitMs;

/** Groups over their limit come first, then those that run, and then those that have stopped. The oldest lag is first in each. */
export function firstConsumers(consumers: readonly ConsumerLag[]): readonly ConsumerLag[] {
  const rankOf = (each: ConsumerLag) => (isOverLimit(each) ? 0 : each.hasMembers ? 1 : 2);
  return consumers.toSorted((a, b) => rankOf(a) - rankOf(b) || b.lagMs - a.lagMs).slice(0, listedMax);
}
