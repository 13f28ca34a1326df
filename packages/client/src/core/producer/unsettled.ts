interface Waiter {
  readonly upTo: number;
  resolve(): void;
}

/**
 * Tracks batches that are neither acknowledged nor failed, oldest first. `all` waits for the batches that existed when it
 * was called.
 */
export class UnsettledBatches<Batch> {
  readonly #numbers = new Map<Batch, number>();
  readonly #waiters: Waiter[] = [];
  #newest = 0;

  add(batch: Batch): void {
    this.#newest++;
    this.#numbers.set(batch, this.#newest);
  }

  oldestFirst(): readonly Batch[] {
    return [...this.#numbers.keys()];
  }

  settled(batch: Batch): void {
    this.#numbers.delete(batch);
    const [oldest = Number.POSITIVE_INFINITY] = this.#numbers.values();
    while ((this.#waiters[0]?.upTo ?? oldest) < oldest) this.#waiters.shift()?.resolve();
  }

  async all(): Promise<void> {
    if (this.#numbers.size > 0) await new Promise<void>((resolve) => this.#waiters.push({ upTo: this.#newest, resolve }));
  }
}
