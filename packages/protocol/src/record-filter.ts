// Selects records by key and by header. Subscriptions, REST reads and key-limited tokens all use these rules.

import { firstIndex } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from './errors.js';

/** Bytes as a string with one character per byte (Latin-1), so that they can be map keys and be compared with `startsWith`. */
export type ByteString = string & { readonly brand: 'ByteString' };

export function byteString(bytes: Uint8Array | string): ByteString {
  const buffer = typeof bytes === 'string' ? Buffer.from(bytes) : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return buffer.toString('latin1') as ByteString;
}

/** Exact keys and key prefixes. Both lists are sorted, and no entry covers another, so a key matches at most one. */
export interface KeySet {
  readonly keys: readonly ByteString[];
  readonly prefixes: readonly ByteString[];
}

/** A record matches if its key is in `keys` and it has all of `headers`. */
export interface RecordFilter {
  /** `undefined` matches every key, and records without one. */
  readonly keys: KeySet | undefined;
  /** Distinct and sorted. Each is made by `headerTerm`. */
  readonly headers: readonly string[];
}

export const matchAll: RecordFilter = { keys: undefined, headers: [] };

export const filterLimits = {
  /** Keys and prefixes together. */
  keysMax: 1000,
  keySizeMax: 1024,
  prefixSizeMax: 256,
  /** Keys and prefixes together. */
  keysSizeMax: 64 << 10,
  headersMax: 16,
  /** Applies to the name and to the value. */
  headerSizeMax: 1024,
  /** A filter is compared with only this many headers of a record, which can have millions. */
  recordHeadersMax: 1024,
  /** Selected records are sent uncompressed, and 2 KB of compressed data can hold a record of 64 MiB. */
  recordSizeMax: 8 << 20,
} as const;

/** Text stands for its UTF-8 encoding. */
type Bytes = Uint8Array | string;

export interface KeyList {
  readonly keys: readonly Bytes[];
  readonly prefixes: readonly Bytes[];
}

export interface FilterRequest {
  readonly keys: KeyList | undefined;
  readonly headers: readonly { readonly name: Bytes; readonly value: Bytes; readonly isFirstSegment?: boolean }[];
}

/**
 * One string for a header's name and value. The length keeps "a" = "bc" apart from "ab" = "c". With `isFirstSegment`, `value` is
 * the part of the header's value before its first "/".
 */
export function headerTerm(name: ByteString, value: ByteString, isFirstSegment = false): string {
  return `${name.length}${isFirstSegment ? '/' : ':'}${name}${value}`;
}

const invalid = (message: string) => failed<Failure>({ error: 'invalid-request', message });

export function parseKeySet(list: KeyList): Result<KeySet, Failure> {
  const { keysMax, keySizeMax, prefixSizeMax, keysSizeMax } = filterLimits;
  const count = list.keys.length + list.prefixes.length;
  if (count > keysMax)
    return invalid(`${count} keys and key prefixes are more than the limit of ${keysMax}; use a common prefix`);
  const keys = list.keys.map(byteString);
  const prefixes = list.prefixes.map(byteString);
  if (keys.some(({ length }) => length > keySizeMax)) return invalid(`a key to select may have at most ${keySizeMax} bytes`);
  if (prefixes.some(({ length }) => length > prefixSizeMax))
    return invalid(`a key prefix may have at most ${prefixSizeMax} bytes`);
  const size = [...keys, ...prefixes].reduce((sum, { length }) => sum + length, 0);
  if (size > keysSizeMax) return invalid(`the keys and key prefixes have ${size} bytes, more than the limit of ${keysSizeMax}`);
  return ok(keySetOf(keys, prefixes));
}

/** Sorts the entries, and drops those that another one covers. */
export function keySetOf(keys: readonly ByteString[], prefixes: readonly ByteString[]): KeySet {
  const shortest: ByteString[] = [];
  for (const prefix of [...prefixes].sort()) if (!hasPrefixOf(shortest, prefix)) shortest.push(prefix);
  return { keys: [...new Set(keys)].filter((key) => !hasPrefixOf(shortest, key)).sort(), prefixes: shortest };
}

export function parseFilter({ keys: list, headers }: FilterRequest): Result<RecordFilter, Failure> {
  const { headersMax, headerSizeMax } = filterLimits;
  const keys = list === undefined ? ok(undefined) : parseKeySet(list);
  if (!keys.ok) return keys;
  if (headers.length > headersMax) return invalid(`a filter may have at most ${headersMax} headers, not ${headers.length}`);
  const pairs = headers.map(({ name, value }) => [byteString(name), byteString(value)] as const);
  if (pairs.flat().some(({ length }) => length > headerSizeMax))
    return invalid(`the name and the value of a header in a filter may each have at most ${headerSizeMax} bytes`);
  const terms = pairs.map(([name, value], index) => headerTerm(name, value, headers[index]?.isFirstSegment));
  return ok({ keys: keys.value, headers: [...new Set(terms)].sort() });
}

/** Whether the set has this key. A record without a key is in no set. */
export function hasKey({ keys, prefixes }: KeySet, key: ByteString | null): boolean {
  return key !== null && (floorOf(keys, key) === key || hasPrefixOf(prefixes, key));
}

/** Returns the first key or prefix of `wanted` that selects a key outside `allowed`, or `undefined` if there is none. */
export function firstOutside(wanted: KeySet, allowed: KeySet): ByteString | undefined {
  return wanted.keys.find((key) => !hasKey(allowed, key)) ?? wanted.prefixes.find((each) => !hasPrefixOf(allowed.prefixes, each));
}

/** The keys that are in both sets. */
export function intersectionOf(one: KeySet, other: KeySet): KeySet {
  const within = (inner: KeySet, outer: KeySet) => ({
    keys: inner.keys.filter((key) => hasKey(outer, key)),
    prefixes: inner.prefixes.filter((prefix) => hasPrefixOf(outer.prefixes, prefix)),
  });
  const [a, b] = [within(one, other), within(other, one)];
  return keySetOf([...a.keys, ...b.keys], [...a.prefixes, ...b.prefixes]);
}

/** No prefix in the list starts with another, so only the one just before the key in sort order can be a prefix of it. */
function hasPrefixOf(prefixes: readonly ByteString[], key: ByteString): boolean {
  const prefix = floorOf(prefixes, key);
  return prefix !== undefined && key.startsWith(prefix);
}

/** The last entry that is not greater than `key`. */
function floorOf(sorted: readonly ByteString[], key: ByteString): ByteString | undefined {
  const above = firstIndex(sorted, (entry) => entry > key);
  return above === 0 ? undefined : sorted[above - 1];
}
