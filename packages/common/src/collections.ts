// Helpers for arrays and maps.

/** Appends a value to the key's list, and starts that list if the key has none. */
export function appendTo<Key, Value>(lists: Map<Key, Value[]>, key: Key, value: Value): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else list.push(value);
}

/** Adds `change` to the key's count, and returns the new count. A key whose count falls to zero is removed. */
export function addToCount<Key>(counts: Map<Key, number>, key: Key, change: number): number {
  const count = (counts.get(key) ?? 0) + change;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
  return count;
}

/** Divides a list into consecutive slices of at most `countMax` items. */
export function slicesOf<Item>(items: readonly Item[], countMax: number): Item[][] {
  const length = Math.ceil(items.length / countMax);
  return Array.from({ length }, (_, index) => items.slice(index * countMax, (index + 1) * countMax));
}

/**
 * Binary search. Returns the index of the first item that passes the test, or the length if none does. All items after that one
 * must pass too.
 */
export function firstIndex<T>(items: readonly T[], passes: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (passes(items[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}
