import { firstIndex } from '@millrace/common/collections';

/** A chunk is split above this length, so an insertion moves few elements. */
const chunkLengthMax = 256;

/** A map whose string keys can be read in order. Point reads use a hash map; the order is kept in sorted chunks. */
export class SortedMap<Value> {
  readonly #values = new Map<string, Value>();
  /** No chunk is empty, and every key of a chunk is below every key of the next. */
  readonly #chunks: string[][] = [];

  get(key: string): Value | undefined {
    return this.#values.get(key);
  }

  set(key: string, value: Value): void {
    const { size } = this.#values;
    this.#values.set(key, value);
    if (this.#values.size === size) return;
    const index = this.#chunkIndexOf(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) {
      this.#chunks.push([key]);
      return;
    }
    chunk.splice(lowerBound(chunk, key), 0, key);
    if (chunk.length > chunkLengthMax) this.#chunks.splice(index + 1, 0, chunk.splice(chunkLengthMax / 2));
  }

  delete(key: string): void {
    if (!this.#values.delete(key)) return;
    const index = this.#chunkIndexOf(key);
    const chunk = this.#chunks[index] as string[];
    chunk.splice(lowerBound(chunk, key), 1);
    if (chunk.length === 0) this.#chunks.splice(index, 1);
  }

  /** Returns the first `limit` entries with `from <= key < to`. Without `to` there is no upper bound. */
  range(from: string, to: string | undefined, limit: number): [string, Value][] {
    const entries: [string, Value][] = [];
    const first = this.#chunkIndexOf(from);
    for (let index = first; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index] as string[];
      for (let at = index === first ? lowerBound(chunk, from) : 0; at < chunk.length; at++) {
        const key = chunk[at] as string;
        if (entries.length >= limit || (to !== undefined && key >= to)) return entries;
        entries.push([key, this.#values.get(key) as Value]);
      }
    }
    return entries;
  }

  /** Returns the index of the last chunk that starts at or below the key, or 0. */
  #chunkIndexOf(key: string): number {
    return Math.max(0, firstIndex(this.#chunks, (chunk) => (chunk[0] as string) > key) - 1);
  }
}

function lowerBound(keys: readonly string[], key: string): number {
  return firstIndex(keys, (each) => each >= key);
}
