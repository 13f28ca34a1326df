/** The paused partitions of a topic. Pausing the whole topic also covers partitions that are not known yet. */
export class PausedPartitions {
  #isPausedByDefault = false;
  /** Partitions whose state differs from the topic-wide default. */
  readonly #exceptions = new Set<number>();

  /** Whether no partition is paused, including future ones. */
  get isEmpty(): boolean {
    return !this.#isPausedByDefault && this.#exceptions.size === 0;
  }

  has(partition: number): boolean {
    return this.#isPausedByDefault !== this.#exceptions.has(partition);
  }

  /** Pauses or resumes the given partitions, or the whole topic if `partitions` is undefined. */
  set(partitions: readonly number[] | undefined, isPaused: boolean): void {
    if (partitions === undefined) {
      this.#isPausedByDefault = isPaused;
      this.#exceptions.clear();
      return;
    }
    for (const partition of partitions) {
      if (isPaused === this.#isPausedByDefault) this.#exceptions.delete(partition);
      else this.#exceptions.add(partition);
    }
  }
}
