import { counter, gauge } from '@millrace/common/metrics/definitions';
import { exposition } from '@millrace/common/metrics/exposition';
import { MetricsRegistry } from '@millrace/common/metrics/registry';
import { type TaskStatus, taskStates } from '../control/status.js';
import type { TaskSupervisor } from '../tasks/supervisor.js';

const taskLabels = { connector: '', task: '' };

export const connectMetrics = {
  joined: gauge('connect_worker_joined', '1 while the worker is a member of its group.'),
  memory: gauge('connect_worker_resident_memory_bytes', 'Resident memory of the worker.'),
  state: gauge('connect_task_state', '1 for the state that the task is in, and 0 for the others.', [
    { ...taskLabels, state: '' },
  ]),
  records: counter('connect_task_records', 'Records that a source has committed or a sink has written or buffered.', [
    taskLabels,
  ]),
  deadLetters: counter('connect_task_dead_letters', 'Records written to the dead-letter topic.', [taskLabels]),
  failures: counter('connect_task_failures', 'Failures after which the task was restarted.', [taskLabels]),
};

/** The gauges that built-in connectors report, by the names that their tasks use. */
export const builtInTaskMetrics = {
  postgres_retained_wal_bytes: gauge(
    'connect_task_postgres_retained_wal_bytes',
    "WAL that PostgreSQL keeps for the source's slot.",
  ),
  postgres_lag_bytes: gauge('connect_task_postgres_lag_bytes', 'WAL after the position that the source has confirmed.'),
  postgres_failover_ready: gauge(
    'connect_task_postgres_failover_ready',
    'With slot.failover, 1 if the servers in database.hostname are ready for a failover, and otherwise 0.',
  ),
  postgres_unwritable_tables: gauge(
    'connect_task_postgres_unwritable_tables',
    "Published tables on which PostgreSQL rejects the application's UPDATE and DELETE, because of their replica identity.",
  ),
  postgres_snapshot_tables_remaining: gauge(
    'connect_task_postgres_snapshot_tables_remaining',
    'Tables whose snapshot is not complete.',
  ),
  postgres_snapshot_table_rows_read: gauge(
    'connect_task_postgres_snapshot_table_rows_read',
    'Rows that the snapshot has read from its current table.',
  ),
  postgres_snapshot_table_rows_estimated: gauge(
    'connect_task_postgres_snapshot_table_rows_estimated',
    "PostgreSQL's estimate of the rows in the snapshot's current table.",
  ),
  s3_buffered_bytes: gauge(
    'connect_task_s3_buffered_bytes',
    "Estimated memory of the S3 sink's files that are not yet in the bucket.",
  ),
  s3_buffered_records: gauge('connect_task_s3_buffered_records', 'Records in those files.'),
};
const knownGauges = new Map(Object.entries(builtInTaskMetrics));

/** The metrics of a worker and its tasks, in the Prometheus text format. */
export function metricsText(supervisors: readonly TaskSupervisor[], hasJoined: boolean): string {
  const tasks = supervisors.map(({ stored, status }) => ({
    status,
    labels: { connector: stored.name, task: String(status.id) },
  }));
  const perTask = (read: (status: TaskStatus) => number | undefined) =>
    tasks.flatMap(({ status, labels }) => {
      const value = read(status);
      return value === undefined ? [] : [{ labels, value }];
    });
  const states = tasks.flatMap(({ status, labels }) =>
    taskStates.map((state) => ({ labels: { ...labels, state: state.toLowerCase() }, value: Number(status.state === state) })),
  );
  const gaugeNames = new Set(tasks.flatMap(({ status }) => Object.keys(status.gauges)));
  const registry = new MetricsRegistry();
  registry.collect(() => [
    { metric: connectMetrics.joined, samples: [{ labels: {}, value: Number(hasJoined) }] },
    { metric: connectMetrics.memory, samples: [{ labels: {}, value: process.memoryUsage.rss() }] },
    { metric: connectMetrics.state, samples: states },
    { metric: connectMetrics.records, samples: perTask((status) => status.records) },
    { metric: connectMetrics.deadLetters, samples: perTask((status) => status.dead_letters) },
    { metric: connectMetrics.failures, samples: perTask((status) => status.failures) },
    ...[...gaugeNames].map((name) => ({
      metric: knownGauges.get(name) ?? gauge(`connect_task_${name}`, 'Reported by the task.'),
      samples: perTask((status) => status.gauges[name]),
    })),
  ]);
  return exposition(registry);
}
