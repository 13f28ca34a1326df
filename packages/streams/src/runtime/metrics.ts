import { bindMetrics, createMetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge, histogram, latencyBounds, valuesOf } from '@millrace/common/metrics/definitions';
import { exposition } from '@millrace/common/metrics/exposition';
import { MetricsRegistry } from '@millrace/common/metrics/registry';
import type { DropReason } from '../contract.js';

export interface TaskStatus {
  /** `SUBTOPOLOGY_PARTITION`, as in Kafka Streams. */
  readonly id: string;
  readonly state: 'restoring' | 'running' | 'standby';
  /**
   * How many input offsets a running task is known to be behind. For a restoring or standby task, its unread changelog offsets.
   */
  readonly lag: number;
}

const dropReasons: readonly DropReason[] = ['late', 'null', 'skipped', 'dead-letter'];

const definitions = {
  processed: counter('streams_processed_records', 'Input records processed, including repeats after a rollback.'),
  written: counter('streams_written_records', 'Records written to output, repartition and changelog topics.'),
  dropped: counter('streams_dropped_records', 'Records that produced no result.', valuesOf('reason', dropReasons)),
  restored: counter('streams_restored_records', 'Records read into local state, for tasks, standbys and global tables.'),
  commits: counter('streams_commits', 'Commits that included any work.'),
  rollbacks: counter('streams_rollbacks', 'Times that the work since the last commit was discarded.'),
  commitTime: histogram('streams_commit_seconds', 'Time for which a commit paused processing.', latencyBounds),
  cacheSize: gauge('streams_cache_bytes', 'Estimated memory of the state that is kept as objects.'),
};
const taskLag = gauge('streams_task_lag', 'Offsets that a task has left: of its input if running, else of its changelogs.');

export type Metrics = ReturnType<typeof createMetrics>;

export function createMetrics(application: string) {
  const buffer = createMetricsBuffer(definitions, { application });
  const writer = new MetricsWriter(buffer);
  const dropped = dropReasons.map((_, index) => writer.counter('dropped', index));
  return {
    ...bindMetrics(buffer, definitions),
    countDropped: (reason: DropReason) => dropped[dropReasons.indexOf(reason)]?.add(),
    /** In the Prometheus text format. */
    text(tasks: readonly TaskStatus[]): string {
      const registry = new MetricsRegistry();
      const samples = tasks.map(({ id, state, lag }) => ({ labels: { application, task: id, state }, value: lag }));
      registry.add(buffer);
      registry.collect(() => [{ metric: taskLag, samples }]);
      return exposition(registry);
    },
  };
}
