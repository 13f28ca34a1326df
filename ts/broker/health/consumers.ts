// Chooses the consumer groups that the health report lists as lagging. verdict.ts calls it with the lags that group-lags.ts has
// measured.
//
// The list is only information. It does not change the report's verdict on whether the cluster is healthy, because only an
// operator knows how far a group may fall behind. An operator can say so with the group config `lag.max.ms`, which is called the
// group's limit here.

import type { ConsumerLag } from '@millrace/protocol/admin/health';
import type { ClusterView } from '../../model/ports.js';
import type { GroupLagReport } from './group-lags.js';

/** A shorter lag is not listed unless it exceeds the group's limit. Consumers commit every 5 s by default, so it is normal. */
const lagMsMin = 10_000;
const listedMax = 20;

/** Returns an entry for each group and topic with a notable lag. `view` is this thread's copy of the cluster's metadata. */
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

/**
 * Returns the 20 most urgent entries: groups over their limit, then groups with members, then groups without. Within each of
 * these classes, the longest lag is first.
 */
export function firstConsumers(consumers: readonly ConsumerLag[]): readonly ConsumerLag[] {
  const rankOf = (each: ConsumerLag) => (isOverLimit(each) ? 0 : each.hasMembers ? 1 : 2);
  return consumers.toSorted((a, b) => rankOf(a) - rankOf(b) || b.lagMs - a.lagMs).slice(0, listedMax);
}
