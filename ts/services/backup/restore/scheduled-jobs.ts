// Restores scheduled jobs from a backup, as one step of restore.ts. A scheduled job is a record that the cluster is to append to
// a topic later (docs/internals/scheduler.md). The parameter `job` is something else: the running restore.
//
// The backup has the log of __scheduled_jobs, the scheduler's own topic. That cannot simply be copied, because its keys contain
// topic IDs, which differ between clusters. So this file finds the jobs that were pending at the end of the log, and schedules
// them again through the admin API. It uses three kinds of records:
//
// - `job/TOPIC_ID/ID` has a job's record and times.
// - `due/TOPIC_ID/POSITION` or `paused/TOPIC_ID/POSITION` exists while the job is pending. The position contains the due time and
//   the offset of the `job` record.
// - `sending/TOPIC_ID` has the batches that were being appended. They are scheduled again too, so a record that had already
//   reached its topic appears twice.

import { bufferOf } from '@millrace/common/bytes';
import type { AdminRequest } from '@millrace/protocol/admin/generated/api';
import { scheduleLimits } from '@millrace/protocol/admin/schedule';
import type { JobRecord } from '../../../model/schedule.js';
import type { JobRow } from '../../scheduler/rows.js';
import { recordsIn } from '../../scheduler/sender.js';
import { offsetOf, parseHex, timeOf } from '../../scheduler/timers.js';
import type { SendingRow } from '../../scheduler/topic-jobs.js';
import type { PartitionBackup } from '../bucket/manifest.js';
import type { ClusterClient } from '../cluster-client.js';
import type { Job } from '../job.js';
import type { BackupReader } from './backup-reader.js';
import type { PlannedTopic } from './plan.js';

type PendingJob = NonNullable<AdminRequest<'changeSchedule'>['jobs']>[number];

const overdueSizeMax = 64 << 20;

const textOf = (bytes: Uint8Array | null | undefined, encoding?: 'base64') => (bytes ? bufferOf(bytes).toString(encoding) : null);
const requested = ({ headers, ...rest }: JobRecord) => ({ ...rest, encoding: 'base64', headers: Object.fromEntries(headers) });

/**
 * Schedules the pending jobs of `topics`, in as few requests as the API's limits allow. All requests have the same request ID. If
 * an interrupted restore runs this again, the scheduler therefore recognizes the jobs that it already has.
 */
export async function restoreScheduledJobs(
  job: Job,
  cluster: ClusterClient,
  reader: BackupReader,
  log: PartitionBackup,
  topics: readonly PlannedTopic[],
): Promise<void> {
  const unsent = new Map(topics.map(({ name, source }) => [source.topicId, { topic: name, jobs: [] as PendingJob[], size: 0 }]));
  const send = async (waiting: { topic: string; jobs: PendingJob[]; size: number }) => {
    const [topic, jobs] = [waiting.topic, waiting.jobs.splice(0)];
    waiting.size = 0;
    const results =
      jobs.length === 0 ? [] : (await cluster.request((api) => api.changeSchedule({ topic, jobs, requestId: 'restore' }))).jobs;
    for (const [index, { error }] of results.entries())
      if (error !== undefined) job.notify(`the scheduled job ${jobs[index]?.id} of ${topic} was not restored: ${error.message}`);
  };
  for await (const [topicId, pending] of overdueLast(pendingJobs(reader, log))) {
    const waiting = unsent.get(topicId);
    if (waiting === undefined) continue;
    const size = Buffer.byteLength(JSON.stringify(pending));
    if (waiting.jobs.length === scheduleLimits.idsMax || waiting.size + size > scheduleLimits.sizeMax) await send(waiting);
    waiting.jobs.push(pending);
    waiting.size += size;
  }
  for (const waiting of unsent.values()) await send(waiting);
}

/**
 * Passes on the jobs that are not due yet, and holds back the overdue ones to yield them sorted by due time, 64 MiB at a time.
 * The scheduler sends an overdue job as soon as it gets it, so this keeps their order.
 */
async function* overdueLast(jobs: AsyncIterable<[string, PendingJob]>): AsyncGenerator<[string, PendingJob]> {
  const overdue: [string, PendingJob][] = [];
  const takeOverdue = () => overdue.splice(0).sort(([, a], [, b]) => (a.atMs ?? 0) - (b.atMs ?? 0));
  let size = 0;
  for await (const each of jobs) {
    if ((each[1].atMs ?? 0) > Date.now()) yield each;
    else {
      overdue.push(each);
      size = (overdue.length === 1 ? 0 : size) + JSON.stringify(each).length;
      if (size > overdueSizeMax) yield* takeOverdue();
    }
  }
  yield* takeOverdue();
}

/** Yields each job with its topic's ID. The log is read twice, so that only one number per job is held in memory. */
async function* pendingJobs(reader: BackupReader, log: PartitionBackup): AsyncGenerator<[string, PendingJob]> {
  const offsets = new Set<number>();
  const sending = new Map<string, number>();
  for await (const { kind, topicId, name, offset, value } of rowsOf(reader, log)) {
    if (kind === 'due' || kind === 'paused') offsets[value === null ? 'delete' : 'add'](offsetOf(parseHex(name)));
    else if (kind === 'sending') sending.set(topicId, offset);
  }
  for await (const { topicId, name, offset, timestamp, value, headers } of rowsOf(reader, log)) {
    if (offsets.has(offset)) {
      const { position, everyMs, author }: JobRow = JSON.parse(textOf(headers[0]?.value) ?? '');
      yield [
        topicId,
        { id: name, record: requested(JSON.parse(textOf(value) ?? '')), atMs: timeOf(parseHex(position)), everyMs, author },
      ];
    } else if (sending.get(topicId) === offset && value !== null) {
      const { batches }: SendingRow = JSON.parse(textOf(value) ?? '');
      const records = batches.flatMap(({ partition, batch }) => recordsIn(batch).map((record) => ({ partition, ...record })));
      for (const [index, { partition, key, value, headers = [] }] of records.entries()) {
        const pairs = headers.map((header) => [textOf(header.name) ?? '', textOf(header.value, 'base64')] as const);
        const record = requested({ partition, key: textOf(key, 'base64'), value: textOf(value, 'base64'), headers: pairs });
        yield [topicId, { id: `restored-${offset}-${index}`, record, atMs: timestamp }];
      }
    }
  }
}

/** Yields each record of the log, with its key split into KIND/TOPIC_ID/NAME (../../scheduler/rows.ts). */
async function* rowsOf(reader: BackupReader, log: PartitionBackup) {
  for await (const batches of reader.read(log)) {
    for (const record of batches.flatMap(({ bytes }) => recordsIn(bytes))) {
      const [kind, topicId = '', ...name] = (textOf(record.key) ?? '').split('/');
      yield { ...record, kind, topicId, name: name.join('/') };
    }
  }
}
