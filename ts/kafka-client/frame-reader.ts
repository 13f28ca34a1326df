// Splits the bytes that a Kafka broker sends into responses, for connection.ts. Each response is a frame: a big-endian 32-bit
// size, followed by that many bytes. In the error messages, "it" is the broker.

const prefixSize = 4;
const frameSizeMax = 128 * 2 ** 20;
/**
 * Frames in this range use recycled buffers. A new buffer for each would cost more in page faults and collections than the
 * copying.
 */
const recycledSizes = { min: 512 * 1024, max: 9 * 2 ** 20 };
const sparesMax = 4;
const tlsAlertType = 21;

/** Shared by the thread's connections. */
const spares: ArrayBufferLike[] = [];

/** Lets a later frame overwrite the buffer of one that is no longer used. */
export function recycle(buffer: ArrayBufferLike): void {
  if (buffer.byteLength === recycledSizes.max && spares.length < sparesMax) spares.push(buffer);
}

/** Assembles Kafka's size-prefixed frames. */
export class FrameReader {
  readonly #prefix = Buffer.alloc(prefixSize);
  #target: Uint8Array = this.#prefix;
  #filledSize = 0;

  /** Copies the chunk, and yields the frames that it completes. Throws if the bytes cannot be Kafka's protocol. */
  *read(chunk: Uint8Array): Generator<Uint8Array> {
    for (let at = 0; at < chunk.length;) {
      const target = this.#target;
      const part = chunk.subarray(at, at + target.length - this.#filledSize);
      target.set(part, this.#filledSize);
      at += part.length;
      this.#filledSize += part.length;
      if (this.#filledSize < target.length) return;
      this.#filledSize = 0;
      this.#target = target === this.#prefix ? allocate(sizeIn(this.#prefix)) : this.#prefix;
      if (target !== this.#prefix) yield target;
    }
  }
}

function sizeIn(prefix: Buffer): number {
  const size = prefix.readUInt32BE();
  if (size > 0 && size <= frameSizeMax) return size;
  if (prefix[0] === tlsAlertType) throw new Error('it expects TLS');
  if (prefix.toString('latin1') === 'HTTP') throw new Error('it is an HTTP server');
  throw new Error(`it sent a frame of ${size} bytes, but only 1 to ${frameSizeMax} are allowed`);
}

function allocate(size: number): Uint8Array {
  if (size < recycledSizes.min || size > recycledSizes.max) return new Uint8Array(size);
  return new Uint8Array(spares.pop() ?? new ArrayBuffer(recycledSizes.max), 0, size);
}
