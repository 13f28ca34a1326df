import { InputError } from '../input.js';

export interface BatchBounds {
  /** Lines per batch. */
  readonly count: number;
  /** Maximum batch size in bytes. A batch is closed early to stay within it. */
  readonly size: number;
}

/** Maximum encoding overhead of a record without key or headers. */
const recordOverhead = 20;
const batchOverhead = 64;
const newline = 10;

/**
 * Splits input chunks into lines and groups the lines into batches. Lines are views into the chunks. Only one partial batch
 * and one partial line are kept between chunks.
 */
export class LineBatches {
  readonly #bounds: BatchBounds;
  #lines: Uint8Array[] = [];
  #size = batchOverhead;
  /** Fragments of a line whose newline has not arrived yet. */
  #parts: Uint8Array[] = [];
  #partsSize = 0;
  #bytesRead = 0;

  constructor(bounds: BatchBounds) {
    this.#bounds = bounds;
  }

  /** Bytes of input read so far. */
  get bytesRead(): number {
    return this.#bytesRead;
  }

  /** Adds a chunk and yields the batches that it completes. */
  *push(chunk: Uint8Array): Generator<readonly Uint8Array[], void> {
    this.#bytesRead += chunk.length;
    let at = 0;
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, at)) {
      const full = this.#add(this.#completeLine(chunk.subarray(at, end)));
      if (full !== undefined) yield full;
      if (this.#lines.length === this.#bounds.count) yield this.#take();
      at = end + 1;
    }
    if (at < chunk.length) this.#bufferFragment(chunk.subarray(at));
  }

  /** Yields the remaining batches at the end of the input, including a last line without a newline. */
  *end(): Generator<readonly Uint8Array[], void> {
    if (this.#partsSize > 0) {
      const full = this.#add(this.#completeLine(new Uint8Array(0)));
      if (full !== undefined) yield full;
    }
    yield* this.flush();
  }

  /** Yields the buffered complete lines. A partial line is left out, as needed when the input was interrupted. */
  *flush(): Generator<readonly Uint8Array[], void> {
    if (this.#lines.length > 0) yield this.#take();
  }

  #bufferFragment(part: Uint8Array): void {
    this.#partsSize += part.length;
    this.#checkLineLength(this.#partsSize);
    this.#parts.push(part);
  }

  #completeLine(rest: Uint8Array): Uint8Array {
    if (this.#partsSize === 0) return rest;
    const line = Buffer.concat([...this.#parts, rest]);
    this.#parts = [];
    this.#partsSize = 0;
    return line;
  }

  /** Adds a line. If it does not fit the current batch, returns that batch and starts a new one. */
  #add(line: Uint8Array): readonly Uint8Array[] | undefined {
    this.#checkLineLength(line.length);
    const size = line.length + recordOverhead;
    const full = this.#size + size > this.#bounds.size ? this.#take() : undefined;
    this.#lines.push(line);
    this.#size += size;
    return full;
  }

  #checkLineLength(size: number): void {
    const sizeMax = this.#bounds.size - batchOverhead - recordOverhead;
    if (size <= sizeMax) return;
    throw new InputError(`a line exceeds the batch limit of ${sizeMax} bytes; the limit depends on --journal`);
  }

  #take(): readonly Uint8Array[] {
    const lines = this.#lines;
    this.#lines = [];
    this.#size = batchOverhead;
    return lines;
  }
}
