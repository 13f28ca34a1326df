import type { CoordinatorLog } from '../model/group-ports.js';
import type { Offset } from '../model/offset.js';
import type { Appender } from './log/appender.js';
import type { GroupRecord } from './records/record.js';

const chunkRecordsMax = 256;

/**
 * Keeps the log's size proportional to its live data by rewriting it in three steps:
 *
 * 1. List the live keys and append their records again, in chunks interleaved with client appends. A key that changed since
 *    the listing is copied in its newer form or skipped, because the record that changed it also comes after the start of
 *    the copy. A crash leaves the old records and part of the copy, which replay to the same state.
 * 2. Once the last chunk is durable, everything before the copy is redundant. A crash leaves every record twice.
 * 3. Advance the log start offset to the start of the copy. This is a journal entry, durable before any file is removed. A
 *    crash before it is the same as in step 2, and after it recovery removes the remaining old segments.
 *
 * The next rewrite starts when the log holds twice the live records plus a margin, so on average each record is copied less
 * than once.
 */
export class Rewrite {
  readonly #log: CoordinatorLog;
  readonly #appender: Appender<GroupRecord>;
  readonly #liveCount: () => number;
  readonly #snapshot: () => Iterable<GroupRecord>;
  readonly #deadMax: number;
  readonly #onRewritten: () => void;
  #source: Iterator<GroupRecord> | undefined;
  #start: Offset | undefined;
  /** The number of records after the log start, or after the start of the copy in progress. */
  #count: number;
  #nextCheckCount = 0;

  constructor(options: {
    readonly log: CoordinatorLog;
    readonly appender: Appender<GroupRecord>;
    readonly snapshot: () => Iterable<GroupRecord>;
    readonly liveCount: () => number;
    readonly loadedCount: number;
    readonly deadMax: number;
    readonly onRewritten: () => void;
  }) {
    this.#log = options.log;
    this.#appender = options.appender;
    this.#snapshot = options.snapshot;
    this.#liveCount = options.liveCount;
    this.#count = options.loadedCount;
    this.#deadMax = options.deadMax;
    this.#onRewritten = options.onRewritten;
  }

  /**
   * Counts appended records and starts a rewrite if one is due. Counting the live records is not free, so it is done only
   * occasionally.
   */
  appended(count: number, wallMs: number): void {
    this.#count += count;
    if (this.#source !== undefined || this.#count < this.#nextCheckCount) return;
    this.#nextCheckCount = 2 * this.#liveCount() + this.#deadMax;
    if (this.#count < this.#nextCheckCount) return;
    this.#count = 0;
    this.#start = undefined;
    this.#source = this.#snapshot()[Symbol.iterator]();
    this.#next(wallMs);
  }

  /** Appends the next chunk. Only one is in flight at a time, so that client appends can interleave. */
  #next(wallMs: number): void {
    const chunk = this.#takeChunk();
    if (chunk.length === 0) {
      this.#source = undefined;
      this.#nextCheckCount = 0;
      if (this.#start !== undefined) this.#trim(this.#start);
      // There are no live records and therefore no copy, so everything appended so far can be trimmed.
      else this.#appender.after(this.#appender.appended, () => this.#trim(this.#appender.end));
      return;
    }
    this.#count += chunk.length;
    this.#appender.append(chunk, wallMs, (first) => {
      this.#start ??= first;
      this.#next(wallMs);
    });
  }

  /** If trimming fails, the log just stays longer than necessary until the next rewrite. */
  #trim(start: Offset): void {
    this.#log.trim(start, (result) => {
      if (result.ok) this.#onRewritten();
    });
  }

  #takeChunk(): readonly GroupRecord[] {
    const chunk: GroupRecord[] = [];
    while (chunk.length < chunkRecordsMax) {
      const next = this.#source?.next();
      if (next === undefined || next.done === true) break;
      chunk.push(next.value);
    }
    return chunk;
  }
}
