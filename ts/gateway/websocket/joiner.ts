import type { CopyInto } from '../../model/ports.js';
import type { Frame } from '../frame.js';

/**
 * Joins a frame's parts into one buffer for uWebSockets.js, which needs contiguous data. The buffer can be reused because
 * the library copies it before returning.
 */
export class Joiner {
  #memory: Uint8Array;
  readonly #copy: CopyInto;
  copiedSize = 0;

  constructor(size: number, copy: CopyInto) {
    this.#copy = copy;
    this.#memory = new Uint8Array(size);
  }

  /** The result is valid until the next call. */
  join({ parts, size }: Frame): Uint8Array {
    const [first] = parts;
    if (first !== undefined && parts.length === 1) return first;
    // An oversized frame gets a temporary buffer, so that the reusable one does not grow permanently.
    const target = size > this.#memory.length ? new Uint8Array(size) : this.#memory;
    let at = 0;
    for (const part of parts) {
      this.#copy(target, at, part);
      at += part.length;
    }
    this.copiedSize += size;
    return target.subarray(0, size);
  }
}
