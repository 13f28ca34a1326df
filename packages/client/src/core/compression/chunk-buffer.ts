import { concatBytes } from '@millrace/common/bytes';

/** Accumulates chunks of output whose final size is not known in advance, up to a limit. */
export class ChunkBuffer {
  readonly #chunks: Uint8Array[] = [];
  readonly #sizeMax: number;
  #size = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  add(chunk: Uint8Array): void {
    this.#size += chunk.length;
    if (this.#size > this.#sizeMax) throw new Error(`output exceeds the limit of ${this.#sizeMax} bytes`);
    this.#chunks.push(chunk);
  }

  get(): Uint8Array {
    const [only] = this.#chunks;
    return this.#chunks.length === 1 && only !== undefined ? only : concatBytes(this.#chunks);
  }
}
