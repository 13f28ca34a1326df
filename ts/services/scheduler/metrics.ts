// The Prometheus metrics of the scheduler, the service that appends a stored record (a job) to its topic when it is due.
// ts/broker/services/supervisor.ts registers them, and scheduler.ts and sender.ts set them. A repeating job is paused while its
// author, the client that scheduled it, lacks the permission or the quota to write.

import { counter, gauge } from '@millrace/common/metrics/definitions';

export const schedulerMetrics = {
  jobs: gauge('scheduled_jobs', 'Jobs that are scheduled. Only the node that leads __scheduled_jobs reports them.'),
  overdue: gauge('scheduled_jobs_overdue_seconds', 'How long ago the oldest job that is neither sent nor paused was due.'),
  paused: gauge('scheduled_jobs_paused', 'Repeating jobs that wait for the permission or the quota of their author.'),
  pauses: counter('scheduled_job_pauses', 'Times that a repeating job was paused.'),
  sent: counter('scheduled_jobs_sent', 'Due jobs that were appended to their topics.'),
  rejected: counter('scheduled_jobs_rejected', "Due jobs that were lost because their topic's rules had changed."),
};
