import type { RecordFilter as WireFilter } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { anObject, arrayOf, checkArgument, checkOptions, objectOf, rule, type Shape } from '../arguments.js';
import { encodeUtf8 } from '../serde.js';

/** Strings are compared as UTF-8. */
export interface KeyFilter {
  /** A record matches if it has one of `keys`, or a key that starts with one of `keyPrefixes`. An empty list matches no key. */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  readonly keyPrefixes?: readonly (string | Uint8Array)[] | undefined;
}

/** Selects records on the node. A record must match the keys, if there are any conditions on them, and all of the headers. */
export interface RecordFilter extends KeyFilter {
  readonly headers?: Readonly<Record<string, string | Uint8Array>> | undefined;
}

export type EncodedFilter = Draft<WireFilter>;

export const aKey = rule('a string or bytes', (value) => typeof value === 'string' || value instanceof Uint8Array);
const aKeyList = arrayOf('strings or bytes', aKey);
const filterShape: Shape<RecordFilter> = { keys: aKeyList, keyPrefixes: aKeyList, headers: objectOf(aKey) };

/** Bytes are copied, because a request may be sent again long after the call. */
export const bytesOf = (value: string | Uint8Array): Uint8Array =>
  typeof value === 'string' ? encodeUtf8(value) : new Uint8Array(value);

/** Checks the form of a filter, and returns undefined if it has no conditions. The node checks its size. */
export function encodeFilter(method: string, filter: RecordFilter | undefined): EncodedFilter | undefined {
  if (filter === undefined) return undefined;
  checkArgument(method, 'filter', filter, anObject);
  checkOptions(`${method}: filter`, filter, filterShape);
  const { keys, keyPrefixes } = filter;
  const headers = Object.entries(filter.headers ?? {}).map(([name, value]) => ({ name: bytesOf(name), value: bytesOf(value) }));
  if (keys === undefined && keyPrefixes === undefined) return headers.length === 0 ? undefined : { headers };
  return { keys: { keys: keys?.map(bytesOf) ?? [], prefixes: keyPrefixes?.map(bytesOf) ?? [] }, headers };
}
