import { chunksOf, findManifests, readManifest } from '../../services/backup/bucket/manifest.js';
import { verifyBackup } from '../../services/backup/bucket/verify.js';
import { BackupError } from '../../services/backup/job.js';
import { bucketAddressOf, bucketOnlyOptions, withJob } from '../backup/session.js';
import { jsonOption } from '../client/bootstrap.js';
import { counted, sizeText } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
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
