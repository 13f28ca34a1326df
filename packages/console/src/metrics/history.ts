/** Chart data: timestamps in seconds, then one column per line. Null is a gap. */
export type Columns = readonly [readonly number[], ...(readonly (number | null)[])[]];

/** The most recent points of a chart. It is immutable, so components detect updates by identity. */
export class History {
  readonly #capacity: number;
  readonly columns: Columns;

  private constructor(capacity: number, columns: Columns) {
    this.#capacity = capacity;
    this.columns = columns;
  }

  static of(lines: number, capacity: number): History {
    return new History(capacity, [[], ...Array.from({ length: lines }, () => [])]);
  }

  with(timeMs: number, values: readonly (number | undefined)[]): History {
    const [times, ...lines] = this.columns;
    // Start over if the clock went backwards, because the line would otherwise double back.
    const hasClockGoneBack = times.length > 0 && timeMs / 1000 <= (times.at(-1) ?? 0);
    const from = hasClockGoneBack ? times.length : Math.max(0, times.length + 1 - this.#capacity);
    const moved = lines.map((line, index) => [...line.slice(from), values[index] ?? null]);
    return new History(this.#capacity, [[...times.slice(from), timeMs / 1000], ...moved]);
  }

  /** The latest value of a line, or undefined if it is a gap. */
  last(line: number): number | undefined {
    return this.columns[line + 1]?.at(-1) ?? undefined;
  }
}
