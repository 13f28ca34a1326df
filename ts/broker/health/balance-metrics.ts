import { counter, gauge } from '@millrace/common/metrics/definitions';
import type { Collected } from '@millrace/common/metrics/registry';
import type { BalanceCounts } from '@millrace/protocol/admin/rebalance';

// Only the controller balances, so each of these metrics adds up over the nodes.

export const balanceMetricDefinitions = {
  electedLeaders: counter(
    'automatic_leader_elections',
    'none',
    'Leaderships that this node, as the controller, gave back to their preferred replicas by itself.',
  ),
  completedMoves: counter('rebalance_completed_moves', 'none', 'Moves of rebalances that this node completed as the controller.'),
  remainingMoves: gauge('rebalance_remaining_moves', 'none', 'On the controller, the moves that the running rebalance has left.'),
  remainingSize: gauge('rebalance_remaining', 'bytes', 'On the controller, the bytes that those moves copy.'),
} as const;

export function balanceMetrics(counts: BalanceCounts | undefined): readonly Collected[] {
  return Object.entries(balanceMetricDefinitions).map(([name, metric]) => {
    return { metric, samples: [{ labels: {}, value: counts?.[name as keyof BalanceCounts] ?? 0 }] };
  });
}
