/** Member IDs that were issued but not yet used to join, with their deadlines. */
export class PendingIds {
  readonly #deadlines = new Map<string, number>();
  #size = 0;

  get count(): number {
    return this.#deadlines.size;
  }

  /** Approximate size of the IDs in bytes. */
  get size(): number {
    return this.#size;
  }

  get earliestMs(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const deadlineMs of this.#deadlines.values()) earliest = Math.min(earliest, deadlineMs);
    return earliest;
  }

  has(memberId: string): boolean {
    return this.#deadlines.has(memberId);
  }

  /** Adds an ID, which must be new. */
  add(memberId: string, deadlineMs: number): void {
    this.#deadlines.set(memberId, deadlineMs);
    this.#size += sizeOf(memberId);
  }

  /** Removes an ID. Returns false if it was not pending. */
  take(memberId: string): boolean {
    const isKnown = this.#deadlines.delete(memberId);
    if (isKnown) this.#size -= sizeOf(memberId);
    return isKnown;
  }

  /** Removes expired IDs and returns whether there were any. */
  expire(nowMs: number): boolean {
    const before = this.count;
    for (const [memberId, deadlineMs] of this.#deadlines) if (deadlineMs <= nowMs) this.take(memberId);
    return this.count < before;
  }

  clear(): void {
    this.#deadlines.clear();
    this.#size = 0;
  }
}

const entrySize = 64;
const sizeOf = (memberId: string) => 2 * memberId.length + entrySize;
