import { isLostObject } from '@millrace/common/s3/errors';
import { listFolders } from '../../services/backup/bucket/layout.js';
import { type BackupSummary, readManifest, summaryOf } from '../../services/backup/bucket/manifest.js';
import { timeText } from '../backup/pages.js';
import { bucketAddressOf, bucketOnlyOptions, withJob } from '../backup/session.js';
import { jsonOption } from '../client/bootstrap.js';
import { columns, sizeText } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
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
