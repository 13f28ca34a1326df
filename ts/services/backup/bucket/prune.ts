// Deletes old backups, and then the data objects that nothing refers to.
//
// A data object is deleted only if, in this order:
// 1. it was listed,
// 2. no manifest or checkpoint referred to it,
// 3. no run held a lease, and
// 4. no manifest or checkpoint had appeared since (2).
// A run that ended before (3) shows up in (2) or (4). One that starts after (3) uploads under new keys, and reuses only what
// the newest manifest or checkpoint refers to.

import { isMissingObject } from '@millrace/common/s3/errors';
import { forEachConcurrently, type Job, totalSize } from '../job.js';
import { keys, listFolders, type RunObject } from './layout.js';
import { revokeDeadLeases } from './lease.js';
import { chunksOf, readIndex, readManifest } from './manifest.js';

export interface PruneOptions {
  /** How many of the newest backups stay, at least 1. By default, all. */
  readonly keep?: number | undefined;
  /** Counts and deletes only this cluster's backups, so that an empty replacement cannot push out those of a lost cluster. */
  readonly clusterId?: string;
}

export interface PruneResult {
  readonly deletedBackups: readonly string[];
  readonly deletedObjects: number;
  readonly deletedSize: number;
}

const deletionsMax = 16;

export async function pruneBackups(job: Job, options: PruneOptions): Promise<PruneResult> {
  const manifests = await listFolders(job, 'manifests');
  const expired = await findExpired(job, manifests, options);
  const newestId = manifests.at(-1)?.id ?? '';
  const superseded = (await listFolders(job, 'checkpoints')).filter(({ id }) => id <= newestId);
  await deleteAll(job, [...expired, ...superseded]);
  const found = await findUnused(job);
  if (found === undefined) job.notify('another backup is running, so unused objects stay until the next backup or prune');
  const unused = found ?? [];
  await deleteAll(job, unused);
  return { deletedBackups: expired.map(({ id }) => id), deletedObjects: unused.length, deletedSize: totalSize(unused) };
}

/** Reads each manifest that it counts, so a damaged one never takes the place of a good one. */
async function findExpired(job: Job, manifests: readonly RunObject[], { keep, clusterId }: PruneOptions): Promise<RunObject[]> {
  if (keep === undefined || manifests.length <= keep) return [];
  const candidates: RunObject[] = [];
  for (const object of manifests) {
    const manifest = await readManifest(job, object.key);
    if (clusterId === undefined || manifest.clusterId === clusterId) candidates.push(object);
  }
  return candidates.slice(0, -keep);
}

/** Returns undefined if a concurrent run makes it impossible to tell. */
async function findUnused(job: Job): Promise<RunObject[] | undefined> {
  let unused = await listFolders(job, 'data');
  const indexes = await listFolders(job, 'checkpoints', 'manifests');
  try {
    for (const index of indexes.toReversed()) if (unused.length > 0) unused = await notUsedBy(job, index, unused);
  } catch (error) {
    if (isMissingObject(error)) return undefined;
    throw error;
  }
  if ((await revokeDeadLeases(job)) !== undefined) return undefined;
  const known = new Set(indexes.map(({ key }) => key));
  return (await listFolders(job, 'checkpoints', 'manifests')).every(({ key }) => known.has(key)) ? unused : undefined;
}

async function notUsedBy(job: Job, index: RunObject, objects: readonly RunObject[]): Promise<RunObject[]> {
  const used = new Set(chunksOf(await readIndex(job, index.key)).map(({ key }) => key));
  // A run rewrites its checkpoint, so a later version may refer to any of that run's objects.
  const isCheckpoint = index.key === keys.checkpoint(index.id);
  return objects.filter(({ key, id }) => !used.has(key) && !(isCheckpoint && id === index.id));
}

function deleteAll({ store, signal, progress }: Job, objects: readonly RunObject[]): Promise<void> {
  progress.totalCount += objects.length;
  return forEachConcurrently(objects, deletionsMax, async ({ key }) => {
    await store.delete(key, { signal });
    progress.doneCount++;
  });
}
