import { type BackupSummary, summaryOf } from '../../services/backup/bucket/manifest.js';
import { pruneBackups } from '../../services/backup/bucket/prune.js';
import { createBackup } from '../../services/backup/create/create.js';
import { runRecordOf } from '../../services/backup/run-record.js';
import { pruneText } from '../backup/pages.js';
import { bucketAddressOf, toOptions, withCluster, withJob } from '../backup/session.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { counted, sizeText } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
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
        if (!job.signal.aborted) await cluster.requestOnce('POST', '/runs', run).catch(() => undefined);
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
