import { aFunction, aNumber, aSignal, checkedLater, rule, type Shape } from '../arguments.js';
import { type EncodedFilter, encodeFilter, type KeyFilter } from '../consumer/filter.js';
import { invalidArgument } from '../errors.js';
import type { OnErrorOption } from '../invalid-records.js';
import type { Deserializer } from '../serde.js';

/** Keys are compared like those of a Map, so they cannot be objects. */
export type TableKey = string | number | bigint | boolean;

export interface TableOptions<Key extends TableKey, Value> extends OnErrorOption {
  /** The table holds only these keys, and the node sends no others. */
  readonly filter?: KeyFilter | undefined;
  /**
   * The table holds only this many of its most recently changed rows, and iterates over them with the newest last. Rows are
   * compared by timestamp, then partition, then offset. A row that is pushed out is reported as a deletion.
   */
  readonly last?: number | undefined;
  /** The node sends changes at most this often, and only the latest value of each key. Default: 0. */
  readonly intervalMs?: number | undefined;
  /** Default: `text.deserialize`. Records without a key are ignored. */
  readonly keyDeserializer?: Deserializer<Key | null>;
  /** By default, values are bytes. It is not called for tombstones. */
  readonly valueDeserializer?: Deserializer<Value>;
  /** Aborting closes the table. */
  readonly signal?: AbortSignal;
}

export const tableShape: Shape<TableOptions<TableKey, unknown>> = {
  filter: checkedLater,
  last: rule('a positive integer', (value) => Number.isSafeInteger(value) && (value as number) > 0),
  intervalMs: aNumber,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  onError: aFunction,
  signal: aSignal,
};

export function encodeKeyFilter(method: string, filter: KeyFilter | undefined): EncodedFilter | undefined {
  const encoded = encodeFilter(method, filter);
  if (!encoded?.headers?.length) return encoded;
  const reason = 'a row whose next record or tombstone lacks them would never be updated or removed';
  throw invalidArgument(`${method}: a table cannot filter by headers, because ${reason}; filter by key, or use a consumer`);
}
