// Flow control for a consumer that reads one topic from several nodes (split-subscription.ts). A node sends records only while it
// has credit, a number of bytes that the consumer grants. The consumer's window is the most that it lets be outstanding or
// unread.
//
// With a window of 4 MiB and two nodes, each gets 1 MiB and the pool keeps 2 MiB. Once a node has used a quarter of its 1 MiB,
// the pool tops it up, so a busy node can go on while an idle one sits on its share.

/**
 * Divides one subscription's credit among its parts, which are subscriptions on different connections.
 *
 * Credit that a server holds cannot be taken back, and a consumer returns credit only after it has read a quarter of its window.
 * With equal shares of the whole window, five parts would stall as soon as four were idle. The parts therefore hold at most half
 * of the window together, and the rest stays here to refill those that are active.
 */
export class CreditPool {
  /** The credit that each part's server has left. Negative after a batch that was larger than the credit. */
  readonly #held: number[];
  #unassigned = 0;
  /**
   * The most credit that was ever unused at once. A subscription that replaces another can start with a fraction of its window.
   */
  #window = 0;
  /** The part that is refilled first, so that none starves when credit is short. */
  #first = 0;

  constructor(partsCount: number) {
    this.#held = new Array<number>(partsCount).fill(0);
  }

  /** Adds credit from the consumer. Returns the bytes to grant to each part. */
  add(size: number): readonly number[] {
    this.#unassigned += size;
    const unused = this.#held.reduce((sum, held) => sum + held, this.#unassigned);
    this.#window = Math.max(this.#window, unused);
    return this.#refill();
  }

  /** Records a push. Returns the bytes to grant to each part. */
  use(part: number, size: number): readonly number[] {
    this.#held[part] = (this.#held[part] ?? 0) - size;
    return this.#refill();
  }

  #refill(): readonly number[] {
    const { length: count } = this.#held;
    const share = count === 1 ? Number.POSITIVE_INFINITY : Math.ceil(this.#window / (2 * count));
    const grants = new Array<number>(count).fill(0);
    for (let step = 0, first = this.#first; step < count && this.#unassigned > 0; step++) {
      const part = (first + step) % count;
      const held = this.#held[part] ?? 0;
      // Refilling only below three quarters of the share saves a message per push.
      if (held * 4 > share * 3) continue;
      const size = Math.min(share - held, this.#unassigned);
      grants[part] = size;
      this.#held[part] = held + size;
      this.#unassigned -= size;
      this.#first = (part + 1) % count;
    }
    return grants;
  }
}
