import { type Counter, type Gauge, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge, valuesOf } from '@millrace/common/metrics/definitions';

const groupTypes = ['classic', 'consumer', 'share'] as const;
const byType = valuesOf('type', groupTypes);

/** Metrics of a shard's group coordinators. */
export const coordinatorMetrics = {
  groups: gauge('coordinator_groups', 'none', 'Groups coordinated by this shard. Updated every few seconds.', byType),
  members: gauge('coordinator_members', 'none', 'Members of the groups coordinated by this shard.', byType),
  memory: gauge('coordinator_memory', 'bytes', 'Estimated memory of the groups and offsets that this shard coordinates.'),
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

type GroupType = (typeof groupTypes)[number];

export type GroupCounts = Readonly<Record<GroupType, { groups: number; members: number }>> & { size: number };

/** The metrics of a shard's coordinators, bound to their slots in the metrics buffer. */
export class CoordinatorCounters {
  readonly #byType: readonly { readonly type: GroupType; readonly groups: Gauge; readonly members: Gauge }[];
  readonly #memory: Gauge;
  readonly offline: Gauge;
  readonly commits: Counter;
  readonly rebalances: Counter;
  readonly loads: Counter;
  readonly failures: Counter;
  readonly exceptions: Counter;

  constructor(metricsBuffer: MetricsBuffer) {
    const writer = new MetricsWriter(metricsBuffer);
    this.#byType = groupTypes.map((type, series) => ({
      type,
      groups: writer.gauge('groups', series),
      members: writer.gauge('members', series),
    }));
    this.#memory = writer.gauge('memory');
    this.offline = writer.gauge('offline');
    this.commits = writer.counter('commits');
    this.rebalances = writer.counter('rebalances');
    this.loads = writer.counter('loads');
    this.failures = writer.counter('failures');
    this.exceptions = writer.counter('exceptions');
  }

  setCounts(counts: GroupCounts): void {
    this.#memory.set(counts.size);
    for (const { type, groups, members } of this.#byType) {
      groups.set(counts[type].groups);
      members.set(counts[type].members);
    }
  }
}
