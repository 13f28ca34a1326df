import { type RestoreResult, restoreBackup } from '../../services/backup/restore/restore.js';
import { timeText } from '../backup/pages.js';
import { bucketAddressOf, fromOptions, withCluster, withJob } from '../backup/session.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { counted } from '../client/columns.js';
import { parseRecord } from '../client/pairs.js';
import { defineCommand } from '../command.js';
import { parseTime } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

/** As milliseconds, smaller numbers are before 1974. They are almost certainly seconds, and would restore empty topics. */
const untilMsMin = 1e11;

export const command = defineCommand({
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
