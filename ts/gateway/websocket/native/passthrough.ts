import { Duplex } from 'node:stream';
import type { Sender } from './sender.js';

/**
 * The plaintext of a TLS connection as a stream, for the relay. A plain connection is relayed through its descriptor, but a TLS
 * connection cannot leave the native sockets, which hold its session.
 *
 * Both directions have back-pressure. The next input arrives only when the stream has room for it, and a write completes only
 * when the socket has accepted all of it.
 */
export class PassthroughStream extends Duplex {
  readonly #connection: number;
  readonly #sender: Sender;
  /** Whether the last input still has to be marked as done. */
  #isInputPaused = false;
  #isBuffered = false;
  #onDrained: (() => void) | undefined;
  /** Whether the connection is closing or closed. */
  #isFinished = false;

  constructor(connection: number, sender: Sender) {
    super({ allowHalfOpen: true });
    this.#connection = connection;
    this.#sender = sender;
  }

  // Socket events.

  onInput(bytes: Uint8Array, bufferId: number): void {
    const copy = Buffer.from(bytes);
    this.#sender.release(bufferId);
    this.#isInputPaused = true;
    if (this.push(copy)) this.#resumeInput();
  }

  onEnded(): void {
    this.push(null);
  }

  onBuffered(size: number): void {
    this.#isBuffered = size > 0;
    if (this.#isBuffered) return;
    const onDrained = this.#onDrained;
    this.#onDrained = undefined;
    onDrained?.();
  }

  onClosed(): void {
    this.#isFinished = true;
    this.destroy();
  }

  #resumeInput(): void {
    if (!this.#isInputPaused) return;
    this.#isInputPaused = false;
    this.#sender.frameDone(this.#connection);
  }

  // The stream's side.

  override _read(): void {
    this.#resumeInput();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    // The sender calls `onBuffered` before it returns if the socket is full.
    this.#sender.send(this.#connection, [chunk]);
    if (this.#isBuffered) this.#onDrained = done;
    else done();
  }

  override _final(done: () => void): void {
    this.#isFinished = true;
    this.#sender.closeConnection(this.#connection);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.#isFinished) this.#sender.abort(this.#connection);
    done(error);
  }
}
