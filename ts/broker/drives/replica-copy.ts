// Copies the files of a replica to another drive of the same node (docs/internals/drives.md#moves, durability.md rule 55).
// ts/cluster/publisher/drive-mover.ts orders the steps.
//
// After a crash, recovery must not take an unfinished copy for a replica. So the copy passes through three states:
//
//   1. It grows in DATA/moving, which every start empties.
//   2. It gets the marker file `arriving`, and is renamed into DATA/topics so that a shard can open it. Recovery deletes a
//      partition that has this file.
//   3. Once a checkpoint of the new drive lists the partition, the marker is removed. From then on, recovery keeps the copy.

import { randomUUID } from 'node:crypto';
import { type BigIntStats, rmSync } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { PartitionName } from '@millrace/protocol/ids';
import type { ReplicaCopy } from '../../cluster/publisher/drive-mover.js';

export interface ReplicaCopyPorts {
  readonly clock: Clock;
  readonly from: { readonly path: string; readonly directoryId: number };
  readonly to: { readonly path: string; headroomSize(): number };
  /** The offset below which the replica's shard has written every batch to its segment. */
  writtenOffset(): Promise<number>;
  /** The limit while the replica serves, in bytes per second. */
  rateMax(): number;
}

/** Must equal `ARRIVING_MARKER` in native/src/storage/log/segment.rs. */
const marker = 'arriving';
/** The key index changes even while its replica is paused, so the new drive builds its own. */
const keyIndexSuffix = '.keys';
const chunkSize = 4 << 20;
/** A file is synced after this many bytes, so that its dirty pages never hold up the drive's journals for long. */
const syncIntervalSize = 32 << 20;
/** Closed segments are copied again and again, until a pass finds less than this. */
const lastPassSizeMax = 64 << 20;

const stagingOf = (data: string) => join(data, 'moving');

export function removeUnfinishedCopies(data: string): void {
  try {
    rmSync(stagingOf(data), { recursive: true, force: true });
  } catch {
    // The files only take space, and the store reports a drive that has failed.
  }
}

