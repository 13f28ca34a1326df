/**
 * Generates the request ids of the shard's own store operations. Ids are never reused, so each result matches exactly one
 * request.
 */
export class RequestIds {
  #last = 0;

  next(): number {
    this.#last += 1;
    return this.#last;
  }
}
