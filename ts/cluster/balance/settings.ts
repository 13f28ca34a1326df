import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';

export interface BalanceSettings {
  /** Time between checks. Undefined if leaders, or replicas, are not balanced automatically. */
  readonly leaderCheckMs: number | undefined;
  readonly replicaCheckMs: number | undefined;
  readonly limits: RebalanceLimits;
}

export const manualBalancing: BalanceSettings = {
  leaderCheckMs: undefined,
  replicaCheckMs: undefined,
  limits: { throttle: 0, movesPerNodeMax: 4 },
};
