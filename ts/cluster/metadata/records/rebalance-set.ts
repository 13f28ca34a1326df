import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';
import type { Kind } from './kind.js';

/** Starts a rebalance, changes its limits or ends it. Layout: moves per node u32, which is 0 at the end · throttle u64. */
export interface RebalanceSet {
  readonly type: 'rebalance-set';
  readonly limits: RebalanceLimits | undefined;
}

export const rebalanceSet: Kind<RebalanceSet> = {
  kind: 27,
  encode({ limits }, fields) {
    fields.u32(limits?.movesPerNodeMax ?? 0).u64(limits?.throttle ?? 0);
  },
  decode(fields) {
    const limits = { movesPerNodeMax: fields.u32(), throttle: Number(fields.u64()) };
    return { type: 'rebalance-set', limits: limits.movesPerNodeMax === 0 ? undefined : limits };
  },
};
