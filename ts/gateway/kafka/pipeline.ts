import type { Encoded } from '@millrace/protocol/kafka/writer';

/** The response to a completed request. */
export interface FinishedResponse {
  /** `undefined` if the request has no response, such as a produce with acks=0. */
  readonly encoded: Encoded | undefined;
  /** Called once the bytes have been sent or discarded. */
  readonly sent: () => void;
}

/** Work that must wait for earlier responses. Calling it starts the work and returns a function that cancels it. */
export type Task = () => () => void;

/** One request in the pipeline. */
interface Entry {
  /** The request's deferred work, until it starts. */
  task: Task | undefined;
  cancel: (() => void) | undefined;
  finished: FinishedResponse | undefined;
}

/**
 * Orders the requests of one connection. They start in order and may finish in any order, but responses are sent in request
 * order.
 */
export class Pipeline {
  #entries: Entry[] = [];
  /** The number of responses returned by `next` and not yet sent. */
  #unsentCount = 0;
  #isDropped = false;

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /**
   * Adds a request and returns the function to call, once, when it finishes. `ready` is called if its response is then
   * first in line.
   */
  add(ready: () => void): (finished: FinishedResponse) => void {
    const entry: Entry = { task: undefined, cancel: undefined, finished: undefined };
    this.#entries.push(entry);
    return (finished) => {
      entry.cancel = undefined;
      entry.finished = finished;
      if (this.#entries[0] === entry) ready();
    };
  }

  /**
   * Defers the newest request's work until all earlier responses have been sent. The memory that its response holds then
   * waits only for the socket, never for a slow earlier request.
   */
  runInOrder(task: Task): void {
    const entry = this.#entries.at(-1);
    if (entry === undefined) return;
    entry.task = task;
    this.#startHeadTask();
  }

  #startHeadTask(): void {
    const entry = this.#entries[0];
    if (entry?.task === undefined || this.#unsentCount > 0) return;
    const { task } = entry;
    entry.task = undefined;
    const cancel = task();
    // The task may have finished synchronously.
    if (entry.finished === undefined) entry.cancel = cancel;
  }

  /**
   * Discards all requests after the connection has closed. Finished responses are released. In-flight requests are
   * cancelled, or released when they finish.
   */
  drop(): void {
    const entries = this.#entries;
    this.#entries = [];
    this.#isDropped = true;
    for (const { finished, cancel } of entries) {
      finished?.sent();
      cancel?.();
    }
  }

  /** Removes and returns the oldest request's response, if it has finished. */
  next(): FinishedResponse | undefined {
    const finished = this.#entries[0]?.finished;
    if (finished === undefined) return undefined;
    this.#entries.shift();
    this.#unsentCount += 1;
    return { encoded: finished.encoded, sent: () => this.#onSent(finished) };
  }

  #onSent({ sent }: FinishedResponse): void {
    sent();
    this.#unsentCount -= 1;
    if (!this.#isDropped) this.#startHeadTask();
  }
}
