import type { Serde } from '../serde.js';

export interface StoreOptions<Value> {
  /** Names the store and its internal topics, and is what queries refer to. The default is derived from the source topic. */
  readonly name?: string;
  /** How the stored values are serialized. */
  readonly value?: Serde<Value>;
}

/** The options of an operator that changes the key. A key that is not a string needs a serde. */
// TypeScript checks the number of arguments before it has inferred the key type, so `unknown` must not need a serde either.
export type KeyArguments<Key, Others = unknown> = [unknown extends Key ? string : NonNullable<Key>] extends [string]
  ? [options?: Others & { readonly key?: Serde<NonNullable<Key>> }]
  : [options: Others & { readonly key: Serde<NonNullable<Key>> }];

/** Returns the options object from a list of `KeyArguments`, or an empty one. */
export function keyOptions<Others>(args: readonly unknown[]): Partial<Others> & { readonly key?: Serde<unknown> } {
  return args[0] ?? {};
}

/** The serializing half of a serde. A sink needs no more, so it accepts a serde for a wider type than the stream's. */
export type Writer<T> = Pick<Serde<NonNullable<T>>, 'serialize'>;

export interface SinkOptions<Key, Value> {
  /** The default is the serde that the keys were read or last re-keyed with. */
  readonly key?: Writer<Key>;
  /** The default is the source's serde while the values are unchanged, and JSON after that. */
  readonly value?: Writer<Value>;
}