export class ReplicaFileCopy implements ReplicaCopy {
  readonly source: number;
  readonly #ports: ReplicaCopyPorts;
  readonly #original: string;
  readonly #staged: string;
  readonly #installed: string;
  /** For each copied file, the *version* that its original had: the inode, size and modification time. */
  readonly #copied = new Map<string, string>();
  readonly #abort = new AbortController();
  #isInstalled = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor({ topicId, partition }: PartitionName, ports: ReplicaCopyPorts) {
    const name = `${topicId}-${partition}`;
    this.source = ports.from.directoryId;
    this.#ports = ports;
    this.#original = join(ports.from.path, 'topics', name);
    this.#staged = join(stagingOf(ports.to.path), `${name}.${randomUUID()}`);
    this.#installed = join(ports.to.path, 'topics', name);
  }

  copyClosedSegments(): Promise<void> {
    return this.#run(async () => {
      await mkdir(this.#staged, { recursive: true, mode: 0o700 });
      for (let size = lastPassSizeMax; size >= lastPassSizeMax;) {
        // A write in flight could change a file without changing its version, so only segments without one are copied.
        const written = await this.#ports.writtenOffset();
        const files = await this.#listOriginal();
        const lastBase = [...files.keys()]
          .map(baseOffsetOf)
          .reduce((last, base) => (base <= written ? Math.max(last, base) : last), 0);
        size = await this.#copyChanged(files, (name) => baseOffsetOf(name) < lastBase, this.#ports.rateMax);
      }
    });
  }

  copyRest(): Promise<void> {
    return this.#run(async () => {
      const files = await this.#listOriginal();
      await this.#copyChanged(
        files,
        () => true,
        () => Number.POSITIVE_INFINITY,
      );
      const staged = await readdir(this.#staged);
      for (const name of staged) if (!files.has(name)) await unlink(join(this.#staged, name));
      const lost = [...files].find(([name, stats]) => this.#copied.get(name) !== versionOf(stats));
      if (lost !== undefined) throw new Error(`${lost[0]} disappeared while it was copied`);
      await (await open(join(this.#staged, marker), 'w', 0o600)).close();
      await syncDirectory(this.#staged);
      for (const path of [this.#installed, `${this.#installed}.tombstone`])
        if ((await unlessAbsent(stat(path))) !== undefined) throw new Error(`${path} has not been deleted yet`);
      this.#abort.signal.throwIfAborted();
      await rename(this.#staged, this.#installed);
      this.#isInstalled = true;
      await syncDirectory(join(this.#ports.to.path, 'topics'));
    });
  }

  async keep(): Promise<void> {
    await unlink(join(this.#installed, marker));
    await syncDirectory(this.#installed);
  }

  async withdraw(): Promise<void> {
    if (this.#isInstalled) await rename(this.#installed, this.#staged);
    this.#isInstalled = false;
    this.cancel();
  }

  cancel(): void {
    this.#abort.abort();
    // What cannot be deleted now is deleted by the next start.
    void this.#running.then(() => rm(this.#staged, { recursive: true, force: true })).catch(() => undefined);
  }

  #run(work: () => Promise<void>): Promise<void> {
    const running = work();
    this.#running = running.catch(() => undefined);
    return running;
  }

  async #listOriginal(): Promise<ReadonlyMap<string, BigIntStats>> {
    const files = new Map<string, BigIntStats>();
    for (const name of await readdir(this.#original)) {
      const stats = await unlessAbsent(stat(join(this.#original, name), { bigint: true }));
      if (stats?.isFile() && !name.endsWith(keyIndexSuffix)) files.set(name, stats);
    }
    return files;
  }

  /** Returns the number of bytes that it has copied. */
  async #copyChanged(
    files: ReadonlyMap<string, BigIntStats>,
    isWanted: (name: string) => boolean,
    rateMax: () => number,
  ): Promise<number> {
    const changed = [...files].filter(([name, stats]) => this.#copied.get(name) !== versionOf(stats));
    const sizeOf = (some: typeof changed) => some.reduce((sum, [, { size }]) => sum + Number(size), 0);
    const { path, headroomSize } = this.#ports.to;
    if (sizeOf(changed) > headroomSize()) throw new Error(`${path} has no room for ${sizeOf(changed)} more bytes`);
    const wanted = changed.filter(([name]) => isWanted(name));
    for (const [name, stats] of wanted) if (await this.#copyFile(name, rateMax)) this.#copied.set(name, versionOf(stats));
    return sizeOf(wanted);
  }

  /** Waits as long as `size` bytes take. The rate is read every second, so that lifting a low limit has an effect at once. */
  async #throttle(size: number, rateMax: () => number): Promise<void> {
    for (let left = size, rate = rateMax(); left > 0 && rate < Number.POSITIVE_INFINITY; left -= rate, rate = rateMax()) {
      await sleep(this.#ports.clock, 1000 * Math.min(1, left / rate), this.#abort.signal);
      this.#abort.signal.throwIfAborted();
    }
  }

  /** Returns false if retention or compaction has deleted the original. */
  async #copyFile(name: string, rateMax: () => number): Promise<boolean> {
    const from = await unlessAbsent(open(join(this.#original, name), 'r'));
    if (from === undefined) return false;
    const to = await open(join(this.#staged, name), 'w', 0o600).catch((error) => from.close().then(() => Promise.reject(error)));
    try {
      let unsyncedSize = 0;
      for await (const chunk of from.createReadStream({ highWaterMark: chunkSize, autoClose: false }) as AsyncIterable<Buffer>) {
        this.#abort.signal.throwIfAborted();
        await Promise.all([to.appendFile(chunk), this.#throttle(chunk.length, rateMax)]);
        unsyncedSize += chunk.length;
        if (unsyncedSize < syncIntervalSize) continue;
        unsyncedSize = 0;
        await to.datasync();
      }
      await to.datasync();
      return true;
    } finally {
      await Promise.allSettled([from.close(), to.close()]);
    }
  }
}

/** The base offset in the name of a segment's log file. NaN for any other file. */
function baseOffsetOf(name: string): number {
  return Number(/^(\d{20})(?:-\d+)?\.log$/.exec(name)?.[1]);
}

function versionOf({ ino, size, mtimeNs }: BigIntStats): string {
  return `${ino} ${size} ${mtimeNs}`;
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  await directory.sync().finally(() => directory.close());
}

function unlessAbsent<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? undefined : Promise.reject(error)));
}
