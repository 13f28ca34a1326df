import { createHash } from 'node:crypto';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { RecordFilter } from '@millrace/protocol/record-filter';

/** Which records a subscription wants, and how often. */
export interface Selection {
  readonly filter: RecordFilter;
  /** Whether a record is sent only while it is the latest of its key. */
  readonly isLatest: boolean;
  readonly intervalMs: number;
  /** The interval for sampling the history, or 0. */
  readonly sampleMs: number;
  /** A hash of the filter and the interval. Subscribers with the same id share their pushes. */
  readonly id: string;
}

const intervalMsMax = 60_000;

const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** Returns `undefined` for a subscription to all records. `intervalMs` is given only for latest values. */
export function selectionOf(
  filter: RecordFilter,
  intervalMs: number | undefined,
  sampleMs = 0,
): Result<Selection | undefined, Failure> {
  const isLatest = intervalMs !== undefined;
  if (!isLatest && sampleMs === 0 && filter.keys === undefined && filter.headers.length === 0) return ok(undefined);
  if (isLatest && intervalMs > intervalMsMax)
    return invalid(`the interval is ${intervalMs} ms, but may be at most ${intervalMsMax}`);
  if (isLatest && filter.headers.length > 0)
    return invalid('latest values can be filtered only by key, because a row whose headers stop matching would never disappear');
  if (isLatest && sampleMs > 0) return invalid('latest values have no history to sample');
  const id = createHash('sha256')
    .update(JSON.stringify([filter, intervalMs]))
    .digest('base64');
  return ok({ filter, isLatest, intervalMs: intervalMs ?? 0, sampleMs, id });
}

/** An estimate of the memory that a filter takes, together with its entries in the index. */
export function filterSize({ keys, headers }: RecordFilter): number {
  const terms = keys === undefined ? [''] : [...keys.keys, ...keys.prefixes];
  const own = [...terms, ...headers].reduce((sum, { length }) => sum + 128 + length, 0);
  return own + terms.length * headers.length * 256;
}
