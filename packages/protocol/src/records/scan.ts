// Parses the records inside an uncompressed Kafka record batch. It only finds the positions of each record's key, value and
// headers, so a caller that skips most records creates no objects for them. iterate.ts builds record objects on top of this.

import { isOffset } from '../offset.js';
import { type BatchHeader, noTimestamp } from './header.js';
import { type Cursor, takeVarint, takeVarlong } from './varint.js';

/**
 * The ways in which records can be malformed: truncated inside a field, an invalid length, trailing bytes, or offsets that do
 * not increase.
 */
export type RecordProblem = 'truncated' | 'negative-size' | 'trailing-bytes' | 'offset-delta';

/** The end position of a null key or value. */
export const absent = -1;

/** The fields of a `RecordScan` that locate its current record. A copy of them stays valid as the scan goes on. */
export type RecordPlace = Omit<RecordScan, 'next'>;

/**
 * Scans a batch's records without allocating. After each `next`, the fields give the positions of the current record's
 * parts in `bytes`. Values shared by all records are read from the header once.
 */
export class RecordScan {
  readonly bytes: Uint8Array;
  offset = -1;
  timestamp = -1;
  /** The position in `bytes` where the record's encoded key, value and headers begin. They end at `recordEnd`. */
  bodyFrom = 0;
  recordEnd = 0;
  keyFrom = 0;
  /** `absent` if the key is null. */
  keyEnd = absent;
  valueFrom = 0;
  /** `absent` if the value is null. */
  valueEnd = absent;
  headersFrom = 0;
  headersCount = 0;
  /** Set if `next` returned false because of malformed data. */
  problem: RecordProblem | undefined;
  readonly #cursor: Cursor;
  readonly #end: number;
  readonly #baseOffset: number;
  readonly #lastOffsetDelta: number;
  readonly #firstTimestamp: number;
  /** The timestamp of every record, if the batch uses LogAppendTime. */
  readonly #appendTime: number | undefined;
  #remaining: number;
  #lastDelta = -1;
  readonly #isValidated: boolean;

  /**
   * The node reads its own batches as `validated`, so that no record that passed produce validation can stop or stall it. It then
   * does not walk the headers, and a timestamp that is more than 2^52 ms from the epoch counts as none.
   */
  constructor(header: BatchHeader, records: Uint8Array, origin?: 'validated') {
    this.#isValidated = origin === 'validated';
    this.bytes = records;
    this.#cursor = { bytes: records, position: 0, end: records.length };
    this.#end = records.length;
    this.#baseOffset = header.baseOffset;
    this.#lastOffsetDelta = header.lastOffsetDelta;
    this.#firstTimestamp = header.firstTimestamp;
    this.#appendTime = header.isLogAppendTime ? header.maxTimestamp : undefined;
    this.#remaining = header.recordsCount;
  }

  /** Advances to the next record. Returns false after the last record or an error. */
  next(): boolean {
    if (this.#remaining <= 0) return this.#checkEnd();
    this.#remaining--;
    const problem = this.#take();
    return problem === undefined || this.#stop(problem);
  }

  #checkEnd(): boolean {
    return this.#cursor.position < this.#end && this.#stop('trailing-bytes');
  }

  #stop(problem: RecordProblem): boolean {
    this.problem ??= problem;
    this.#remaining = 0;
    this.#cursor.position = this.#end;
    return false;
  }

  #take(): RecordProblem | undefined {
    const cursor = this.#cursor;
    cursor.end = this.#end;
    const size = takeVarint(cursor);
    if (size === undefined) return 'truncated';
    if (size < 0) return 'negative-size';
    if (size > cursor.end - cursor.position || size < 1) return 'truncated';
    cursor.end = cursor.position + size;
    this.recordEnd = cursor.end;
    // Skip the record's attributes byte, which is unused.
    cursor.position++;
    const problem = this.#takeBody(cursor);
    return problem === undefined && cursor.position < cursor.end ? 'trailing-bytes' : problem;
  }

  #takeBody(body: Cursor): RecordProblem | undefined {
    const timestampDelta = takeVarlong(body) ?? skipVarlong(body);
    const offsetDelta = takeVarint(body);
    this.bodyFrom = body.position;
    if (offsetDelta === undefined) return 'truncated';
    const problem = this.#takeKey(body) ?? this.#takeValue(body) ?? this.#skipHeaders(body);
    if (problem !== undefined) return problem;
    const offset = this.#baseOffset + offsetDelta;
    if (offsetDelta <= this.#lastDelta || offsetDelta > this.#lastOffsetDelta || !isOffset(offset)) return 'offset-delta';
    this.#lastDelta = offsetDelta;
    const stored = this.#appendTime ?? this.#firstTimestamp + timestampDelta;
    this.offset = offset;
    // Produce validation bounds only the timestamps in the batch's header.
    this.timestamp = Math.abs(stored) < (this.#isValidated ? 2 ** 52 : 2 ** 53) ? stored : noTimestamp;
    return undefined;
  }

  #takeKey(body: Cursor): RecordProblem | undefined {
    const problem = skipNullable(body);
    this.keyFrom = skippedFrom;
    this.keyEnd = skippedEnd;
    return problem;
  }

  #takeValue(body: Cursor): RecordProblem | undefined {
    const problem = skipNullable(body);
    this.valueFrom = skippedFrom;
    this.valueEnd = skippedEnd;
    return problem;
  }

  #skipHeaders(body: Cursor): RecordProblem | undefined {
    const count = takeVarint(body);
    if (count === undefined) return 'truncated';
    if (count < 0) return 'negative-size';
    this.headersFrom = body.position;
    this.headersCount = count;
    if (this.#isValidated) body.position = body.end;
    for (let index = 0; index < count && !this.#isValidated; index++) {
      const problem = skipNullable(body) ?? (skippedEnd === absent ? 'negative-size' : undefined) ?? skipNullable(body);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }
}

/** Skips a varlong that is too large for a number. */
function skipVarlong(cursor: Cursor): number {
  while (cursor.position < cursor.end && (cursor.bytes[cursor.position++] as number) >= 0x80);
  return Number.NaN;
}

// The range of the last skipped field. These are module variables because returning a pair would allocate an object per field.
let skippedFrom = 0;
let skippedEnd = absent;

function skipNullable(cursor: Cursor): RecordProblem | undefined {
  const size = takeVarint(cursor);
  if (size === undefined) return 'truncated';
  skippedFrom = cursor.position;
  skippedEnd = absent;
  if (size === -1) return undefined;
  if (size < 0) return 'negative-size';
  if (size > cursor.end - cursor.position) return 'truncated';
  cursor.position += size;
  skippedEnd = cursor.position;
  return undefined;
}
