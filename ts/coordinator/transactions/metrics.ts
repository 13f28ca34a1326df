import type { BoundMetrics } from '@millrace/common/metrics/buffer';
import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Metrics of a shard's transaction coordinators. */
export const transactionMetrics = {
  ids: gauge('transactional_ids', 'Transactional IDs coordinated by this shard. Updated every few seconds.'),
  open: gauge('transactions_open', 'Transactions that are ongoing or wait for their markers.'),
  oldest: gauge('transaction_oldest_age_seconds', 'Age of the oldest open transaction. It holds back read_committed consumers.'),
  offline: gauge(
    'transaction_coordinator_offline_partitions',
    'Partitions of __transaction_state that are unavailable because they are loading or failed to load.',
  ),
  commits: counter('transactions_committed', 'Transactions whose commit markers have all been written.'),
  aborts: counter('transactions_aborted', 'Transactions whose abort markers have all been written.'),
  timeouts: counter('transactions_timed_out', 'Transactions that the coordinator aborted because they took too long.'),
  markerRetries: counter('transaction_marker_retries', 'Failed attempts to write a marker, each of which is repeated.'),
  failures: counter('transaction_coordinator_failures', 'Failures of a __transaction_state partition that caused a reload.'),
  exceptions: counter('transaction_coordinator_internal_errors', 'Reloads that a bug caused. The node log has the stack trace.'),
} as const;

export type TransactionCounters = BoundMetrics<typeof transactionMetrics>;
