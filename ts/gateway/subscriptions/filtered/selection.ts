import { createHash } from 'node:crypto';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { type ByteString, filterLimits, type RecordFilter } from '@millrace/protocol/record-filter';
import type { Crc32c } from '@millrace/protocol/records/crc32c';
import { offsetSpanMax, recordOverheadMax, type SparseRecord, sparseBatch } from '@millrace/protocol/records/sparse';
import type { Batches } from '../../../model/ports.js';
import type { ScannedRecord } from './scanner.js';

/** Which records a subscription wants, and how often. */
export interface Selection {
  readonly filter: RecordFilter;
  /** Whether a record is sent only while it is the latest of its key. */
  readonly isLatest: boolean;
  readonly intervalMs: number;
  /** A hash of the filter and the interval. Subscribers with the same id share their pushes. */
  readonly id: string;
}

const intervalMsMax = 60_000;

const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** Returns `undefined` for a subscription to all records. `intervalMs` is given only for latest values. */
export function selectionOf(filter: RecordFilter, intervalMs: number | undefined): Result<Selection | undefined, Failure> {
  const isLatest = intervalMs !== undefined;
  if (!isLatest && filter.keys === undefined && filter.headers.length === 0) return ok(undefined);
  if (isLatest && intervalMs > intervalMsMax)
    return invalid(`the interval is ${intervalMs} ms, but may be at most ${intervalMsMax}`);
  if (isLatest && filter.headers.length > 0)
    return invalid('latest values can be filtered only by key, because a row whose headers stop matching would never disappear');
  const id = createHash('sha256')
    .update(JSON.stringify([filter, intervalMs]))
    .digest('base64');
  return ok({ filter, isLatest, intervalMs: intervalMs ?? 0, id });
}

/** An estimate of the memory that a filter takes, together with its entries in the index. */
export function filterSize({ keys, headers }: RecordFilter): number {
  const terms = keys === undefined ? [''] : [...keys.keys, ...keys.prefixes];
  const own = [...terms, ...headers].reduce((sum, { length }) => sum + 128 + length, 0);
  return own + terms.length * headers.length * 256;
}

const { recordSizeMax } = filterLimits;
/** Stands for the body of a record that is too large to send. No real body is empty. */
const tooLarge = '' as ByteString;

export function bodyOf(record: ScannedRecord): ByteString {
  return record.recordEnd - record.bodyFrom > recordSizeMax ? tooLarge : record.slice(record.bodyFrom, record.recordEnd);
}

/** A push has about this size unless one record is larger, so that a slow link shows progress. */
const pushSizeMax = 32 << 10;

/** Collects selected records in offset order, and encodes them as the batches of one or more pushes. */
export class SelectedRecords {
  readonly #records: SparseRecord[] = [];
  readonly #sizeMax: number;
  #size = 0;
  /** Set if the first record cannot be sent. */
  failure: Failure | undefined;

  /** The first record is accepted whatever its size. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /** About the size of the encoded records. */
  get size(): number {
    return this.#size;
  }

  get isEmpty(): boolean {
    return this.#records.length === 0;
  }

  /** Returns false if the record has to wait for a later push. */
  add(record: SparseRecord): boolean {
    const size = this.#size + recordOverheadMax + record.body.length;
    if (!this.isEmpty && (size > this.#sizeMax || record.body === tooLarge)) return false;
    if (record.body === tooLarge) {
      const message = `the record at offset ${record.offset} has more than ${recordSizeMax} bytes; skip it, or read it without a filter`;
      this.failure = { error: 'limit-exceeded', message };
      return false;
    }
    this.#records.push(record);
    this.#size = size;
    return true;
  }

  /** The last batch ends at `next`. Without records, that is one empty batch. */
  encode(next: Offset, leaderEpoch: number, crc32c: Crc32c): readonly Batches[] {
    const pushes: Batches[] = [];
    let records: SparseRecord[] = [];
    let size = 0;
    const finish = (end = ((records.at(-1) as SparseRecord).offset + 1) as Offset) => {
      const batch = sparseBatch(records, end, leaderEpoch, crc32c);
      pushes.push({
        parts: [batch],
        size: batch.length,
        base: records[0]?.offset ?? ((end - 1) as Offset),
        next: end,
        leaderEpoch,
      });
      [records, size] = [[], 0];
    };
    const isTooFar = (offset: Offset) => offset - (records[0]?.offset ?? offset) >= offsetSpanMax;
    for (const record of this.#records) {
      if (size >= pushSizeMax || isTooFar(record.offset)) finish();
      records.push(record);
      size += record.body.length;
    }
    if (isTooFar(next)) finish();
    finish(next);
    return pushes;
  }
}
