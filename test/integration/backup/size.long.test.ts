import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const script = fileURLToPath(new URL('../../support/backup/synthetic-backup.mjs', import.meta.url));

/** The job `large-backup` sets this to 200. */
const terabytes = process.env['BACKUP_TERABYTES'] ?? '2';

test(`a backup of ${terabytes} TB is listed, searched and pruned within a heap of 64 MiB`, async ({ signal }) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=64', script, terabytes], { signal });
  const { size, manifestSize, rssKiB } = JSON.parse(stdout);
  expect(size).toBeGreaterThan(Number(terabytes) * 1e12);
  expect(manifestSize).toBeLessThan(2 ** 20);
  expect(rssKiB).toBeLessThan(400 * 1024);
}, 1_500_000);
