/**
 * Limits the memory held by in-flight requests and unsent responses. Record data is excluded, because it has its own
 * budgets.
 *
 * A request may start while its connection is under its limit, even if it then goes over. Later requests wait in their
 * receive buffers (durability.md rule 19).
 *
 * Below 50% total usage, a connection may start requests while it holds less than 1/8 of `sizeMax`. Above that, only
 * connections holding less than 1/256 may, so heavy clients cannot starve light ones. At 100%, no request starts.
 */
export class RequestMemoryLimiter {
  readonly #sizeMax: number;
  #total = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get total(): number {
    return this.#total;
  }

  get isUnderPressure(): boolean {
    return this.#total >= this.#sizeMax / 2;
  }

  open(): ConnectionMemory {
    return new ConnectionMemory((size) => {
      this.#total += size;
    });
  }

  mayStartRequest({ size }: ConnectionMemory): boolean {
    if (this.isUnderPressure) return this.#total < this.#sizeMax && size < this.#sizeMax / 256;
    return size < this.#sizeMax / 8;
  }
}

/** The request memory held by one connection. */
export class ConnectionMemory {
  readonly #add: (size: number) => void;
  #size = 0;
  #isClosed = false;

  constructor(add: (size: number) => void) {
    this.#add = add;
  }

  get size(): number {
    return this.#size;
  }

  add(size: number): void {
    if (this.#isClosed) return;
    this.#size += size;
    this.#add(size);
  }

  /** Releases all of the connection's memory. Requests that finish later are no longer counted. */
  close(): void {
    this.add(-this.#size);
    this.#isClosed = true;
  }
}
