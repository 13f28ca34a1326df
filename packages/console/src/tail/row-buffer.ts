import { type Row, sizeOf } from './row.js';

// Holds the rows of the console's record list, within a limit on their number and their bytes. New records are added at the end,
// and older pages at the front. Say the limit is 3 and the buffer holds rows 0 to 2. `push` adds row 3 and evicts row 0.
// `unshift` would instead add row -1 and evict row 2.

export interface RowLimits {
  readonly countMax: number;
  readonly sizeMax: number;
}

/**
 * A bounded ring buffer of rows, which grows at either end and evicts at the other. A row keeps its number, which may be
 * negative, so a selection or scroll position can refer to it.
 *
 * ```
 * evicted │ first … end-1 │ future          a row's slot is its number modulo the capacity
 * ```
 */
export class RowBuffer {
  readonly #limits: RowLimits;
  readonly #rows: (Row | undefined)[];
  #first = 0;
  #end = 0;
  #size = 0;

  constructor(limits: RowLimits) {
    this.#limits = limits;
    this.#rows = new Array<Row | undefined>(limits.countMax);
  }

  /** Number of the oldest row in the buffer. */
  get first(): number {
    return this.#first;
  }

  /** One past the number of the newest row. */
  get end(): number {
    return this.#end;
  }

  get count(): number {
    return this.#end - this.#first;
  }

  get size(): number {
    return this.#size;
  }

  at(number: number): Row | undefined {
    return number >= this.#first && number < this.#end ? this.#rows[this.#slotOf(number)] : undefined;
  }

  /** The rows, oldest first. */
  toArray(): Row[] {
    return Array.from({ length: this.count }, (_, index) => this.at(this.#first + index)).filter((row) => row !== undefined);
  }

  push(row: Row): void {
    if (this.count === this.#limits.countMax) this.#evict(this.#first++);
    this.#rows[this.#slotOf(this.#end)] = row;
    this.#end++;
    this.#size += sizeOf(row);
    // Always keep at least one row. The size of a single row is already bounded.
    while (this.#size > this.#limits.sizeMax && this.count > 1) this.#evict(this.#first++);
  }

  /** Adds a row before the first. */
  unshift(row: Row): void {
    if (this.count === this.#limits.countMax) this.#evict(--this.#end);
    this.#rows[this.#slotOf(--this.#first)] = row;
    this.#size += sizeOf(row);
    while (this.#size > this.#limits.sizeMax && this.count > 1) this.#evict(--this.#end);
  }

  clear(): void {
    this.#rows.fill(undefined);
    this.#first = this.#end;
    this.#size = 0;
  }

  #slotOf(number: number): number {
    const { countMax } = this.#limits;
    return ((number % countMax) + countMax) % countMax;
  }

  #evict(number: number): void {
    const slot = this.#slotOf(number);
    const row = this.#rows[slot];
    if (row !== undefined) this.#size -= sizeOf(row);
    this.#rows[slot] = undefined;
  }
}
