import type { FileLocation, LeasedRegion } from '../../../model/ports.js';

/** A zero-copy file region, under a lease from its shard. */
export class FileRegionChunk implements LeasedRegion {
  readonly size: number;
  readonly #onRelease: () => void;
  #location: FileLocation | undefined;

  constructor(location: FileLocation, size: number, onRelease: () => void) {
    this.#location = location;
    this.size = size;
    this.#onRelease = onRelease;
  }

  get location(): FileLocation | undefined {
    return this.#location;
  }

  release(): void {
    if (this.#location === undefined) return;
    this.#location = undefined;
    this.#onRelease();
  }
}
