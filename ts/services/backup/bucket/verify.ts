// Checks that a backup could be restored, without restoring it. The manifest lists the backup's chunks, which are runs of record
// batches in a bucket. A backup that refers to tiered storage also needs its hold: the object that keeps retention from deleting
// those segments.

import { isLostObject, S3Error } from '@millrace/common/s3/errors';
import type { VerifyResult } from '@millrace/protocol/admin/backup';
import { batchesOf } from '@millrace/protocol/records/batches';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { hasValidCrc } from '@millrace/protocol/records/header';
import { holdKeyOf } from '../../tiering/holds.js';
import { forEachConcurrently, type Job } from '../job.js';
import { type LocatedChunk, locateChunks } from './locate.js';
import { type Manifest, summaryOf } from './manifest.js';

const downloadsMax = 4;
const problemsMax = 100;

/** Reads every chunk of a backup, also those in tiered storage, and reports what is missing or damaged. */
export async function verifyBackup(job: Job, manifest: Manifest): Promise<VerifyResult> {
  const { progress } = job;
  const { id, size, tieredSize } = summaryOf(manifest);
  progress.totalCount += size + tieredSize;
  if (job.keyring !== undefined && manifest.keyId === undefined) job.notify(`backup ${id} is not encrypted`);
  const result = { id, chunks: 0, size: 0, problemsCount: 0, problems: [] as VerifyResult['problems'][number][] };
  const reporterFor = (topic: string, partition: number) => (error: unknown) => {
    if (!isLostObject(error)) throw error;
    if (++result.problemsCount <= problemsMax) result.problems.push({ topic, partition, message: error.message });
  };
  async function* allChunks() {
    for (const { name, partitions } of manifest.topics) {
      for (const [partition, backup] of partitions.entries()) {
        const onError = reporterFor(name, partition);
        for await (const chunk of locateChunks(job, manifest.tier, backup, { onError })) yield { chunk, onError };
      }
    }
  }
  await forEachConcurrently(allChunks(), downloadsMax, async ({ chunk, onError }) => {
    await verifyChunk(chunk).catch(onError);
    result.chunks += 1;
    result.size += chunk.size;
    progress.size += chunk.size;
    progress.doneCount += chunk.size;
  });
  if (manifest.tier !== undefined) {
    await job
      .openTier(manifest.tier)
      .get(holdKeyOf(id), job)
      .catch((error) => {
        if (!isLostObject(error)) throw error;
        const topic = manifest.topics.find(({ partitions }) => partitions.some(({ segmentPages }) => segmentPages !== undefined));
        reporterFor(
          topic?.name ?? '',
          0,
        )(new S3Error('no-object', `retention may delete the backup's tiered segments: ${error.message}`));
      });
  }
  return result;
}

/** A batch's own CRC comes from its producer, so it also reveals damage from before the upload. */
async function verifyChunk({ url, read }: LocatedChunk): Promise<void> {
  for (const { header, bytes } of batchesOf(await read())) {
    if (hasValidCrc(bytes, header, crc32c)) continue;
    throw new S3Error('damaged', `${url} is damaged: the batch at offset ${header.baseOffset} fails its CRC`);
  }
}
