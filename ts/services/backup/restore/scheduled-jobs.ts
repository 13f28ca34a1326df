// Restores scheduled jobs. The backup has the log of __scheduled_jobs, whose rows name topic IDs that differ between clusters. The
// jobs that were pending at its end are therefore scheduled again. One that was being sent may also be in its topic, and is repeated.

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

/** All requests have one ID, so a resumed restore may repeat this: the scheduler recognizes the jobs that it has restored. */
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

/** Overdue jobs are sent in the order in which they are scheduled, so they are sorted, as many at a time as fit in memory. */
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

/** scheduler/rows.ts describes the keys. */
async function* rowsOf(reader: BackupReader, log: PartitionBackup) {
  for await (const batches of reader.read(log)) {
    for (const record of batches.flatMap(({ bytes }) => recordsIn(bytes))) {
      const [kind, topicId = '', ...name] = (textOf(record.key) ?? '').split('/');
      yield { ...record, kind, topicId, name: name.join('/') };
    }
  }
}
