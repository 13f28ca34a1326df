// Keeps the fields of a stored value that this client's schema does not know. `client.update` (update.ts) reads a key's JSON
// value, parses it with a schema such as one from zod, passes the schema's output to the application's update function, and
// writes the result. It calls `findUnknownFields` before that function, and applies the returned `Restore` to the result.
//
// Say a deploy adds `tags` to a ticket, and a web page that was opened earlier closes a ticket. Its schema strips `tags`, so the
// update function never sees them, and writing its result would delete them. So `update` puts each stripped field back where it
// was.
//
// The update function may also move an object, and the stripped fields must follow it. So objects in the schema's output get a
// mark: a `Restore` function under the symbol `origin`, which a spread copies. There are two kinds:
//
// - An object mark is set on an object that lost fields. It adds them back, wherever the object has moved to.
// - An element mark is set on each element of an array in which anything was stripped, and replaces its object mark. It restores
//   the element too, and also identifies the element's old index.
//
// Say `[{ id: 1, tags }, { id: 2 }]` is stored, and the function reverses the array and spreads each element. The copy at index 1
// has the element mark of index 0, so it gets `tags`.
//
// An element that the function has built anew has no mark. If the array has kept its length, that element takes the fields of an
// equal old element, or else of the old one at its index, unless that one is still in the array. If the length has changed, it
// takes none, and the update throws if the array has elements but none is recognized.

import { documentOf } from '../declaration.js';
import { invalidArgument } from '../errors.js';

/** Takes the updated version of a value, and returns it with the stored version's unknown fields. */
type Restore = (next: unknown) => unknown;

/** The comparison stops at this depth, because another writer could nest a value deeply enough to overflow the stack. */
const depthMax = 100;
const origin = Symbol('restores the unknown fields of this object');

/** Whether this is a plain object. An instance of a class is left alone, because a copy would lose its `toJSON`. */
const isRecord = (value: unknown): value is object =>
  Object(value) === value && Object.getPrototypeOf(value) === Object.prototype;

/** Compares a stored value with the schema's output for it. Returns `undefined` if the schema has stripped nothing. */
export function findUnknownFields(stored: unknown, output: unknown): Restore | undefined {
  const restore = compare(stored, output, ['value']);
  return restore && ((next) => restoreMoved(restore(next)));
}

/**
 * The second pass, which restores the objects that the update function has moved. The first pass has replaced each object that it
 * restored with a copy without a mark, so any object that still has a mark is in a new place.
 */
function restoreMoved(value: unknown): unknown {
  const next: unknown = Object(value)[origin]?.(value) ?? value;
  if (Array.isArray(next)) return next.map(restoreMoved);
  return isRecord(next) ? Object.fromEntries(Object.entries(next).map(([name, each]) => [name, restoreMoved(each)])) : next;
}

function compare(stored: unknown, output: unknown, path: string[]): Restore | undefined {
  if (path.length > depthMax) return undefined;
  if (Array.isArray(stored) && Array.isArray(output) && stored.length === output.length) return inArray(stored, output, path);
  if (!isRecord(stored) || !isRecord(output)) return undefined;
  const known = new Map(Object.entries(output));
  const unknown = Object.entries(stored).filter(([name]) => !known.has(name));
  const inner = new Map(Object.entries(stored).map(([name, each]) => [name, compare(each, known.get(name), [...path, name])]));
  if (unknown.length === 0 && ![...inner.values()].some(Boolean)) return undefined;
  const restore: Restore = (next) => {
    if (!isRecord(next)) return next;
    const fields = Object.entries(next).map(([name, each]) => {
      // `own` restores the value that was stored under this name. `mark` came with the value that is here now. If they differ,
      // the value may come from elsewhere, so `moved` is the value with the fields from its old place. `own` then adds those
      // of this place that are still missing.
      const [own, mark] = [inner.get(name), Object(each)[origin]];
      const moved = mark && mark !== own ? mark(each) : each;
      return [name, own?.(moved) ?? moved];
    });
    return Object.fromEntries([...fields, ...unknown.filter(([name]) => !Object.hasOwn(next, name))]);
  };
  if (unknown.length > 0) Reflect.set(output, origin, restore);
  return restore;
}

function inArray(stored: readonly unknown[], output: readonly unknown[], path: string[]): Restore | undefined {
  const restores = stored.map((each, index) => compare(each, output[index], [...path, `${index}`]));
  if (!restores.some(Boolean)) return undefined;
  // Gives an element's old index, by two kinds of key: its element mark, which also finds a spread copy, and the element itself.
  // A frozen element takes no mark, so only the second key finds it, and only as long as it is not copied.
  const indexes = new Map(output.map((each, index) => [each, index]));
  for (const [index, each] of output.entries()) {
    const mark: Restore = (next) => restores[index]?.(next);
    Reflect.set(Object(each), origin, mark);
    indexes.set(mark, index);
  }
  const documents = output.map(documentOf);
  const equals = new Map(documents.map((document, index) => [document, index]));
  const findEqual = (document: string, index: number) => (documents[index] === document ? index : equals.get(document));
  return (next) => {
    if (!Array.isArray(next)) return next;
    const hasSameLength = next.length === restores.length;
    // The old index of each new element, or undefined if it is not recognized as one of this array's.
    const origins = next.map((each, index) => {
      if (origin in Object(each)) return indexes.get(each[origin]);
      return indexes.get(each) ?? (hasSameLength ? findEqual(documentOf(each), index) : undefined);
    });
    const kept = new Set(origins.filter((index) => index !== undefined));
    if (!hasSameLength && next.length > 0 && kept.size === 0)
      throw invalidArgument(
        `update: ${path.join('.')} has fields that this client's schema lacks, and they would be lost; update the client, or copy the elements with a spread`,
      );
    return next.map((each, index) => {
      const from = origins[index] ?? (hasSameLength && !kept.has(index) && !(origin in Object(each)) ? index : -1);
      return restores[from]?.(each) ?? each;
    });
  };
}
