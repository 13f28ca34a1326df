import { aFunction, aSignal, type Shape } from '../arguments.js';
import type { Deserializer } from '../serde.js';

/** Keys are compared like those of a Map, so they cannot be objects. */
export type TableKey = string | number | bigint | boolean;

export interface TableOptions<Key extends TableKey, Value> {
  /** Default: `text.deserialize`. Records without a key are ignored. */
  readonly keyDeserializer?: Deserializer<Key | null>;
  /** By default, values are bytes. It is not called for tombstones. */
  readonly valueDeserializer?: Deserializer<Value>;
  /** Aborting closes the table. */
  readonly signal?: AbortSignal;
}

export const tableShape: Shape<TableOptions<TableKey, unknown>> = {
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  signal: aSignal,
};
