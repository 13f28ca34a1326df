// Lets visitors take turns at a server, so that a few of them cannot use all of its concurrency.
//
// A visitor may run a quarter of the handlers that the other visitors leave. With a concurrency of 100, one alone runs 25, and ten
// that flood the server together run 8 each. That leaves 20 for the callers that come next.

import type { Authorship } from '@millrace/protocol/security/author';

/** A visitor with this many waiting requests has further ones refused. The second limit applies while the queue is crowded. */
const waitingMax = { ofVisitor: 100, ofCrowdedVisitor: 4, crowded: 1000, total: 2000, totalSize: 32 << 20 };

/** Identifies the visitor that wrote a request. `undefined` for a trusted client's. */
export function visitorOf({ author, authorIssuer }: Authorship): string | undefined {
  return author === undefined ? undefined : `${authorIssuer}\n${author}`;
}

export interface WaitingRequest {
  readonly size: number;
  /** Resolves when the request has ended. */
  run(): Promise<void>;
}

export class VisitorQueue {
  /** A visitor moves to the end when a request of it starts. */
  readonly #visitors = new Map<string, { readonly waiting: WaitingRequest[]; runningCount: number }>();
  readonly #concurrency: number;
  #count = 0;
  #size = 0;
  #runningCount = 0;

  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** The server must read no further request. */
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

  /** Starts the request whose turn it is, if there is one. */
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
