// A fair queue for the requests that untrusted clients send to a *server*: an application that reads requests from a topic with
// `client.serve`, and runs at most `concurrency` handlers at once. The server's dispatcher (dispatcher.ts) owns the queue.
//
// A *visitor* is a client with a limited token, typically a web page. The broker names it in the headers of each record that it
// writes. If requests ran in log order, one visitor could flood the topic and occupy every handler. So each visitor has its own
// FIFO queue here, and the visitors are served round-robin. Requests of trusted clients bypass this queue.
//
// A visitor may also start a request only while it runs less than a quarter of the handlers that the other visitors leave. With a
// concurrency of 100, one alone runs 25. If ten flood the server together, nine run 8 each, which leaves 28, so the tenth runs 7.
// The other 21 handlers stay free for the callers that come next.

import type { Authorship } from '@millrace/protocol/security/author';

/**
 * Limits on the requests that wait. A visitor's further requests are refused once it has `ofVisitor` waiting. That limit drops to
 * `ofCrowdedVisitor` while the whole queue has `crowded` requests, or half of `totalSize` bytes. At `total` requests or
 * `totalSize` bytes, the queue is full.
 */
const waitingMax = { ofVisitor: 100, ofCrowdedVisitor: 4, crowded: 1000, total: 2000, totalSize: 32 << 20 };

/** Identifies the visitor that wrote a request, from the record's headers. Returns `undefined` if a trusted client wrote it. */
export function visitorOf({ author, authorIssuer }: Authorship): string | undefined {
  return author === undefined ? undefined : `${authorIssuer}\n${author}`;
}

export interface WaitingRequest {
  readonly size: number;
  /** Resolves when the request has ended. */
  run(): Promise<void>;
}

export class VisitorQueue {
  /** The visitors with waiting or running requests, in round-robin order. A visitor moves to the end when its request starts. */
  readonly #visitors = new Map<string, { readonly waiting: WaitingRequest[]; runningCount: number }>();
  readonly #concurrency: number;
  /** The number of waiting requests. `#size` is their total size in bytes. */
  #count = 0;
  #size = 0;
  #runningCount = 0;

  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** While this is true, the server must stop reading requests from the topic. */
  get isFull(): boolean {
    return this.#count >= waitingMax.total || this.#size >= waitingMax.totalSize;
  }

  /** Returns false if the request must be refused. */
  add(visitor: string, request: WaitingRequest): boolean {
    const state = this.#visitors.get(visitor) ?? { waiting: [], runningCount: 0 };
    const isCrowded = this.#count >= waitingMax.crowded || this.#size >= waitingMax.totalSize / 2;
    const countMax = isCrowded ? waitingMax.ofCrowdedVisitor : waitingMax.ofVisitor;
    if (state.waiting.length >= countMax) return false;
    state.waiting.push(request);
    this.#visitors.set(visitor, state);
    this.#count++;
    this.#size += request.size;
    return true;
  }

  /** Starts the oldest request of the first visitor that is below its share of the handlers. Returns false if there is none. */
  startNext(onEnded: () => void): boolean {
    for (const [visitor, state] of this.#visitors) {
      const leftByOthers = this.#concurrency - (this.#runningCount - state.runningCount);
      const request = 4 * state.runningCount < leftByOthers ? state.waiting.shift() : undefined;
      if (request === undefined) continue;
      this.#visitors.delete(visitor);
      this.#visitors.set(visitor, state);
      this.#count--;
      this.#size -= request.size;
      state.runningCount++;
      this.#runningCount++;
      void request.run().then(() => {
        this.#runningCount--;
        if (--state.runningCount + state.waiting.length === 0) this.#visitors.delete(visitor);
        onEnded();
      });
      return true;
    }
    return false;
  }
}
