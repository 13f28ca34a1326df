/** The requests in flight on one message port or connection. Each gets an ID that its response repeats. */
export class PendingRequests<Request> {
  readonly #requests = new Map<number, Request>();
  #lastId = 0;

  get count(): number {
    return this.#requests.size;
  }

  /** The ID of the request that was added last. IDs count up from 1, and are never reused. */
  get lastId(): number {
    return this.#lastId;
  }

  /** Returns the ID to send with the request. */
  add(request: Request): number {
    this.#lastId += 1;
    this.#requests.set(this.#lastId, request);
    return this.#lastId;
  }

  get(id: number): Request | undefined {
    return this.#requests.get(id);
  }

  all(): readonly Request[] {
    return [...this.#requests.values()];
  }

  /** Removes the request that a response names. Returns `undefined` if it is not in flight. */
  take(id: number): Request | undefined {
    const request = this.#requests.get(id);
    this.#requests.delete(id);
    return request;
  }

  /** Removes all requests, when their responses can no longer arrive. */
  takeAll(): readonly Request[] {
    const requests = this.all();
    this.#requests.clear();
    return requests;
  }
}
