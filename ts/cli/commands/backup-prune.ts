import { pruneBackups } from '../../services/backup/bucket/prune.js';
import { pruneText } from '../backup/pages.js';
import { bucketAddressOf, bucketOnlyOptions, withJob } from '../backup/session.js';
import { jsonOption } from '../client/bootstrap.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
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
