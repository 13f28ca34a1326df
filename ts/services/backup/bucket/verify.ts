import { isLostObject, S3Error } from '@millrace/common/s3/errors';
import { batchesOf } from '@millrace/protocol/records/batches';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { hasValidCrc } from '@millrace/protocol/records/header';
import { readChunk, type StoredChunk } from '../chunk.js';
import { forEachConcurrently, type Job, totalSize } from '../job.js';
import { chunksOf, type Manifest } from './manifest.js';

export interface ChunkProblem {
  readonly topic: string;
  readonly partition: number;
  readonly message: string;
}

const downloadsMax = 4;

/** Reads every chunk of a backup, and returns those that are missing or damaged. */
export async function verifyBackup(job: Job, manifest: Manifest): Promise<readonly ChunkProblem[]> {
  const { progress } = job;
  const located = manifest.topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ chunks }, partition) => chunks.map((chunk) => ({ topic, partition, chunk }))),
  );
  progress.totalCount += totalSize(chunksOf(manifest));
  const problems: ChunkProblem[] = [];
  await forEachConcurrently(located, downloadsMax, async ({ topic, partition, chunk }) => {
    await verifyChunk(job, chunk).catch((error) => {
      if (!isLostObject(error)) throw error;
      problems.push({ topic, partition, message: error.message });
    });
    progress.size += chunk.size;
    progress.doneCount += chunk.size;
  });
  return problems;
}

/** A batch's own CRC comes from its producer, so it also reveals damage from before the upload. */
async function verifyChunk({ store, signal }: Job, chunk: StoredChunk): Promise<void> {
  for (const { header, bytes } of batchesOf(await readChunk(store, chunk, { signal }))) {
    if (hasValidCrc(bytes, header, crc32c)) continue;
    throw new S3Error('damaged', `${store.urlOf(chunk.key)} is damaged: the batch at offset ${header.baseOffset} fails its CRC`);
  }
}
