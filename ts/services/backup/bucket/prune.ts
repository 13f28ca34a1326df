// *Pruning* deletes old backups from a bucket, and then the objects that nothing needs any more.
//
// A *run* is one attempt to make a backup. It holds a *lease* (lease.ts) while it uploads data objects, and lists them in a
// *checkpoint* as it goes and in a *manifest* at the end. Backups share data objects, because a run reuses those of the newest
// manifest or checkpoint. A run may also place a *hold* on segments in tiered storage (holds.ts), which pruning releases.
//
// Runs can start and end during pruning, and there is no lock. So a data object is deleted only after these steps, in this order:
//
// 1. All manifests and checkpoints were read, and none referred to it.
// 2. It appeared in a listing of the data objects.
// 3. No run held a lease.
// 4. No manifest or checkpoint had appeared or disappeared since (1).
//
// A run that ended before (3) shows up in (1) or (4). One that starts after (3) uploads under new keys, which (2) has not listed,
// and reuses only objects that (1) has found in use.

import { isMissingObject } from '@millrace/common/s3/errors';
import type { PruneResult } from '@millrace/protocol/admin/backup';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job } from '../job.js';
import { releaseHold } from './holds.js';
import { DataKeySet, keys, listFolders, type RunObject, scanFolder } from './layout.js';
import { revokeDeadLeases } from './lease.js';
import { type BackupChunk, type PartitionBackup, readIndex, readManifest } from './manifest.js';
import { readPage } from './pages.js';

export interface PruneOptions {
  /** How many of the newest backups stay, at least 1. By default, all. */
  readonly keep?: number | undefined;
  /** Counts and deletes only this cluster's backups, so that an empty replacement cannot push out those of a lost cluster. */
  readonly clusterId?: string;
}

interface Unused {
  readonly keys: Iterable<string>;
  readonly count: number;
  readonly size: number;
  /** The IDs of the runs that hold tiered segments but have no manifest. */
  readonly holdIds: readonly string[];
}

const pageReadsMax = 4;
const deletionsMax = 16;

export async function pruneBackups(job: Job, options: PruneOptions): Promise<PruneResult> {
  const manifests = await listFolders(job, 'manifests');
  const expired = await findExpired(job, manifests, options);
  const newestId = manifests.at(-1)?.id ?? '';
  const superseded = (await listFolders(job, 'checkpoints')).filter(({ id }) => id <= newestId);
  await deleteAll(
    job,
    [...expired, ...superseded].map(({ key }) => key),
    expired.length + superseded.length,
  );
  const found = await findUnused(job);
  if (found === undefined) job.notify('another backup is running, so unused objects stay until the next backup or prune');
  const unused = found ?? { keys: [], count: 0, size: 0, holdIds: [] };
  await deleteAll(job, unused.keys, unused.count);
  for (const id of unused.holdIds) {
    await releaseHold(job, id).catch((error: Error) => {
      throw new BackupError(`tiered storage still holds the segments of the deleted backup ${id}: ${error.message}`);
    });
  }
  return { deletedBackups: expired.map(({ id }) => id), deletedObjects: unused.count, deletedSize: unused.size };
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
async function findUnused(job: Job): Promise<Unused | undefined> {
  const indexes = await listFolders(job, 'checkpoints', 'manifests');
  const known = new Set(indexes.map(({ key }) => key));
  const used = new DataKeySet();
  try {
    for (const { key } of indexes) await addUsed(job, key, used);
  } catch (error) {
    if (isMissingObject(error) && !(await isUnchanged(job, known))) return undefined;
    throw error;
  }
  const unused = { keys: new DataKeySet(), count: 0, size: 0 };
  for await (const { key, id, size } of scanFolder(job, 'data')) {
    // A run rewrites its checkpoint, so a later version may refer to any of that run's objects.
    if (used.has(key) || known.has(keys.checkpoint(id))) continue;
    unused.keys.add(key);
    unused.count += 1;
    unused.size += size;
  }
  const holdIds = (await listFolders(job, 'tiers')).map(({ id }) => id).filter((id) => !known.has(keys.manifest(id)));
  if ((await revokeDeadLeases(job)) !== undefined) return undefined;
  return (await isUnchanged(job, known)) ? { ...unused, holdIds } : undefined;
}

async function isUnchanged(job: Job, known: ReadonlySet<string>): Promise<boolean> {
  const indexes = await listFolders(job, 'checkpoints', 'manifests');
  return indexes.length === known.size && indexes.every(({ key }) => known.has(key));
}

/** Reads a page only once, however many backups share it. */
async function addUsed(job: Job, indexKey: string, used: DataKeySet): Promise<void> {
  const { topics } = await readIndex(job, indexKey);
  const partitions: readonly Partial<PartitionBackup>[] = topics.flatMap((topic) => topic.partitions);
  for (const { chunks = [], segmentPages = [] } of partitions) for (const { key } of [...chunks, ...segmentPages]) used.add(key);
  const unread = partitions.flatMap(({ pages = [] }) => pages.filter(({ key }) => !used.has(key)));
  await forEachConcurrently(unread, pageReadsMax, async (page) => {
    for (const { key } of [page, ...(await readPage<BackupChunk>(job, page))]) used.add(key);
  });
}

function deleteAll({ store, signal, progress }: Job, objectKeys: Iterable<string>, count: number): Promise<void> {
  progress.totalCount += count;
  return forEachConcurrently(objectKeys, deletionsMax, async (key) => {
    await store.delete(key, { signal });
    progress.doneCount++;
  });
}
