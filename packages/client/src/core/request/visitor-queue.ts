// Lets visitors take turns at a server, so that a few of them cannot use all of its concurrency.
//
// A visitor chooses its requests' keys and headers, but not their producer ID, which the node has signed for the token's subject
// (ts/gateway/authorization/visitor-writes.ts). Requests without a producer ID count as one more visitor.

/** A visitor with this many waiting requests has further ones refused. The second limit applies while the queue is crowded. */
const waitingMax = { ofVisitor: 100, ofCrowdedVisitor: 4, crowded: 1000, total: 2000, totalSize: 32 << 20 };

/** The visitor behind a producer ID, or `undefined` for a trusted client's. */
export function visitorOf(producerId: number): number | undefined {
  if (producerId < 0) return -1;
  return producerId >= 2 ** 52 ? Math.floor(producerId / 2 ** 28) : undefined;
}

export interface WaitingRequest {
  readonly size: number;
  /** Resolves when the request has ended. */
  run(): Promise<void>;
}

export class VisitorQueue {
  /** A visitor moves to the end when a request of it starts. */
  readonly #visitors = new Map<number, { readonly waiting: WaitingRequest[]; runningCount: number }>();
  readonly #concurrency: number;
  #count = 0;
  #size = 0;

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

  /** Returns false if the request must be refused. Trusted clients may also lack a producer ID, so those may wait in any number. */
  add(visitor: number, request: WaitingRequest): boolean {
    const state = this.#visitors.get(visitor) ?? { waiting: [], runningCount: 0 };
    const isCrowded = this.#count >= waitingMax.crowded || this.#size >= waitingMax.totalSize / 2;
    const countMax = visitor < 0 ? waitingMax.crowded : isCrowded ? waitingMax.ofCrowdedVisitor : waitingMax.ofVisitor;
    if (state.waiting.length >= countMax) return false;
    state.waiting.push(request);
    this.#visitors.set(visitor, state);
    this.#count++;
    this.#size += request.size;
    return true;
  }

  /** Starts the request whose turn it is, if there is one. A visitor gets at most a quarter of the concurrency. */
  startNext(onEnded: () => void): boolean {
    for (const [visitor, state] of this.#visitors) {
      const request = visitor < 0 || 4 * state.runningCount < this.#concurrency ? state.waiting.shift() : undefined;
      if (request === undefined) continue;
      this.#visitors.delete(visitor);
      this.#visitors.set(visitor, state);
      this.#count--;
      this.#size -= request.size;
      state.runningCount++;
      void request.run().then(() => {
        if (--state.runningCount + state.waiting.length === 0) this.#visitors.delete(visitor);
        onEnded();
      });
      return true;
    }
    return false;
  }
}
