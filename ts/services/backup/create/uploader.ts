import { setTimeout as sleep } from 'node:timers/promises';
import { concatBytes } from '@millrace/common/bytes';
import { keys } from '../bucket/layout.js';
import { type Chunk, chunkSizeTarget, type StoredChunk } from '../chunk.js';
import type { Job } from '../job.js';

/** Smaller chunks share an object, so that a thousand quiet partitions do not cost a thousand requests. */
export const packedSizeMax = 2 ** 20;
const uploadsMax = 4;

interface NewObject {
  readonly key: string;
  readonly parts: Uint8Array[];
  size: number;
}

/** Uploads one run's chunks in the background. After an upload has failed, every call throws its error. */
export class Uploader {
  readonly #job: Job;
  readonly #runId: string;
  readonly #bytesPerMs: number;
  readonly #uploads = new Set<Promise<void>>();
  /** Keys that have been handed out, but whose objects are not stored yet. */
  readonly #pendingKeys = new Set<string>();
  #pack: NewObject | undefined;
  #objectsCount = 0;
  #uploadedSize = 0;
  /** The time before which the rate limit allows no further upload. */
  #nextStartMs = 0;
  #failure: Error | undefined;

  constructor(job: Job, runId: string, maxBytesPerSecond = Number.POSITIVE_INFINITY) {
    this.#job = job;
    this.#runId = runId;
    this.#bytesPerMs = maxBytesPerSecond / 1000;
  }

  get uploadedSize(): number {
    return this.#uploadedSize;
  }

  isPending({ key }: StoredChunk): boolean {
    return this.#pendingKeys.has(key);
  }

  /** Returns where the chunk will be. Waits while too many uploads are in flight. */
  async add({ descriptor, parts }: Chunk): Promise<StoredChunk> {
    while (this.#uploads.size >= uploadsMax) await Promise.race(this.#uploads);
    if (this.#failure !== undefined) throw this.#failure;
    if (descriptor.size >= packedSizeMax) {
      const key = this.#newKey();
      this.#start({ key, parts: [...parts], size: descriptor.size });
      return { ...descriptor, key };
    }
    this.#pack ??= { key: this.#newKey(), parts: [], size: 0 };
    const { key, size: position } = this.#pack;
    // A copy, because a small part can keep a large response alive.
    this.#pack.parts.push(concatBytes(parts));
    this.#pack.size += descriptor.size;
    if (this.#pack.size >= chunkSizeTarget) this.closePack();
    return { ...descriptor, key, position };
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

  #newKey(): string {
    const key = keys.data(this.#runId, this.#objectsCount++);
    this.#pendingKeys.add(key);
    return key;
  }

  #start(object: NewObject): void {
    const upload = this.#upload(object)
      .catch((error) => {
        this.#failure ??= error;
      })
      .finally(() => this.#uploads.delete(upload));
    this.#uploads.add(upload);
  }

  async #upload({ key, parts, size }: NewObject): Promise<void> {
    const { store, signal, progress } = this.#job;
    const nowMs = performance.now();
    const startMs = Math.max(nowMs, this.#nextStartMs);
    this.#nextStartMs = startMs + size / this.#bytesPerMs;
    if (startMs > nowMs) await sleep(startMs - nowMs, undefined, { signal });
    await store.put(key, parts, { signal });
    this.#pendingKeys.delete(key);
    this.#uploadedSize += size;
    progress.size += size;
  }
}
