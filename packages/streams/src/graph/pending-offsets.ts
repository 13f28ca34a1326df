import type { InputRecord } from '../contract.js';

/** Counts the unfinished asynchronous calls of each input record. */
export class PendingOffsets {
  /** Counts by topic and offset. Offsets are added in order and a Map keeps insertion order, so the first key is the lowest. */
  readonly #counts = new Map<string, Map<number, number>>();

  retain({ topic, offset }: InputRecord): void {
    const counts = this.#counts.get(topic) ?? new Map<number, number>();
    this.#counts.set(topic, counts.set(offset, (counts.get(offset) ?? 0) + 1));
  }

  release({ topic, offset }: InputRecord): void {
    const counts = this.#counts.get(topic);
    const count = counts?.get(offset) ?? 0;
    if (count > 1) counts?.set(offset, count - 1);
    else counts?.delete(offset);
  }

  lowest(topic: string): number | undefined {
    return this.#counts.get(topic)?.keys().next().value;
  }
}
