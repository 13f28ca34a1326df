// Keeps the earliest timers of one topic in memory, for topic-jobs.ts. A timer is the entry that says when a job, a record
// scheduled for later, is due. All timers are stored in the scheduler's own topic (rows.ts), under keys that end with their
// position in hexadecimal. So a range of times can be read as a set of key prefixes.
//
// Memory has exactly the timers below a boundary, `until`. Say that is 13:02. A new timer for 13:01 is inserted. One for 13:30 is
// left for a later read. Above 4,096 timers, the last is dropped and the boundary moves back. Below 1,000, `load` reads the next
// range and the boundary moves forward.
//
// The number of timers in a range is not known in advance. A read that reaches 2,048 records is discarded, and the next tries a
// narrower range. A read of less than half as many widens the next range. See docs/internals/scheduler.md.

import { firstIndex } from '@millrace/common/collections';

/**
 * A job's place in the order of all jobs: its due time in milliseconds, followed by 48 bits that tell equal times apart. Those
 * are the offset of the record that stores the job.
 */
export type Position = bigint;

export interface Timer {
  readonly position: Position;
  readonly id: string;
  /** An upper bound for the size of the job's record. */
  readonly size: number;
  /** For a repeating job: the client that scheduled it, as opaque text. */
  readonly author?: string | undefined;
}

/** What a read of a range found. `seen` has the position of every record, including those of deleted timers. */
export interface RangeRead {
  readonly timers: readonly Timer[];
  readonly seen: readonly Position[];
}

const positionBits = 92;
const digitsCount = positionBits / 4;
/** Above every position. As a boundary, it means that all timers are in memory. */
export const endPosition: Position = 1n << BigInt(positionBits);
/** A read of a range gives up after this many records. */
export const rangeRecordsMax = 2048;
const loadedCount = { min: 1000, max: 4096 };

export const positionOf = (atMs: number, offset: number): Position => (BigInt(atMs) << 48n) | BigInt(offset);
export const timeOf = (position: Position) => Number(position >> 48n);
/** The offset of the record that stores the job. */
export const offsetOf = (position: Position) => Number(BigInt.asUintN(48, position));
export const hexOf = (position: Position) => position.toString(16).padStart(digitsCount, '0');
export const parseHex = (hex: string): Position => BigInt(`0x${hex}`);

/**
 * Returns the prefixes of `hexOf` that cover exactly the positions from `from` up to, but not including, `until`. With three
 * digits, 0x0fe up to 0x210 would give `0fe`, `0ff`, `1` and `20`.
 */
export function prefixesOf(from: Position, until: Position): readonly string[] {
  const prefixes: string[] = [];
  for (let next = from; next < until;) {
    let [span, digits] = [1n, digitsCount];
    for (; next % (span * 16n) === 0n && next + span * 16n <= until; digits--) span *= 16n;
    prefixes.push(hexOf(next).slice(0, digits));
    next += span;
  }
  return prefixes;
}

export class Timers {
  /** Exactly the timers below `#until`, in order. */
  readonly #loaded: Timer[] = [];
  #until: Position;
  /**
   * The next read ends at the next multiple of 2 to this power. It falls where timers are dense, and rises where they are sparse.
   */
  #bits = positionBits;

  /** Starts with nothing in memory. No stored timer may be below `from`, where the first read begins. */
  constructor(from: Position) {
    this.#until = from;
  }

  get loaded(): readonly Timer[] {
    return this.#loaded;
  }

  /** No timer is below this. */
  get from(): Position {
    return this.#loaded[0]?.position ?? this.#until;
  }

  get until(): Position {
    return this.#until;
  }

  get needsLoad(): boolean {
    return this.#until < endPosition && this.#loaded.length < loadedCount.min;
  }

  add(timer: Timer): void {
    if (timer.position >= this.#until) return;
    this.#loaded.splice(this.#indexOf(timer.position), 0, timer);
    if (this.#loaded.length > loadedCount.max) this.#until = (this.#loaded.pop() as Timer).position;
  }

  remove(position: Position): void {
    const index = this.#indexOf(position);
    if (this.#loaded[index]?.position === position) this.#loaded.splice(index, 1);
  }

  /** Reads one range, and narrows the next if it has too many records. The timers must not change in the meantime. */
  async load(read: (from: Position, until: Position) => Promise<RangeRead>): Promise<void> {
    const [from, bits] = [this.#until, BigInt(this.#bits)];
    const until = ((from >> bits) + 1n) << bits;
    const { timers, seen } = await read(from, until);
    if (seen.length >= rangeRecordsMax) {
      // The range was too full. The next read must end at or below the 129th lowest position that was seen, `low`. If the highest
      // bit in which `low` differs from `from` is bit n, the next multiple of 2^n after `from` is such an end.
      const low = seen.toSorted(compare)[rangeRecordsMax / 16] as Position;
      this.#bits = (from ^ low).toString(2).length - 1;
      return;
    }
    this.#loaded.push(...timers.toSorted((a, b) => compare(a.position, b.position)));
    this.#until = until;
    if (seen.length < rangeRecordsMax / 2) this.#bits = Math.min(positionBits, this.#bits + (seen.length === 0 ? 4 : 1));
  }

  #indexOf(position: Position): number {
    return firstIndex(this.#loaded, (timer) => timer.position >= position);
  }
}

const compare = (a: Position, b: Position) => (a < b ? -1 : Number(a > b));
