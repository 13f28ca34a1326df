import { type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Metrics of a shard's transaction coordinators. */
export const transactionMetrics = {
  ids: gauge('transactional_ids', 'none', 'Transactional IDs coordinated by this shard. Updated every few seconds.'),
  open: gauge('transactions_open', 'none', 'Transactions that are ongoing or wait for their markers.'),
  oldest: gauge(
    'transaction_oldest_age',
    'seconds',
    'Age of the oldest open transaction. It holds back read_committed consumers.',
  ),
  offline: gauge(
    'transaction_coordinator_offline_partitions',
    'none',
    'Partitions of __transaction_state that are unavailable because they are loading or failed to load.',
  ),
  commits: counter('transactions_committed', 'none', 'Transactions whose commit markers have all been written.'),
  aborts: counter('transactions_aborted', 'none', 'Transactions whose abort markers have all been written.'),
  timeouts: counter('transactions_timed_out', 'none', 'Transactions that the coordinator aborted because they took too long.'),
  markerRetries: counter('transaction_marker_retries', 'none', 'Failed attempts to write a marker, each of which is repeated.'),
  failures: counter(
    'transaction_coordinator_failures',
    'none',
    'Failures of a __transaction_state partition that caused a reload.',
  ),
  exceptions: counter(
    'transaction_coordinator_internal_errors',
    'none',
    'Reloads that a bug caused. The node log has the stack trace.',
  ),
} as const;

/** Binds the metrics to their slots in the buffer. */
export function transactionCounters(metricsBuffer: MetricsBuffer) {
  const writer = new MetricsWriter(metricsBuffer);
  return {
    ids: writer.gauge('ids'),
    open: writer.gauge('open'),
    oldest: writer.gauge('oldest'),
    offline: writer.gauge('offline'),
    commits: writer.counter('commits'),
    aborts: writer.counter('aborts'),
    timeouts: writer.counter('timeouts'),
    markerRetries: writer.counter('markerRetries'),
    failures: writer.counter('failures'),
    exceptions: writer.counter('exceptions'),
  };
}

export type TransactionCounters = ReturnType<typeof transactionCounters>;
