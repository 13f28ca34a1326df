import type { Duplex } from 'node:stream';

/**
 * Pipes a relayed client's input to the backend server. While a limit is set, it stops reading once that many bytes have passed, so
 * the rest waits in the client's socket. The chunk that reaches the limit still passes whole.
 */
export class LimitedInput {
  readonly #client: Duplex;
  readonly #server: Duplex;
  #allowedSize = 0;
  #isPaused = false;

  constructor(client: Duplex, server: Duplex) {
    this.#client = client;
    this.#server = server;
    client.pipe(server);
  }

  limit(size: number): void {
    this.#allowedSize = size;
    this.#client.on('data', this.#count);
  }

  lift(): void {
    this.#client.off('data', this.#count);
    if (this.#isPaused) this.#client.pipe(this.#server);
    this.#isPaused = false;
  }

  readonly #count = ({ length }: Uint8Array): void => {
    this.#allowedSize -= length;
    if (this.#allowedSize > 0) return;
    this.#isPaused = true;
    // Unpiping resumes a stream that was waiting for its destination and still has a listener, which would discard its data.
    this.#client.off('data', this.#count);
    this.#client.unpipe(this.#server);
  };
}
