import { type Counter, type Gauge, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { groupTypes } from './metrics.js';

type GroupType = (typeof groupTypes)[number];

export type GroupCounts = Readonly<Record<GroupType, { groups: number; members: number }>>;

/** The metrics of a shard's coordinators, bound to their slots in the metrics buffer. */
export class CoordinatorCounters {
  readonly #byType: readonly { readonly type: GroupType; readonly groups: Gauge; readonly members: Gauge }[];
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
    this.offline = writer.gauge('offline');
    this.commits = writer.counter('commits');
    this.rebalances = writer.counter('rebalances');
    this.loads = writer.counter('loads');
    this.failures = writer.counter('failures');
    this.exceptions = writer.counter('exceptions');
  }

  setCounts(counts: GroupCounts): void {
    for (const { type, groups, members } of this.#byType) {
      groups.set(counts[type].groups);
      members.set(counts[type].members);
    }
  }
}
