// Describes which records a WebSocket subscriber wants, if it does not want all. A selection has a filter on keys and headers,
// and options that reduce the amount further.
//
// A *table* is a subscription to the latest record of each key, which is called its *row*. The *history* is the part of the log
// that already exists when a subscription starts.

import { hash } from 'node:crypto';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { RecordFilter } from '@millrace/protocol/record-filter';
import type { SelectionSpec } from '../../native/cursors.js';

/** Which records a subscription wants, and how often. */
export interface Selection {
  readonly filter: RecordFilter;
  /** A table's changes are sent at most this often. It is 0 for any other subscription. */
  readonly intervalMs: number;
  /** The interval for sampling the history, or 0. */
  readonly sampleMs: number;
  /** A table loads only this many of the most recent rows, or all if it is 0. */
  readonly last: number;
  /** A hash of the filter, the interval and `last`. Subscribers with the same id share their pushes. */
  readonly id: string;
}

const intervalMsMax = 60_000;
const lastMax = 50_000;

export function newSelection(filter: RecordFilter, intervalMs = 0, sampleMs = 0, last = 0): Selection {
  return { filter, intervalMs, sampleMs, last, id: hash('sha256', JSON.stringify([filter, intervalMs, last]), 'base64') };
}

/** Returns `undefined` for a subscription to all records. */
export function selectionOf(filter: RecordFilter, sampleMs = 0): Selection | undefined {
  return sampleMs === 0 && filter.keys === undefined && filter.headers.length === 0
    ? undefined
    : newSelection(filter, 0, sampleMs);
}

export function tableSelectionOf(filter: RecordFilter, intervalMs: number, last: number): Result<Selection, Failure> {
  if (last > lastMax) return failed({ error: 'invalid-request', message: `last is ${last}, but may be at most ${lastMax}` });
  if (intervalMs <= intervalMsMax) return ok(newSelection(filter, intervalMs, 0, last));
  return failed({ error: 'invalid-request', message: `the interval is ${intervalMs} ms, but may be at most ${intervalMsMax}` });
}

export function nativeSelection({ id, filter, intervalMs, last }: Selection): SelectionSpec {
  return { name: id, headers: filter.headers, intervalMs, last, ...filter.keys };
}

/** An estimate of the memory that a filter takes, together with its entries in the index. */
export function filterSize({ keys, headers }: RecordFilter): number {
  const terms = keys === undefined ? [''] : [...keys.keys, ...keys.prefixes];
  const own = [...terms, ...headers].reduce((sum, { length }) => sum + 128 + length, 0);
  return own + terms.length * headers.length * 256;
}
