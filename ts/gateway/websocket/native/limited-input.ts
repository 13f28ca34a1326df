import type { Duplex } from 'node:stream';

/** Calls `read` when it may pass on up to `sizeMax` bytes. `read` returns how many it has passed on. */
type Schedule = (read: (sizeMax: number) => number) => void;

/** Passes a relayed client's input to the backend server. What may not pass yet waits in the client's socket. */
export class LimitedInput {
  readonly #client: Duplex;
  readonly #server: Duplex;
  #allowedSize = Number.POSITIVE_INFINITY;
  #schedule: Schedule = (read) => read(Number.POSITIVE_INFINITY);
  #isScheduled = false;

  constructor(client: Duplex, server: Duplex) {
    this.#client = client;
    this.#server = server;
    client.on('readable', this.#requestRead).once('end', () => server.end());
    server.on('drain', this.#requestRead);
  }

  /** Stops reading once this many more bytes have passed. */
  limit(size: number): void {
    this.#allowedSize = size;
  }

  lift(): void {
    this.#allowedSize = Number.POSITIVE_INFINITY;
    this.#requestRead();
  }

  /** From now on, `schedule` decides when input passes, and how much. */
  pace(schedule: Schedule): void {
    this.#schedule = schedule;
  }

  readonly #requestRead = (): void => {
    if (this.#isScheduled || this.#allowedSize <= 0 || !this.#server.writable || this.#server.writableNeedDrain) return;
    this.#isScheduled = true;
    this.#schedule(this.#read);
  };

  readonly #read = (sizeMax: number): number => {
    this.#isScheduled = false;
    const size = Math.min(this.#allowedSize, sizeMax);
    // Asking for more than the stream holds would return nothing, and enlarge its buffer.
    const chunk = this.#client.read(size < this.#client.readableLength ? size : undefined) as Buffer | null;
    if (chunk === null) return 0;
    this.#allowedSize -= chunk.length;
    this.#server.write(chunk);
    queueMicrotask(this.#requestRead);
    return chunk.length;
  };
}
