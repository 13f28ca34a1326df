import { InputError } from '../input.js';

/** Receives one line, without its newline, as a range of a larger buffer. That buffer may be a chunk of the input. */
export type LineHandler = (bytes: Uint8Array, from: number, end: number, lineNumber: number) => void;

const newline = 10;
/** No node accepts a batch larger than this. */
const lineSizeMax = 64 << 20;
/** Within this many bytes, a loop finds the newline faster than a native call. */
const inlineScanSize = 48;

function checkSize(size: number, lineNumber: number): void {
  if (size > lineSizeMax) throw new InputError(`line ${lineNumber} has more than ${lineSizeMax} bytes`);
}

/** Splits input chunks into lines. Only one partial line is kept between chunks. */
export class LineSplitter {
  readonly #onLine: LineHandler;
  #count = 0;
  #size = 0;
  /** Fragments of a line whose newline has not arrived yet. */
  #parts: Uint8Array[] = [];
  #partsSize = 0;

  constructor(onLine: LineHandler) {
    this.#onLine = onLine;
  }

  /** Bytes of input received so far. */
  get size(): number {
    return this.#size;
  }

  push(chunk: Buffer): void {
    this.#size += chunk.length;
    let from = 0;
    if (this.#partsSize > 0) {
      const end = chunk.indexOf(newline);
      this.#bufferFragment(end < 0 ? chunk : chunk.subarray(0, end));
      if (end < 0) return;
      this.#emitBuffered();
      from = end + 1;
    }
    for (let end = lineEnd(chunk, from); end >= 0; end = lineEnd(chunk, from)) {
      this.#onLine(chunk, from, end, ++this.#count);
      from = end + 1;
    }
    if (from < chunk.length) this.#bufferFragment(chunk.subarray(from));
  }

  /** Ends the input, emitting a last line that has no newline. */
  end(): void {
    if (this.#partsSize > 0) this.#emitBuffered();
  }

  #bufferFragment(part: Uint8Array): void {
    this.#partsSize += part.length;
    checkSize(this.#partsSize, this.#count + 1);
    this.#parts.push(part);
  }

  #emitBuffered(): void {
    const line = this.#parts.length === 1 ? (this.#parts[0] as Uint8Array) : Buffer.concat(this.#parts);
    this.#parts = [];
    this.#partsSize = 0;
    this.#onLine(line, 0, line.length, ++this.#count);
  }
}

function lineEnd(chunk: Buffer, from: number): number {
  const scanEnd = Math.min(chunk.length, from + inlineScanSize);
  for (let at = from; at < scanEnd; at++) if (chunk[at] === newline) return at;
  return scanEnd === chunk.length ? -1 : chunk.indexOf(newline, scanEnd);
}
