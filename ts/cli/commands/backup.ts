// The commands that start with `millrace backup`.

import type { Admin } from '@millrace/client/admin';
import { parseDuration } from '@millrace/common/quantities';
import type { BackupSummary, RestoreResult } from '@millrace/protocol/admin/backup';
import { findManifests, listBackups, readManifest } from '../../services/backup/bucket/manifest.js';
import { pruneBackups } from '../../services/backup/bucket/prune.js';
import { verifyBackup } from '../../services/backup/bucket/verify.js';
import { BackupError } from '../../services/backup/errors.js';
import { pruneText, schedulePage, timeText } from '../backup/pages.js';
import { bucketOnlyOptions, bucketRequestOf, followJob, fromOptions, toOptions, withBucket } from '../backup/session.js';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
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
    const { keep, full, rate: maxBytesPerSecond, 'copy-tiered': copyTiered } = options;
    const request = { ...bucketRequestOf(options, 'to'), keep, full, maxBytesPerSecond, copyTiered };
    return followJob(
      options,
      terminal,
      (admin) => admin.createBackup(request),
      ({ backup, pruned, pruneError }, notify) => {
        terminal.out(options.json ? `${JSON.stringify(backup)}\n` : createdText(backup as BackupSummary));
        if (!options.json && pruned && pruned.deletedBackups.length + pruned.deletedObjects > 0) terminal.out(pruneText(pruned));
        if (pruneError !== undefined) notify(`could not delete old backups: ${pruneError}`);
        return pruneError === undefined ? 'done' : 'failed';
      },
    );
  },
});

function createdText({ id, topics, size, uploadedSize, tieredSize, tierUrl, keyId }: BackupSummary): string {
  const encryption = keyId === undefined ? 'not encrypted' : `encrypted with key ${keyId}`;
  const tiered =
    tieredSize === 0 ? '' : `it also needs ${sizeText(tieredSize)} of records in ${tierUrl}, which Millrace does not encrypt\n`;
  const contents = `${counted(topics.length, 'topic')}, ${sizeText(size)}, ${encryption}`;
  return `created backup ${id}: ${contents}; uploaded ${sizeText(uploadedSize)}\n${tiered}`;
}

export const backupList = defineCommand({
  summary: 'List the backups in a bucket, oldest first',
  example: 'millrace backup list --from s3://backups/production',
  options: { ...bucketOnlyOptions, ...jsonOption },
  run({ options }, terminal) {
    return withBucket(options, terminal, async (job, output) => {
      const { backups, problems } = await listBackups(job);
      for (const problem of problems) job.notify(problem);
      if (options.json) output.out(`${JSON.stringify({ backups })}\n`);
      else if (backups.length > 0) output.out(table(backups));
      else if (problems.length === 0) output.out(`no backups in ${job.store.urlOf('')}\n`);
      return problems.length === 0 ? 'done' : 'failed';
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
    sizeText(each.tieredSize),
    each.keyId ?? 'none',
  ]);
  return columns(['backup', 'time', 'cluster', 'topics', 'size', 'uploaded', 'tiered', 'key'], rows);
}

export const backupVerify = defineCommand({
  summary: 'Read a whole backup and check its checksums, without restoring it',
  example: 'millrace backup verify --from s3://backups/production',
  positionals: [{ name: 'BACKUP', help: 'backup id; by default the newest', isOptional: true }],
  options: { ...bucketOnlyOptions, ...jsonOption },
  run({ options, positionals: [backupId] }, terminal) {
    return withBucket(options, terminal, async (job, output) => {
      const [{ key }] = await findManifests(job, backupId);
      const result = await verifyBackup(job, await readManifest(job, key));
      const { id, chunks, size, problems, problemsCount } = result;
      if (options.json) output.out(`${JSON.stringify(result)}\n`);
      else if (problems.length === 0) output.out(`backup ${id} is intact: ${counted(chunks, 'chunk')}, ${sizeText(size)}\n`);
      if (problems.length === 0) return 'done';
      for (const { topic, partition, message } of problems) job.notify(`${topic}-${partition}: ${message}`);
      throw new BackupError(
        `backup ${id} is damaged in ${problemsCount} of ${counted(chunks, 'chunk')}; make a new one with \`millrace backup create --full\``,
      );
    });
  },
});

/**
 * The lowest accepted `--until`, which is in 1973. A smaller number is almost certainly in seconds, and would restore empty
 * topics.
 */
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
    'allow-unencrypted': { kind: 'flag', help: 'accept a backup that is not encrypted, although the nodes have a backup key' },
    config: { kind: 'list', value: 'NAME=VALUE', help: 'replace a config of the restored topics, such as retention.ms=-1' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [backupId] }, terminal) {
    const { topic: topics, as: newName, until } = options;
    if (newName !== undefined && topics.length !== 1) throw new UsageError('--as needs exactly one --topic');
    const untilMs = until === undefined ? undefined : parseUntil(until);
    const configs = parseRecord('config', options.config);
    const allowed = { allowCompacted: options['allow-compacted'], allowUnencrypted: options['allow-unencrypted'] };
    const request = { ...bucketRequestOf(options, 'from'), backupId, topics, newName, untilMs, configs, ...allowed };
    return followJob(
      options,
      terminal,
      (admin) => admin.restoreBackup(request),
      ({ restored }) => printResult(terminal, options, restored, () => restoredText(restored as RestoreResult)),
    );
  },
});

