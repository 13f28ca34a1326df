import { addToCount } from '@millrace/common/collections';

/**
 * Limits the memory held by in-flight requests and unsent responses. Record data is excluded, because it has its own
 * budgets.
 *
 * A request may start while its connection is under its limit, even if it then goes over. Later requests wait in their
 * receive buffers (durability.md rule 19).
 *
 * Below 50% total usage, a connection may start requests while it holds less than 1/8 of `sizeMax`. Above that, only
 * connections holding less than 1/256 may, so heavy clients cannot starve light ones. At 100%, that limit applies to all
 * connections of a *sender*, usually one user, together. Other senders can then continue, which matters because a single
 * response can exceed the whole budget. No request starts once usage reaches `sizeMax` plus `overdraftSize`.
 */
export class RequestMemoryLimiter {
  readonly #sizeMax: number;
  readonly #overdraftSize: number;
  readonly #bySender = new Map<string, number>();
  #total = 0;

  constructor(sizeMax: number, overdraftSize: number) {
    this.#sizeMax = sizeMax;
    this.#overdraftSize = overdraftSize;
  }

  get total(): number {
    return this.#total;
  }

  get isUnderPressure(): boolean {
    return this.#total >= this.#sizeMax / 2;
  }

  open(senderOf: () => string): ConnectionMemory {
    return new ConnectionMemory(senderOf, (sender, size) => {
      this.#total += size;
      addToCount(this.#bySender, sender, size);
    });
  }

  mayStartRequest({ size, senderOf }: ConnectionMemory): boolean {
    if (!this.isUnderPressure) return size < this.#sizeMax / 8;
    if (this.#total >= this.#sizeMax + this.#overdraftSize) return false;
    return (this.#total < this.#sizeMax ? size : (this.#bySender.get(senderOf()) ?? 0)) < this.#sizeMax / 256;
  }
}

/** The request memory held by one connection. */
export class ConnectionMemory {
  readonly senderOf: () => string;
  readonly #add: (sender: string, size: number) => void;
  /** The sender that `size` is charged to. A login changes it. */
  #sender = '';
  #size = 0;
  #isClosed = false;

  constructor(senderOf: () => string, add: (sender: string, size: number) => void) {
    this.senderOf = senderOf;
    this.#add = add;
  }

  get size(): number {
    return this.#size;
  }

  add(size: number): void {
    if (this.#isClosed || size === 0) return;
    if (this.#size === 0) this.#sender = this.senderOf();
    this.#size += size;
    this.#add(this.#sender, size);
  }

  /** Releases all of the connection's memory. Requests that finish later are no longer counted. */
  close(): void {
    this.add(-this.#size);
    this.#isClosed = true;
  }
}
