// Places and releases a backup's *hold*. A backup does not copy the segments that tiered storage already has in its own bucket,
// the *tier bucket*, but refers to them. The hold is an object `holds/ID` in that bucket, which keeps retention from deleting
// those segments (../../tiering/holds.ts). ID names one *run*: an attempt to make a backup.
//
// The backups' bucket has a pointer to the hold: the object `tiers/ID`, with the tier bucket's address. It is written before the
// hold and deleted after it, so *pruning*, which deletes old backups, can find every hold. If backups are encrypted, the pointer
// is too ("sealed"), so that write access to the backups' bucket is not enough to forge it.

import { isMissingObject, S3Error } from '@millrace/common/s3/errors';
import type { S3Address } from '@millrace/common/s3/settings';
import { encodeHold, type Hold, holdKeyOf, readHold } from '../../tiering/holds.js';
import type { Job } from '../job.js';
import { Keyring, keyIdOf } from './encryption.js';
import { keys, listFolders } from './layout.js';

export async function placeHold(job: Job, id: string, tier: S3Address, ranges: Hold['ranges']): Promise<void> {
  const { store, signal, keyring } = job;
  const bytes = Buffer.from(JSON.stringify(tier));
  for (const key of [...(await findForgottenHolds(job, tier)), id].map(keys.tier))
    await store.put(key, keyring?.seal(key, [bytes]) ?? bytes, { signal });
  await job.openTier(tier).put(holdKeyOf(id), encodeHold({ backupUrl: locationOf(job, tier), ranges }), { signal });
}

/**
 * Say a run is cancelled while a slow bucket is storing its hold. The run finds no hold to release and deletes `tiers/ID`, and
 * then the hold appears. This returns the IDs of such holds, so that they get a new `tiers/ID` and pruning releases them.
 */
async function findForgottenHolds(job: Job, tier: S3Address): Promise<string[]> {
  const known = new Set((await listFolders(job, 'tiers')).map(({ id }) => id));
  const forgotten: string[] = [];
  for (const { id } of await listFolders({ ...job, store: job.openTier(tier) }, 'holds'))
    if (!known.has(id) && (await readIntactHold(job, id, tier))?.backupUrl === locationOf(job, tier)) forgotten.push(id);
  return forgotten;
}

export async function releaseHold(job: Job, id: string): Promise<void> {
  const { store, signal, keyring } = job;
  const key = keys.tier(id);
  try {
    const stored = await store.get(key, { signal });
    const keyId = keyIdOf(stored);
    if (keyring === undefined && keyId !== undefined) Keyring.require(keyring, keyId, store.urlOf(key));
    const bytes = keyring === undefined ? stored : keyring.open(key, stored);
    if (bytes === undefined) {
      const advice = `delete ${holdKeyOf(id)} in the tier bucket if no backup needs it, and then delete that object`;
      return job.notify(`no hold is released for ${store.urlOf(key)}, which none of the backup keys has sealed; ${advice}`);
    }
    await deleteOwnHold(job, id, JSON.parse(bytes.toString()));
  } catch (error) {
    if (!isMissingObject(error)) throw error;
  }
  await store.delete(key, { signal });
}

/**
 * Deletes the hold, unless it belongs to backups at another location. If an operator copies the backups to another prefix, the
 * copies have the same IDs. Pruning them must not release the holds that the originals need.
 */
async function deleteOwnHold(job: Job, id: string, tier: S3Address): Promise<void> {
  const { signal } = job;
  const bucket = job.openTier(tier);
  const key = holdKeyOf(id);
  // A damaged hold stops all deletions in tiered storage, and pruning is the way to remove it.
  const hold = await readIntactHold(job, id, tier);
  if (hold === undefined || hold.backupUrl === locationOf(job, tier)) await bucket.delete(key, { signal });
  else job.notify(`${bucket.urlOf(key)} is kept for the backup in ${hold.backupUrl}; delete it if that backup no longer exists`);
}

function readIntactHold({ openTier, signal }: Job, id: string, tier: S3Address): Promise<Hold | undefined> {
  return readHold(openTier(tier), holdKeyOf(id), { signal }).catch((error: unknown) => {
    if (error instanceof S3Error && error.kind === 'damaged') return undefined;
    throw error;
  });
}

/**
 * Names the backups' location in a hold. The server is left out if the tier bucket is on it too, so that it can change its
 * address.
 */
function locationOf({ store, endpoint }: Job, tier: S3Address): string {
  return tier.endpoint === undefined ? store.urlOf('') : `${store.urlOf('')} on ${endpoint}`;
}
