import { assert } from '@millrace/common/assert';

/** Matches responses to requests over a message port, by request ID. */
export class PendingRequests<T> {
  readonly #pending = new Map<number, (response: T) => void>();
  #lastId = 0;

  /** Starts a request. `send` receives the ID to include in the message. */
  start(send: (id: number) => void): Promise<T> {
    this.#lastId += 1;
    const id = this.#lastId;
    return new Promise((resolve) => {
      this.#pending.set(id, resolve);
      send(id);
    });
  }

  get count(): number {
    return this.#pending.size;
  }

  /** Ends all requests, because their responses can no longer arrive. */
  completeAll(response: T): void {
    for (const id of this.#pending.keys()) this.complete(id, response);
  }

  complete(id: number, complete: T): void {
    const resolve = this.#pending.get(id);
    assert(resolve !== undefined, `request ${id} received more than one response`);
    this.#pending.delete(id);
    resolve(complete);
  }
}
