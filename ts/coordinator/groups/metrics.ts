import { bindMetrics, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';

const groupTypes = ['classic', 'consumer', 'share'] as const;
const byType = valuesOf('type', groupTypes);

/** Metrics of a shard's group coordinators. */
export const coordinatorMetrics = {
  groups: gauge('coordinator_groups', 'Groups coordinated by this shard. Updated every few seconds.', byType),
  members: gauge('coordinator_members', 'Members of the groups coordinated by this shard.', byType),
  memory: gauge('coordinator_memory_bytes', 'Estimated memory of the groups and offsets that this shard coordinates.'),
  offline: gauge(
    'coordinator_offline_partitions',
    'Partitions of __consumer_offsets that are unavailable because they are loading or failed to load. Updated every few seconds.',
  ),
  commits: counter('coordinator_offset_commits', 'Committed offsets, counted per partition.'),
  rebalances: counter('coordinator_rebalances', 'Group generations and group epochs started.'),
  loads: counter('coordinator_loads', 'Completed loads of a __consumer_offsets partition.'),
  failures: counter('coordinator_failures', 'Failures of a __consumer_offsets partition that caused a reload.'),
  exceptions: counter('coordinator_internal_errors', 'Reloads that a bug caused. The node log has the stack trace.'),
} as const;

type GroupType = (typeof groupTypes)[number];

export type GroupCounts = Readonly<Record<GroupType, { groups: number; members: number }>> & { size: number };

/** The metrics of a shard's coordinators, bound to their slots in the metrics buffer. */
export function coordinatorCounters(buffer: MetricsBuffer) {
  const writer = new MetricsWriter(buffer);
  const bound = bindMetrics(buffer, coordinatorMetrics);
  const setCounts = (counts: GroupCounts) => {
    bound.memory.set(counts.size);
    for (const [series, type] of groupTypes.entries()) {
      writer.gauge('groups', series).set(counts[type].groups);
      writer.gauge('members', series).set(counts[type].members);
    }
  };
  return { ...bound, setCounts };
}

export type CoordinatorCounters = ReturnType<typeof coordinatorCounters>;
