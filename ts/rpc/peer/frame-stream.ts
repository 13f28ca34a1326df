import type { Duplex } from 'node:stream';

export interface FrameStreamLimits {
  /** A larger incoming frame closes the connection. */
  readonly frameSizeMax: number;
  /** A send that finds more than this many bytes unsent closes the connection. */
  readonly unsentSizeMax: number;
}

export interface FrameStreamEvents {
  /** The frame's memory is never reused, so the receiver may keep it. */
  onFrame(frame: Buffer): void;
  /** Called once, after which there are no more frames. */
  onClose(reason: string): void;
}

const prefixSize = 4;

/** Frames over a peer connection, each preceded by its size as a big-endian u32. The frames of one tick share a write. */
export class FrameStream {
  readonly #socket: Duplex;
  readonly #limits: FrameStreamLimits;
  readonly #events: FrameStreamEvents;
  /** Received bytes that do not make a whole frame yet. They are joined only once there are `#neededSize` of them. */
  #chunks: Buffer[] = [];
  #receivedSize = 0;
  #neededSize = prefixSize;
  #closeReason = 'the other node closed the connection';

  constructor(socket: Duplex, limits: FrameStreamLimits, events: FrameStreamEvents) {
    this.#socket = socket;
    this.#limits = limits;
    this.#events = events;
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    // A socket that reports an error is already destroyed.
    socket.on('error', ({ message }) => {
      this.#closeReason = message;
    });
    socket.on('end', () => socket.destroy());
    if (socket.closed) queueMicrotask(() => events.onClose(this.#closeReason));
    else socket.once('close', () => events.onClose(this.#closeReason));
    socket.resume();
  }

  /** Bytes that the kernel has not accepted yet. */
  get unsentSize(): number {
    return this.#socket.writableLength;
  }

  /** Sends the parts as one frame. They are not copied, so the caller must not change them afterwards. */
  send(...parts: readonly Uint8Array[]): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    if (this.unsentSize > this.#limits.unsentSizeMax) {
      this.close(`the other node has not read ${this.unsentSize} bytes`);
      return;
    }
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    const prefix = Buffer.allocUnsafe(prefixSize);
    prefix.writeUInt32BE(parts.reduce((size, part) => size + part.length, 0));
    for (const part of [prefix, ...parts]) socket.write(part);
  }

  close(reason: string): void {
    if (this.#socket.destroyed) return;
    this.#closeReason = reason;
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#receivedSize += chunk.length;
    if (this.#receivedSize < this.#neededSize) return;
    let bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    while (!this.#socket.destroyed) {
      const size = bytes.length < prefixSize ? 0 : bytes.readUInt32BE();
      if (size > this.#limits.frameSizeMax) {
        this.close(`the other node sent a frame of ${size} bytes, and at most ${this.#limits.frameSizeMax} are allowed`);
        return;
      }
      this.#neededSize = prefixSize + size;
      if (bytes.length < this.#neededSize) break;
      this.#events.onFrame(bytes.subarray(prefixSize, this.#neededSize));
      bytes = bytes.subarray(this.#neededSize);
    }
    this.#chunks = bytes.length === 0 ? [] : [bytes];
    this.#receivedSize = bytes.length;
  }
}