function parseUntil(text: string): number {
  const timeMs = parseTime('--until', text);
  if (timeMs >= untilMsMin) return timeMs;
  throw new UsageError(`--until ${text} means ${timeText(timeMs)}; give milliseconds rather than seconds, or an ISO 8601 time`);
}

function restoredText({ backupId, timeMs, topics, groups }: RestoreResult): string {
  const contents = `${counted(topics.length, 'topic')} and ${counted(groups, 'group')}`;
  return `restored ${contents} as of ${timeText(timeMs)} from backup ${backupId}\n`;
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
    return withBucket(options, terminal, async (job, output) => {
      const pruned = await pruneBackups(job, { keep: options.keep });
      return printResult(output, options, pruned, pruneText(pruned));
    });
  },
});

const options = {
  ...toOptions,
  to: { ...toOptions.to, help: 'set the schedule; every node needs S3 credentials of its own' },
  every: { kind: 'text', value: 'DURATION', help: 'time between backups, such as 30s, 15m or 1d; by default 1h' },
  keep: { kind: 'count', value: 'N', min: 1, help: 'how many backups to keep; by default 48' },
  verify: { kind: 'flag', help: 'read each whole backup back before older ones are deleted' },
  now: { kind: 'flag', help: 'start the next scheduled backup now' },
  off: { kind: 'flag', help: 'remove the schedule; the backups stay' },
  cancel: { kind: 'text', value: 'JOB', help: 'stop a running backup or restore' },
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
      return printResult(terminal, given, status, () => schedulePage(status, Date.now()));
    });
  },
});

function changeOf(given: Invocation<typeof options>['options']): ((admin: Admin) => Promise<void>) | undefined {
  const { to: url, endpoint, region, every = '1h', keep = 48, verify, rate, now, off, cancel: id } = given;
  if (id !== undefined && (off || now || url !== undefined))
    throw new UsageError('--cancel cannot be combined with --to, --now or --off');
  if (off && (now || url !== undefined)) throw new UsageError('--off cannot be combined with --to or --now');
  if (url !== undefined) {
    const schedule = { url, endpoint, region, intervalMs: parseInterval(every), keep, verify, maxBytesPerSecond: rate };
    return (admin) => admin.setBackupSchedule({ ...schedule, copyTiered: given['copy-tiered'] || undefined });
  }
  const stray = (['endpoint', 'region', 'every', 'keep', 'verify', 'rate', 'copy-tiered'] as const).find((name) => given[name]);
  if (stray !== undefined) throw new UsageError(`--${stray} needs --to, because the schedule is replaced as a whole`);
  if (id !== undefined) return (admin) => admin.cancelBackupJob({ id });
  if (off) return (admin) => admin.deleteBackupSchedule();
  return now ? (admin) => admin.startBackup() : undefined;
}

function parseInterval(text: string): number {
  const ms = parseDuration(text) ?? 0;
  if (ms < 1000) throw new UsageError(`--every must be a duration such as 30s, 15m, 1h or 1d, not "${text}"`);
  return ms;
}
