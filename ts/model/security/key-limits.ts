// The record keys that the scope of a token allows. A scope is a list of entries, each of which permits one operation on a
// resource. An entry for a topic can be limited to some keys or key prefixes, so that a web page reads only `cart/alice`, for
// example. Several entries for one topic add up, and one without a limit allows every key.

import { byteString, type KeySet, keySetOf, parseKeySet } from '@millrace/protocol/record-filter';
import { coversName, impliesOperation, wildcard } from '@millrace/protocol/security/acl';
import { isKeyLimited, type ScopeEntry } from '@millrace/protocol/security/principal';

/** A topic's keys must fit in one filter, because a subscription that names no keys gets them as its filter. */
export function keyLimitsProblem(scope: readonly ScopeEntry[]): string | undefined {
  const limited = scope.filter(isKeyLimited);
  for (const { operation, resourceName, patternType } of limited) {
    const mayOverlap = (other: ScopeEntry) =>
      other.operation === operation &&
      (patternType !== 'literal' || resourceName === wildcard || coversName(other, resourceName));
    const entries = limited.filter(mayOverlap);
    const all = parseKeySet({
      keys: entries.flatMap(({ keys = [] }) => keys),
      prefixes: entries.flatMap(({ keyPrefixes = [] }) => keyPrefixes),
    });
    if (!all.ok) return all.error.message;
  }
  return undefined;
}

/** Returns the keys of a topic that the scope permits reading or writing, or `undefined` if it allows every record. */
export function allowedKeys(
  scope: readonly ScopeEntry[] | undefined,
  operation: 'read' | 'write',
  topic: string,
): KeySet | undefined {
  const entries = scope?.filter(
    (each) => each.resourceType === 'topic' && impliesOperation(each.operation, operation) && coversName(each, topic),
  );
  if (entries === undefined || !entries.every(isKeyLimited)) return undefined;
  const sets = entries.map(keysOfEntry);
  if (sets.length === 1) return sets[0];
  return keySetOf(
    sets.flatMap(({ keys }) => keys),
    sets.flatMap(({ prefixes }) => prefixes),
  );
}

const keySets = new WeakMap<ScopeEntry, KeySet>();

function keysOfEntry(entry: ScopeEntry): KeySet {
  const { keys = [], keyPrefixes = [] } = entry;
  return keySets.getOrInsertComputed(entry, () => keySetOf(keys.map(byteString), keyPrefixes.map(byteString)));
}
