import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';

export const groupTypes = ['classic', 'consumer', 'share'] as const;
const byType = valuesOf('type', groupTypes);

/** Metrics of a shard's group coordinators. */
export const coordinatorMetrics = {
  groups: gauge('coordinator_groups', 'none', 'Groups coordinated by this shard. Updated every few seconds.', byType),
  members: gauge('coordinator_members', 'none', 'Members of the groups coordinated by this shard.', byType),
  offline: gauge(
    'coordinator_offline_partitions',
    'none',
    'Partitions of __consumer_offsets that are unavailable because they are loading or failed to load. Updated every few seconds.',
  ),
  commits: counter('coordinator_offset_commits', 'none', 'Committed offsets, counted per partition.'),
  rebalances: counter('coordinator_rebalances', 'none', 'Group generations and group epochs started.'),
  loads: counter('coordinator_loads', 'none', 'Completed loads of a __consumer_offsets partition.'),
  failures: counter('coordinator_failures', 'none', 'Failures of a __consumer_offsets partition that caused a reload.'),
  exceptions: counter('coordinator_internal_errors', 'none', 'Reloads that a bug caused. The node log has the stack trace.'),
} as const;
