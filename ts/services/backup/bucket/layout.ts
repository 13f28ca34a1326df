// Names and lists the objects of backups in a bucket. A *run* is one attempt to make a backup. It uploads *chunks* of about 8 MiB
// of record batches, and *pages*, which are lists of chunks. Its work is split into numbered *shares*, each of which one node
// uploads. *Pruning* deletes old backups and the objects that nothing refers to.
//
// The objects below a backup prefix. ID names one run, and the backup that it produces.
//
//   manifests/ID.json.gz     a finished backup. It is written last, and never changes
//   checkpoints/ID.json.gz   what an unfinished run has uploaded, for the next run to reuse
//   data/ID/SHARE-N          chunks and pages that this run uploaded. Later backups refer to them too
//   tiers/ID                 names the tiered storage in which the run holds segments
//   leases/ID                exists while the run may still write its manifest
//   heartbeats/ID            rewritten every few seconds while the run is alive

import { randomBytes } from 'node:crypto';
import type { ListedObject } from '@millrace/common/s3/client';
import type { Job } from '../job.js';

export const keys = {
  manifest: (id: string) => `manifests/${id}.json.gz`,
  checkpoint: (id: string) => `checkpoints/${id}.json.gz`,
  data: (id: string, share: number, number: number) => `data/${id}/${share}-${number}`,
  tier: (id: string) => `tiers/${id}`,
  lease: (id: string) => `leases/${id}`,
  heartbeat: (id: string) => `heartbeats/${id}`,
};

/**
 * `holds` is not below the backup prefix, but in the bucket of tiered storage. Its objects keep the segments that backups refer
 * to.
 */
type Folder = 'manifests' | 'checkpoints' | 'data' | 'tiers' | 'leases' | 'heartbeats' | 'holds';

export interface RunObject extends ListedObject {
  readonly id: string;
}

const keyPattern = /^[a-z]+\/(\d{8}T\d{6}Z-[0-9a-f]{8})(?:\.json\.gz|\/\d{1,9}-(?:0|[1-9]\d{0,14}))?$/;

/** Yields the objects of a folder. It ignores objects that no run wrote, so pruning never deletes those. */
export async function* scanFolder({ store, signal }: Job, folder: Folder): AsyncGenerator<RunObject> {
  for await (const object of store.list(`${folder}/`, { signal })) {
    const id = keyPattern.exec(object.key)?.[1];
    if (id !== undefined) yield { ...object, id };
  }
}

/** Lists folders that have one object for each run, oldest run first. */
export async function listFolders(job: Job, ...folders: readonly Exclude<Folder, 'data'>[]): Promise<RunObject[]> {
  const objects: RunObject[] = [];
  for (const folder of folders) for await (const object of scanFolder(job, folder)) objects.push(object);
  return objects.sort((a, b) => Number(a.id > b.id) - Number(a.id < b.id));
}

const keysPerBlock = 1024;

/** A set of keys in `data/`. Their numbers are consecutive, so a bitmap holds the keys of a petabyte in about 50 MB. */
export class DataKeySet {
  /** By the key's text up to its number, and then by the number divided by `keysPerBlock`. */
  readonly #blocks = new Map<string, Map<number, Uint8Array>>();

  add(key: string): void {
    const [stem, number] = splitKey(key);
    let blocks = this.#blocks.get(stem);
    if (blocks === undefined) {
      blocks = new Map();
      // The copy keeps V8 from retaining the whole listing that the key was cut from.
      this.#blocks.set(Buffer.from(stem).toString(), blocks);
    }
    const index = Math.floor(number / keysPerBlock);
    const bit = number % keysPerBlock;
    const block = blocks.getOrInsertComputed(index, () => new Uint8Array(keysPerBlock / 8));
    block[bit >> 3] = (block[bit >> 3] ?? 0) | (1 << (bit & 7));
  }

  has(key: string): boolean {
    const [stem, number] = splitKey(key);
    return hasBit(this.#blocks.get(stem)?.get(Math.floor(number / keysPerBlock)), number % keysPerBlock);
  }

  *[Symbol.iterator](): Generator<string> {
    for (const [stem, blocks] of this.#blocks)
      for (const [index, block] of blocks)
        for (let bit = 0; bit < keysPerBlock; bit++) if (hasBit(block, bit)) yield `${stem}${index * keysPerBlock + bit}`;
  }
}

const hasBit = (block: Uint8Array | undefined, bit: number) => ((block?.[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0;

function splitKey(key: string): readonly [stem: string, number: number] {
  const at = key.lastIndexOf('-') + 1;
  return [key.slice(0, at), Number(key.slice(at))];
}

/** Returns an ID such as 20261229T031500Z-9f3a61c2. It sorts after `newestId` even if this machine's clock is behind. */
export function newRunId(nowMs: number, newestId: string | undefined): string {
  const newestMs = newestId === undefined ? 0 : Date.parse(newestId.replace(/^(....)(..)(..T..)(..)(..Z).*/, '$1-$2-$3:$4:$5'));
  const time = new Date(Math.max(nowMs, newestMs + 1000)).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${time}-${randomBytes(4).toString('hex')}`;
}
