// Stores the chunks of a backup in its bucket, encrypted and rate-limited. A chunk is a run of one partition's batches
// (../chunk.ts). One of 1 MiB or more gets an object of its own. Smaller ones are collected in a pack: one object that holds them
// back to back, and is uploaded once it has 8 MiB or `closePack` is called.
//
// Each share has its own uploader. A share is the list of partitions that one node copies in one pass of the backup (share.ts).

import { concatBytes } from '@millrace/common/bytes';
import type { RateLimiter } from '../../rate-limiter.js';
import { KeyError, Keyring, sealSize } from '../bucket/encryption.js';
import { keys } from '../bucket/layout.js';
import { encodePage, type Page, placeOf, type StoredPart } from '../bucket/pages.js';
import { type Chunk, chunkSizeTarget, type StoredChunk } from '../chunk.js';
import type { Job } from '../job.js';

/** Names the objects of one uploader, and their key. */
export interface Destination {
  readonly runId: string;
  /** Unique within the run. */
  readonly number: number;
  /** The key that encrypts the run, if it is encrypted. */
  readonly keyId: string | undefined;
}

/** Smaller chunks share an object, so that a thousand quiet partitions do not cost a thousand requests. */
export const packedSizeMax = 2 ** 20;
const uploadsMax = 4;

interface NewObject {
  readonly key: string;
  readonly parts: Uint8Array[];
  /** The size of the object, and that of the records in it. */
  size: number;
  recordsSize: number;
}

/** Uploads one share's chunks in the background. After an upload has failed, every call throws its error. */
export class Uploader {
  readonly #job: Job;
  readonly #destination: Destination;
  readonly #keyring: Keyring | undefined;
  readonly #limits: readonly RateLimiter[];
  readonly #uploads = new Set<Promise<void>>();
  /** Keys that have been handed out, but whose objects are not stored yet. */
  readonly #pendingKeys = new Set<string>();
  #pack: NewObject | undefined;
  #objectsCount = 0;
  #failure: Error | undefined;

  /** Throws a KeyError if the job lacks the destination's key. */
  constructor(job: Job, destination: Destination, limits: readonly RateLimiter[]) {
    const { keyId } = destination;
    if (keyId === undefined && job.keyring !== undefined)
      throw new KeyError(
        'this node has a backup key, but the node that runs the backup has none; give all nodes the same key file',
      );
    this.#job = job;
    this.#destination = destination;
    this.#keyring = keyId === undefined ? undefined : Keyring.require(job.keyring, keyId, 'this backup');
    this.#limits = limits;
  }

  isPending({ key }: StoredChunk): boolean {
    return this.#pendingKeys.has(key);
  }

  /** Returns where the chunk will be. Waits while too many uploads are in flight. */
  async add(chunk: Chunk): Promise<StoredPart> {
    while (this.#uploads.size >= uploadsMax) await Promise.race(this.#uploads);
    if (this.#failure !== undefined) throw this.#failure;
    if (chunk.descriptor.size >= packedSizeMax) {
      const object = this.#newObject();
      const stored = this.#append(object, chunk);
      this.#start(object);
      return stored;
    }
    this.#pack ??= this.#newObject();
    // A copy, because a small part can keep a large response alive.
    const stored = this.#append(this.#pack, { ...chunk, parts: [concatBytes(chunk.parts)] });
    if (this.#pack.size >= chunkSizeTarget) this.closePack();
    return stored;
  }

  /** Stores a page in an object of its own. The chunks that it lists must be stored already. */
  async putPage(entries: Parameters<typeof encodePage>[0]): Promise<Page> {
    const { chunk, summary } = await encodePage(entries);
    const object = this.#newObject();
    const stored = this.#append(object, chunk);
    await this.#upload({ ...object, recordsSize: 0 });
    return { ...stored, ...summary };
  }

  /** Starts to upload the small chunks that are waiting for more. */
  closePack(): void {
    if (this.#pack !== undefined) this.#start(this.#pack);
    this.#pack = undefined;
  }

  /** Resolves once every chunk is stored. */
  async flush(): Promise<void> {
    this.closePack();
    await this.settle();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Resolves once the uploads in flight have succeeded or failed. */
  async settle(): Promise<void> {
    await Promise.all(this.#uploads);
  }

  #newObject(): NewObject {
    const { runId, number } = this.#destination;
    const key = keys.data(runId, number, this.#objectsCount++);
    this.#pendingKeys.add(key);
    return { key, parts: [], size: 0, recordsSize: 0 };
  }

  #append(object: NewObject, { descriptor, parts }: Chunk): StoredPart {
    const { key, size: position } = object;
    for (const part of this.#keyring?.seal(placeOf(key, position), parts) ?? parts) object.parts.push(part);
    object.size += descriptor.size + (this.#keyring === undefined ? 0 : sealSize);
    object.recordsSize += descriptor.size;
    return { ...descriptor, key, ...(position > 0 && { position }), ...(this.#keyring && { isEncrypted: true }) };
  }

  #start(object: NewObject): void {
    const upload = this.#upload(object)
      .catch((error) => {
        this.#failure ??= error;
      })
      .finally(() => this.#uploads.delete(upload));
    this.#uploads.add(upload);
  }

  async #upload({ key, parts, size, recordsSize }: NewObject): Promise<void> {
    const { store, signal, progress } = this.#job;
    for (const limit of this.#limits) await limit.take(size, signal);
    await store.put(key, parts, { signal });
    this.#pendingKeys.delete(key);
    progress.size += recordsSize;
  }
}
