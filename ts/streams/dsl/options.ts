import type { Serde } from '../serde.js';

export interface StoreOptions<Value> {
  /** Names the store and its internal topics, and is what queries refer to. The default is derived from the source topic. */
  readonly name?: string;
  /** How the stored values are serialized. */
  readonly value?: Serde<Value>;
}

/** The options of an operator that changes the key. A key that is not a string needs a serde. */
// The compiler counts the arguments once before it has inferred the key, which is `unknown` then and must pass too.
export type KeyArguments<Key, Others = unknown> = [unknown extends Key ? string : NonNullable<Key>] extends [string]
  ? [options?: Others & { readonly key?: Serde<NonNullable<Key>> }]
  : [options: Others & { readonly key: Serde<NonNullable<Key>> }];

/** `KeyArguments` as an implementation sees them. */
export function keyOptions<Others>(args: readonly unknown[]): Partial<Others> & { readonly key?: Serde<unknown> } {
  return args[0] ?? {};
}

/** A serde of which only the writing half matters, so it may accept more than the stream holds. */
export type Writer<T> = Pick<Serde<NonNullable<T>>, 'serialize'>;

export interface SinkOptions<Key, Value> {
  /** The default is the serde that the keys were read or last re-keyed with. */
  readonly key?: Writer<Key>;
  /** The default is the source's serde while the values are unchanged, and JSON after that. */
  readonly value?: Writer<Value>;
}
