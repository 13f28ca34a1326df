// The places where read batches stay until they are sent: ring memory, a buffer, or a file.

import type { FileLocation, HeldChunk } from '../../model/ports.js';
import { freeBuffer } from './free-buffer.js';
import type { HotMemory, Slice } from './hot-memory.js';

/** A batch in ring memory. The ring may overwrite it whenever no lease is held. */
export class SliceChunk implements HeldChunk {
  readonly isOwn = false;
  readonly hotMemory: HotMemory;
  readonly slice: Slice;

  constructor(hotMemory: HotMemory, slice: Slice) {
    this.hotMemory = hotMemory;
    this.slice = slice;
  }

  get size(): number {
    return this.slice.size;
  }

  bytes(): Uint8Array | undefined {
    return this.hotMemory.find(this.slice);
  }
}

/** Batches in a dedicated buffer or in a pooled buffer of the shard. Releasing frees the former and returns the latter. */
export class BytesChunk implements HeldChunk {
  readonly isOwn = true;
  readonly size: number;
  readonly #bytes: Uint8Array;
  #onRelease: (() => void) | undefined;

  constructor(bytes: Uint8Array, onRelease?: () => void) {
    this.#bytes = bytes;
    this.size = bytes.length;
    this.#onRelease = onRelease;
  }

  bytes(): Uint8Array {
    return this.#bytes;
  }

  release(): void {
    const onRelease = this.#onRelease;
    this.#onRelease = undefined;
    onRelease?.();
    freeBuffer(this.#bytes);
  }
}

/** A zero-copy file region, under a lease from its shard. */
export class FileRegionChunk implements HeldChunk {
  readonly isOwn = false;
  readonly size: number;
  readonly #onRelease: () => void;
  #location: FileLocation | undefined;

  constructor(location: FileLocation, size: number, onRelease: () => void) {
    this.#location = location;
    this.size = size;
    this.#onRelease = onRelease;
  }

  /** Undefined once the lease has ended, for example because the shard recalled it. */
  get location(): FileLocation | undefined {
    return this.#location;
  }

  bytes(): undefined {
    return undefined;
  }

  release(): void {
    if (this.#location === undefined) return;
    this.#location = undefined;
    this.#onRelease();
  }
}

/**
 * Calls `use` while leases keep the chunks that are still in ring memory from being overwritten (durability.md rule 17).
 * Must not be called while replies are being delivered.
 */
export function withLeases(chunks: readonly HeldChunk[], use: () => void): void {
  const byMemory = new Map<HotMemory, Slice[]>();
  for (const chunk of chunks) {
    if (!(chunk instanceof SliceChunk)) continue;
    const slices = byMemory.get(chunk.hotMemory);
    if (slices === undefined) byMemory.set(chunk.hotMemory, [chunk.slice]);
    else slices.push(chunk.slice);
  }
  for (const [hotMemory, slices] of byMemory) hotMemory.lease(slices);
  use();
  for (const hotMemory of byMemory.keys()) hotMemory.release();
}
