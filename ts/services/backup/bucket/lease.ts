// A *run* is one attempt to make a backup. It uploads chunks of records to a bucket, and finally a *manifest* that lists them.
// *Pruning* (prune.ts) deletes the objects that no manifest lists, which would include those of a run in progress.
//
// A lease keeps pruning away from the objects that a running backup uploads or reuses. Several runs may hold one each.
//
// The lease object is written once, and pruning revokes it by deleting it. A run checks its lease after it has written its
// manifest, and withdraws the manifest if the lease is gone. Revoking the lease of a run that is merely slow therefore fails
// that run, but does not leave a backup with missing chunks. Nothing here needs a conditional PUT or synchronized clocks.
//
// A run shows that it is alive by rewriting a heartbeat object every 2 s. Its *silence* is the age of that object, or of the
// lease if that is newer. After 20 s of silence, the run counts as dead.

import { setTimeout as sleep } from 'node:timers/promises';
import { isMissingObject } from '@millrace/common/s3/errors';
import { BackupError } from '../errors.js';
import { type Job, repeatEvery } from '../job.js';
import { keys, listFolders } from './layout.js';

const heartbeatIntervalMs = 2000;
const silenceMsMax = 20_000;
/** Ages come from two timestamps that are rounded to a second. */
const agePrecisionMs = 2000;
const releaseMsMax = 10_000;

export class Lease {
  readonly #job: Job;
  readonly #id: string;
  readonly #stopHeartbeats: () => Promise<void>;

  private constructor(job: Job, id: string) {
    this.#job = job;
    this.#id = id;
    this.#stopHeartbeats = repeatEvery(heartbeatIntervalMs, () => job.store.put(keys.heartbeat(id), [], job));
  }

  static async acquire(job: Job, id: string): Promise<Lease> {
    await job.store.put(keys.lease(id), [], job);
    return new Lease(job, id);
  }

  /** Throws a BackupError if the lease has been revoked. */
  async check(signal: AbortSignal): Promise<void> {
    await this.#job.store.get(keys.lease(this.#id), { signal }).catch((error) => {
      if (!isMissingObject(error)) throw error;
      throw new BackupError(`this run stalled for over ${silenceMsMax / 1000} s and was cancelled by pruning; run it again`);
    });
  }

  /** Never fails, because a lease that stays behind expires. */
  async release(): Promise<void> {
    await this.#stopHeartbeats();
    await revoke({ ...this.#job, signal: AbortSignal.timeout(releaseMsMax) }, this.#id).catch(() => undefined);
  }
}

/** Revokes the leases of dead runs, which can take 20 seconds to tell. Returns the ID of a live run, if there is one. */
export async function revokeDeadLeases(job: Job): Promise<string | undefined> {
  const startMs = performance.now();
  for (let round = 0; ; round++) {
    const waitedMs = performance.now() - startMs;
    const silences = await readSilences(job);
    if (silences.size === 0) return undefined;
    if (round === 2) job.notify(`checking for up to ${silenceMsMax / 1000} s whether an unfinished backup is still running`);
    for (const [id, silenceMs] of silences) {
      if (silenceMs > silenceMsMax) await revoke(job, id);
      // The run has written a heartbeat since this call began, so it is alive.
      else if (silenceMs + agePrecisionMs < waitedMs) return id;
    }
    await sleep(heartbeatIntervalMs / 4);
  }
}

/** The time since each run's last sign of life. */
async function readSilences(job: Job): Promise<ReadonlyMap<string, number>> {
  const silences = new Map<string, number>();
  for (const { id, ageMs } of await listFolders(job, 'leases', 'heartbeats')) {
    silences.set(id, Math.min(ageMs, silences.get(id) ?? ageMs));
  }
  return silences;
}

async function revoke({ store, signal }: Job, id: string): Promise<void> {
  await store.delete(keys.lease(id), { signal });
  await store.delete(keys.heartbeat(id), { signal });
}
