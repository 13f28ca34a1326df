import { type Counter, type Gauge, type MetricsBuffer, MetricsWriter } from '../metrics/buffer.js';

/** The metrics of a shard's coordinators, bound to their slots in the metrics buffer. */
export class CoordinatorCounters {
  readonly groups: Gauge;
  readonly members: Gauge;
  readonly offline: Gauge;
  readonly commits: Counter;
  readonly rebalances: Counter;
  readonly loads: Counter;
  readonly failures: Counter;

  constructor(metricsBuffer: MetricsBuffer) {
    const writer = new MetricsWriter(metricsBuffer);
    this.groups = writer.gauge('groups');
    this.members = writer.gauge('members');
    this.offline = writer.gauge('offline');
    this.commits = writer.counter('commits');
    this.rebalances = writer.counter('rebalances');
    this.loads = writer.counter('loads');
    this.failures = writer.counter('failures');
  }
}
