interface Waiter {
  readonly size: number;
  readonly onGranted: () => void;
}

/**
 * A memory budget for one purpose, such as batches too large for a reply, fetched data not yet sent, or frames too large
 * for the receive pool. Memory is reserved before it is allocated (durability.md rule 19). Reservations that do not fit
 * wait in FIFO order, and request limits bound their number.
 */
export class MemoryBudget {
  readonly #sizeMax: number;
  readonly #waiting: Waiter[] = [];
  #size = 0;
  #isAdmitting = false;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /**
   * Calls `onGranted` once `size` bytes are free, possibly before returning. A reservation larger than the whole budget is
   * granted when nothing else is reserved.
   */
  reserve(size: number, onGranted: () => void): void {
    this.#waiting.push({ size, onGranted });
    this.#admit();
  }

  /** Reserves `size` bytes only if that needs no wait. Safe for a caller that already holds a reservation. */
  tryReserve(size: number): boolean {
    if (this.hasWaiting || !this.#hasCapacity(size)) return false;
    this.#size += size;
    return true;
  }

  get freeSize(): number {
    return Math.max(0, this.#sizeMax - this.#size);
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  release(size: number): void {
    this.#size -= size;
    this.#admit();
  }

  // A granted callback may release at once and re-enter this method. The outer loop then continues, instead of recursing.
  #admit(): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    for (let first = this.#waiting[0]; first !== undefined && this.#hasCapacity(first.size); first = this.#waiting[0]) {
      this.#waiting.shift();
      this.#size += first.size;
      first.onGranted();
    }
    this.#isAdmitting = false;
  }

  #hasCapacity(size: number): boolean {
    return this.#size === 0 || this.#size + size <= this.#sizeMax;
  }
}
