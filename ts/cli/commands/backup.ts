// The commands that start with `millrace backup`.

import type { AdminApi } from '@millrace/client/admin';
import { isLostObject } from '@millrace/common/s3/errors';
import { listFolders } from '../../services/backup/bucket/layout.js';
import { type BackupSummary, chunksOf, findManifests, readManifest, summaryOf } from '../../services/backup/bucket/manifest.js';
import { pruneBackups } from '../../services/backup/bucket/prune.js';
import { verifyBackup } from '../../services/backup/bucket/verify.js';
import { createBackup } from '../../services/backup/create/create.js';
import { BackupError } from '../../services/backup/job.js';
import { type RestoreResult, restoreBackup } from '../../services/backup/restore/restore.js';
import { runRecordOf } from '../../services/backup/run-record.js';
import { pruneText, schedulePage, timeText } from '../backup/pages.js';
import { bucketAddressOf, bucketOnlyOptions, fromOptions, toOptions, withCluster, withJob } from '../backup/session.js';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns, counted, sizeText } from '../client/columns.js';
import { parseRecord } from '../client/pairs.js';
import { defineCommand, type Invocation } from '../command.js';
import { parseTime } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

export const backupCreate = defineCommand({
  summary: 'Back up the running cluster to S3, uploading only what is new',
  example: 'millrace backup create --to s3://backups/production --endpoint https://s3.example.com',
  options: {
    ...toOptions,
    keep: { kind: 'count', value: 'N', min: 1, help: "afterwards, delete all but this cluster's newest N backups" },
    full: { kind: 'flag', help: 'upload everything again, and share nothing with earlier backups' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const address = bucketAddressOf(options, 'to');
    return withJob(address, terminal, (job, output) =>
      withCluster(options, output, job.signal, async (cluster) => {
        const startedMs = Date.now();
        const creating = createBackup(job, cluster, { isFull: options.full, maxBytesPerSecond: options.rate });
        const run = runRecordOf(address.url, startedMs, await creating.catch((error: Error) => error));
        // The history is for information only, and the cluster may be the reason for the failure.
        if (!job.signal.aborted) await cluster.requestOnce((api) => api.recordBackupRun(run)).catch(() => undefined);
        const summary = summaryOf(await creating);
        output.out(options.json ? `${JSON.stringify(summary)}\n` : createdText(summary));
        const pruned = await pruneBackups(job, { keep: options.keep, clusterId: summary.clusterId });
        if (!options.json && pruned.deletedBackups.length + pruned.deletedObjects > 0) output.out(pruneText(pruned));
        return 'done';
      }),
    );
  },
});

function createdText({ id, topics, size, uploadedSize }: BackupSummary): string {
  return `created backup ${id}: ${counted(topics.length, 'topic')}, ${sizeText(size)}; uploaded ${sizeText(uploadedSize)}\n`;
}

export const backupList = defineCommand({
  summary: 'List the backups in a bucket, oldest first',
  example: 'millrace backup list --from s3://backups/production',
  options: { ...bucketOnlyOptions, ...jsonOption },
  run({ options }, terminal) {
    return withJob(bucketAddressOf(options, 'from'), terminal, async (job, output) => {
      const manifests = await listFolders(job, 'manifests');
      const backups: BackupSummary[] = [];
      for (const { key } of manifests) {
        try {
          backups.push(summaryOf(await readManifest(job, key)));
        } catch (error) {
          if (!isLostObject(error)) throw error;
          job.notify(error.message);
        }
      }
      if (options.json) output.out(`${JSON.stringify({ backups })}\n`);
      else output.out(backups.length === 0 ? `no backups in ${job.store.urlOf('')}\n` : table(backups));
      return backups.length === manifests.length ? 'done' : 'failed';
    });
  },
});

function table(backups: readonly BackupSummary[]): string {
  const rows = backups.map((each) => [
    each.id,
    timeText(each.timeMs),
    each.clusterId,
    each.topics.length,
    sizeText(each.size),
    sizeText(each.uploadedSize),
  ]);
  return columns(['backup', 'time', 'cluster', 'topics', 'size', 'uploaded'], rows);
}

export const backupVerify = defineCommand({
  summary: 'Read a whole backup and check its checksums, without restoring it',
  example: 'millrace backup verify --from s3://backups/production',
  positionals: [{ name: 'BACKUP', help: 'backup id; by default the newest', isOptional: true }],
  options: { ...bucketOnlyOptions, ...jsonOption },
  run({ options, positionals: [backupId] }, terminal) {
    return withJob(bucketAddressOf(options, 'from'), terminal, async (job, output) => {
      const [{ id, key }] = await findManifests(job, backupId);
      const manifest = await readManifest(job, key);
      const problems = await verifyBackup(job, manifest);
      const chunks = chunksOf(manifest).length;
      const { size } = job.progress;
      if (options.json) output.out(`${JSON.stringify({ id, chunks, size, problems })}\n`);
      else if (problems.length === 0) output.out(`backup ${id} is intact: ${counted(chunks, 'chunk')}, ${sizeText(size)}\n`);
      if (problems.length === 0) return 'done';
      for (const { topic, partition, message } of problems) job.notify(`${topic}-${partition}: ${message}`);
      throw new BackupError(
        `backup ${id} is damaged in ${problems.length} of ${counted(chunks, 'chunk')}; make a new one with \`millrace backup create --full\``,
      );
    });
  },
});

/** As milliseconds, smaller numbers are before 1974. They are almost certainly seconds, and would restore empty topics. */
const untilMsMin = 1e11;

export const backupRestore = defineCommand({
  summary: 'Restore a whole cluster or some topics from a backup, with the same offsets',
  example: 'millrace backup restore --from s3://backups/production --topic orders --as orders-restored',
  positionals: [{ name: 'BACKUP', help: 'backup id; by default the newest one that has the topics', isOptional: true }],
  options: {
    ...fromOptions,
    topic: { kind: 'list', short: 't', value: 'NAME', help: 'restore only this topic and its group offsets' },
    as: { kind: 'text', value: 'NAME', help: 'give the topic another name, and leave its group offsets out' },
    until: { kind: 'text', value: 'TIME', help: 'leave out what came after this time: ISO 8601, or milliseconds since 1970' },
    'allow-compacted': { kind: 'flag', help: 'with --until: accept that compaction may have removed values of that time' },
    config: { kind: 'list', value: 'NAME=VALUE', help: 'replace a config of the restored topics, such as retention.ms=-1' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [backupId] }, terminal) {
    const { topic: topics, as: newName, until } = options;
    if (newName !== undefined && topics.length !== 1) throw new UsageError('--as needs exactly one --topic');
    const untilMs = until === undefined ? undefined : parseUntil(until);
    const configs = parseRecord('config', options.config);
    const request = { backupId, topics, newName, untilMs, configs, allowsCompacted: options['allow-compacted'] };
    return withJob(bucketAddressOf(options, 'from'), terminal, (job, output) =>
      withCluster(options, output, job.signal, async (cluster) => {
        const result = await restoreBackup(job, cluster, request);
        output.out(options.json ? `${JSON.stringify(result)}\n` : restoredText(result));
        return 'done';
      }),
    );
  },
});

function parseUntil(text: string): number {
  const timeMs = parseTime('--until', text);
  if (timeMs >= untilMsMin) return timeMs;
  throw new UsageError(`--until ${text} means ${timeText(timeMs)}; give milliseconds rather than seconds, or an ISO 8601 time`);
}

function restoredText({ backupId, timeMs, topics, groups }: RestoreResult): string {
  return `restored ${counted(topics.length, 'topic')} and ${counted(groups, 'group')} as of ${timeText(timeMs)} from backup ${backupId}\n`;
}

export const backupPrune = defineCommand({
  summary: 'Delete old backups, and the objects that no backup uses',
  example: 'millrace backup prune --from s3://backups/production --keep 7',
  options: {
    ...bucketOnlyOptions,
    keep: { kind: 'count', value: 'N', min: 1, help: 'delete all but the newest N backups; without it, every backup stays' },
    ...jsonOption,
  },
  run({ options }, terminal) {
    return withJob(bucketAddressOf(options, 'from'), terminal, async (job, output) => {
      const pruned = await pruneBackups(job, { keep: options.keep });
      output.out(options.json ? `${JSON.stringify(pruned)}\n` : pruneText(pruned));
      return 'done';
    });
  },
});

const unitMs: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

const options = {
  ...toOptions,
  to: { ...toOptions.to, help: 'set the schedule; every node needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY' },
  every: { kind: 'text', value: 'DURATION', help: 'time between backups, such as 30s, 15m or 1d; by default 1h' },
  keep: { kind: 'count', value: 'N', min: 1, help: 'how many backups to keep; by default 48' },
  verify: { kind: 'flag', help: 'read each whole backup back before older ones are deleted' },
  now: { kind: 'flag', help: 'start the next scheduled backup now' },
  off: { kind: 'flag', help: 'remove the schedule; the backups stay' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const backupSchedule = defineCommand({
  summary: 'Show or set the schedule on which the cluster backs itself up',
  example: 'millrace backup schedule --to s3://backups/production --every 1h --keep 48',
  options,
  run({ options: given }, terminal) {
    const change = changeOf(given);
    return withGateway(given, terminal, async (address) => {
      const admin = adminAt(address);
      await change?.(admin);
      const status = await admin.describeBackups();
      terminal.out(given.json ? `${JSON.stringify(status)}\n` : schedulePage(status, Date.now()));
      return 'done';
    });
  },
});

function changeOf(given: Invocation<typeof options>['options']): ((admin: AdminApi) => Promise<void>) | undefined {
  const { to: url, endpoint, region, every = '1h', keep = 48, verify, rate, now, off } = given;
  if (off && (now || url !== undefined)) throw new UsageError('--off cannot be combined with --to or --now');
  if (url !== undefined) {
    const schedule = { url, endpoint, region, intervalMs: parseInterval(every), keep, verify, maxBytesPerSecond: rate };
    return (admin) => admin.setBackupSchedule(schedule);
  }
  const stray = (['endpoint', 'region', 'every', 'keep', 'verify', 'rate'] as const).find((name) => given[name]);
  if (stray !== undefined) throw new UsageError(`--${stray} needs --to, because the schedule is replaced as a whole`);
  if (off) return (admin) => admin.deleteBackupSchedule();
  return now ? (admin) => admin.startBackup() : undefined;
}

function parseInterval(text: string): number {
  const [, count, unit = ''] = /^([1-9]\d{0,5})([smhd])$/.exec(text) ?? [];
  const ms = unitMs[unit];
  if (ms === undefined) throw new UsageError(`--every must be a duration such as 30s, 15m, 1h or 1d, not "${text}"`);
  return Number(count) * ms;
}
