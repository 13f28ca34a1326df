import { isLostObject } from '@millrace/common/s3/errors';
import { keys, listFolders, newRunId } from '../bucket/layout.js';
import { Lease } from '../bucket/lease.js';
import {
  type BackupChunk,
  type ChunkIndex,
  chunksOf,
  type Manifest,
  type PartitionIndex,
  readIndex,
  writeIndex,
} from '../bucket/manifest.js';
import type { ClusterClient } from '../cluster-client.js';
import { BackupError, type Job, repeatEvery } from '../job.js';
import { ClusterCopy } from './cluster-copy.js';
import { Uploader } from './uploader.js';

export interface CreateOptions {
  /** Uploads everything again, instead of reusing the chunks of the previous run. */
  readonly isFull?: boolean;
  readonly maxBytesPerSecond?: number | undefined;
}

const checkpointIntervalMs = 5000;
/** How long a run that has failed or was interrupted may spend on leaving the bucket in order. */
const cleanupMsMax = 10_000;
const noChunks: ChunkIndex = { topics: [] };

/** Makes one backup. It builds on the newest run in the bucket, whether or not that one finished. */
export async function createBackup(job: Job, cluster: ClusterClient, options: CreateOptions = {}): Promise<Manifest> {
  // This fails before anything is uploaded if the user is no super user, or if a node is too old.
  await cluster.request((api) => api.listPendingCommits());
  const id = newRunId((job.wallMs ?? Date.now)(), (await listFolders(job, 'checkpoints', 'manifests')).at(-1)?.id);
  const lease = await Lease.acquire(job, id);
  try {
    const uploader = new Uploader(job, id, options.maxBytesPerSecond);
    const copy = new ClusterCopy({ job, cluster, uploader }, options.isFull ? noChunks : await readReusableChunks(job));
    const run = { job, id, lease, uploader, copy };
    const manifest = await upload(run);
    await publish(run, manifest);
    notifyOfReadOnlyTopics(job, manifest);
    return manifest;
  } finally {
    await lease.release();
  }
}

interface Run {
  readonly job: Job;
  readonly id: string;
  readonly lease: Lease;
  readonly uploader: Uploader;
  readonly copy: ClusterCopy;
}

async function upload(run: Run): Promise<Manifest> {
  const { job, id, uploader, copy } = run;
  const stopCheckpoints = repeatEvery(checkpointIntervalMs, () => {
    uploader.closePack();
    return writeCheckpoint(run, job.signal);
  });
  try {
    const contents = await copy.run();
    await uploader.flush();
    await stopCheckpoints();
    return { id, uploadedSize: uploader.uploadedSize, ...contents };
  } catch (error) {
    await stopCheckpoints();
    await uploader.settle();
    await writeCheckpoint(run, AbortSignal.timeout(cleanupMsMax)).catch(() => undefined);
    throw error;
  }
}

async function writeCheckpoint({ job, id, lease, uploader, copy }: Run, signal: AbortSignal): Promise<void> {
  if (uploader.uploadedSize === 0) return;
  await lease.check(signal);
  const stored = chunksBefore(copy.index, (chunk) => uploader.isPending(chunk));
  await writeIndex({ ...job, signal }, keys.checkpoint(id), stored);
}

async function publish({ job, id, lease }: Run, manifest: Manifest): Promise<void> {
  await lease.check(job.signal);
  await writeIndex(job, keys.manifest(id), manifest);
  await lease.check(job.signal).catch(async (error) => {
    if (error instanceof BackupError) await job.store.delete(keys.manifest(id));
    throw error;
  });
}

function notifyOfReadOnlyTopics(job: Job, { topics }: Manifest): void {
  const [first, ...others] = topics.filter(({ configs }) => configs['read.only'] === 'true');
  if (first === undefined) return;
  const names = others.length === 0 ? first.name : `${first.name} and ${others.length} more`;
  job.notify(
    `read-only topics (${names}) are saved as far as their mirror or restore had got in each partition, ` +
      "so their source's latest transactions may be incomplete",
  );
}

/** Leaves out what has gone missing from the bucket, so that it is uploaded again. */
async function readReusableChunks(job: Job): Promise<ChunkIndex> {
  const newest = (await listFolders(job, 'checkpoints', 'manifests')).at(-1);
  if (newest === undefined) return noChunks;
  if (newest.key === keys.checkpoint(newest.id)) job.notify(`resuming the unfinished backup ${newest.id}`);
  const index = await readIndex(job, newest.key).catch((error) => {
    if (!isLostObject(error)) throw error;
    job.notify(`making a full backup, because ${error.message}`);
    return noChunks;
  });
  const sizes = new Map((await listFolders(job, 'data')).map(({ key, size }) => [key, size]));
  const isMissing = ({ key, position = 0, size }: BackupChunk) => (sizes.get(key) ?? 0) < position + size;
  const missing = chunksOf(index).find(isMissing);
  if (missing !== undefined)
    job.notify(`${job.store.urlOf(missing.key)} is missing or too short; its records are uploaded again`);
  return chunksBefore(index, isMissing);
}

/** Ends each partition before its first unusable chunk. */
function chunksBefore({ topics }: ChunkIndex, isUnusable: (chunk: BackupChunk) => boolean): ChunkIndex {
  const shorten = ({ chunks, compactedUntilMs }: PartitionIndex) => {
    const index = chunks.findIndex(isUnusable);
    return { chunks: index < 0 ? chunks : chunks.slice(0, index), compactedUntilMs };
  };
  return { topics: topics.map(({ topicId, partitions }) => ({ topicId, partitions: partitions.map(shorten) })) };
}
