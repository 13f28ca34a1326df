// Makes one backup: takes a lease, finds the chunks to reuse, has the logs copied (cluster-copy.ts), and writes the manifest.
// docs/internals/backup.md explains the steps.
//
// A backup exists only once its manifest does. Until then, a checkpoint lists the uploaded chunks every 5 s. If the run dies
// after 90 of 100 GB, the next run finds that checkpoint and uploads only the rest.
//
// The *manifest* is the object that describes a backup, and lists its *chunks*: objects with about 8 MiB of record batches each.
// A *run* is one attempt to make a backup. Its *lease* keeps *pruning*, the deletion of old backups and unused objects, away from
// its chunks. Its *hold* keeps retention from deleting the segments in tiered storage that it refers to.

import { isLostObject } from '@millrace/common/s3/errors';
import { KeyError } from '../bucket/encryption.js';
import { releaseHold } from '../bucket/holds.js';
import { DataKeySet, keys, listFolders, newRunId, scanFolder } from '../bucket/layout.js';
import { Lease } from '../bucket/lease.js';
import {
  type BackupChunk,
  type ChunkIndex,
  type Manifest,
  type PartitionIndex,
  readIndex,
  storedPartOf,
  writeIndex,
} from '../bucket/manifest.js';
import { readPage } from '../bucket/pages.js';
import type { ClusterClient } from '../cluster-client.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job, repeatEvery } from '../job.js';
import { ClusterCopy, type ClusterCopyPorts } from './cluster-copy.js';
import { type ClusterTier, TieredRecords } from './tiered-records.js';

export interface CreateOptions extends Pick<ClusterCopyPorts, 'sharesOn'> {
  /** Uploads everything again, instead of reusing the chunks of the previous run. */
  readonly isFull?: boolean | undefined;
  readonly maxBytesPerSecond?: number | undefined;
  /** The tiered storage whose segments the backup refers to. Without it, their records are copied. */
  readonly tier?: ClusterTier | undefined;
}

const checkpointIntervalMs = 5000;
/** How long a run that has failed or was interrupted may spend on leaving the bucket in order. */
const cleanupMsMax = 10_000;
const partitionChecksMax = 8;
const noChunks: ChunkIndex = { topics: [] };

/** Makes one backup. It builds on the newest run in the bucket, whether or not that one finished. */
export async function createBackup(job: Job, cluster: ClusterClient, options: CreateOptions): Promise<Manifest> {
  const { sharesOn, maxBytesPerSecond } = options;
  // The result is not used. The backup needs this request at its end, and calling it now fails early if a node is too old to have
  // it.
  await cluster.request((api) => api.listPendingCommits());
  const id = newRunId((job.wallMs ?? Date.now)(), (await listFolders(job, 'checkpoints', 'manifests')).at(-1)?.id);
  const lease = await Lease.acquire(job, id);
  try {
    const tiered = new TieredRecords(job, cluster, id, options.tier);
    const inherited = options.isFull ? noChunks : await readReusableChunks(job);
    const copy = new ClusterCopy({ job, cluster, runId: id, tiered, sharesOn, maxBytesPerSecond }, inherited);
    const run = { job, id, lease, tiered, copy };
    const manifest = await upload(run);
    await publish(run, manifest);
    notifyOfReadOnlyTopics(job, manifest);
    return manifest;
  } finally {
    await lease.release();
  }
}

interface BackupRun {
  readonly job: Job;
  readonly id: string;
  readonly lease: Lease;
  readonly tiered: TieredRecords;
  readonly copy: ClusterCopy;
}

async function upload({ job, id, lease, tiered, copy }: BackupRun): Promise<Manifest> {
  let checkpointedSize = 0;
  const writeCheckpoint = async (signal: AbortSignal) => {
    const { uploadedSize } = copy;
    if (uploadedSize === checkpointedSize) return;
    await lease.check(signal);
    await writeIndex({ ...job, signal }, keys.checkpoint(id), copy.index);
    checkpointedSize = uploadedSize;
  };
  const stopCheckpoints = repeatEvery(checkpointIntervalMs, () => writeCheckpoint(job.signal));
  try {
    await tiered.hold();
    const contents = await copy.run();
    await stopCheckpoints();
    return { id, uploadedSize: copy.uploadedSize, keyId: job.keyring?.keyId, tier: tiered.location, ...contents };
  } catch (error) {
    await stopCheckpoints();
    // If these fail, the next run uploads more, and the next pruning releases the hold.
    const signal = AbortSignal.timeout(cleanupMsMax);
    await Promise.allSettled([writeCheckpoint(signal), tiered.location && releaseHold({ ...job, signal }, id)]);
    throw error;
  }
}

async function publish({ job, id, lease }: BackupRun, manifest: Manifest): Promise<void> {
  await lease.check(job.signal);
  // Pruning may revoke the lease during this write, and delete chunks. So the lease is checked again, and the manifest is
  // withdrawn if it is gone.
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
  const index = await readIndex(job, newest.key).catch((error) => {
    // A node that has lost its key file must not continue an encrypted series without encryption.
    if (!isLostObject(error) && !(error instanceof KeyError && job.keyring !== undefined)) throw error;
    job.notify(`making a full backup, because ${error.message}`);
  });
  if (index === undefined) return noChunks;
  // A backup needs only its own key, so an old key can be retired once the backups that it has encrypted are pruned.
  if (index.keyId !== job.keyring?.keyId) {
    job.notify(`making a full backup, because ${newest.id} is not encrypted with the current key`);
    return noChunks;
  }
  if (newest.key === keys.checkpoint(newest.id)) job.notify(`resuming the unfinished backup ${newest.id}`);
  const present = new DataKeySet();
  for await (const { key } of scanFolder(job, 'data')) present.add(key);
  let problem: string | undefined;
  const isMissing = ({ key }: BackupChunk) => {
    if (!present.has(key)) problem ??= `${job.store.urlOf(key)} is missing`;
    return !present.has(key);
  };
  const usablePartOf = async (partition: PartitionIndex): Promise<PartitionIndex> => {
    for (const [at, page] of (partition.pages ?? []).entries()) {
      const chunks = await readPage<BackupChunk>(job, page).catch((error) => {
        if (!isLostObject(error)) throw error;
        problem ??= error.message;
      });
      if (chunks === undefined || chunks.some(isMissing))
        return storedPartOf({ ...partition, pages: partition.pages?.slice(0, at), chunks: chunks ?? [] }, isMissing);
    }
    return storedPartOf(partition, isMissing);
  };
  const topics = index.topics.map(({ topicId, partitions }) => ({ topicId, partitions: [...partitions] }));
  const all = topics.flatMap(({ partitions }) => partitions.map((partition, at) => ({ partitions, partition, at })));
  await forEachConcurrently(all, partitionChecksMax, async ({ partitions, partition, at }) => {
    partitions[at] = await usablePartOf(partition);
  });
  if (problem !== undefined) job.notify(`${problem}; its records are uploaded again`);
  return { topics };
}
