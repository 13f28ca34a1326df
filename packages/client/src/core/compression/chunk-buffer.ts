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
    if (this.#chunks.length === 1 && only !== undefined) return only;
    const joined = new Uint8Array(this.#size);
    let at = 0;
    for (const chunk of this.#chunks) {
      joined.set(chunk, at);
      at += chunk.length;
    }
    return joined;
  }
}
