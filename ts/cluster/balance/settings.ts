// The settings with which the controller balances preferred leaders and replicas across the nodes. balancer.ts applies them.

import type { RebalanceLimits } from '@millrace/protocol/admin/rebalance';

export interface BalanceSettings {
  /** Time between checks for partitions that their preferred leader does not lead. Undefined turns the check off. */
  readonly leaderCheckMs: number | undefined;
  /** Time between checks for unevenly spread replicas, which start a rebalance. Undefined turns the check off. */
  readonly replicaCheckMs: number | undefined;
  /** The default copy rate (bytes per second, 0 for unlimited) and number of concurrent moves on each node. */
  readonly limits: RebalanceLimits;
}

/** Nothing moves unless an operator asks for it. */
export const manualBalancing: BalanceSettings = {
  leaderCheckMs: undefined,
  replicaCheckMs: undefined,
  limits: { throttle: 0, movesPerNodeMax: 4 },
};
