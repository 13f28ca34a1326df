// Helpers for arrays.

/** Like `Map.groupBy`, which Node 20 lacks. */
export function groupBy<T, Key>(items: Iterable<T>, groupOf: (item: T) => Key): Map<Key, T[]> {
  const groups = new Map<Key, T[]>();
  for (const item of items) {
    const group = groups.get(groupOf(item));
    if (group === undefined) groups.set(groupOf(item), [item]);
    else group.push(item);
  }
  return groups;
}

/** Divides a list into consecutive slices of at most `countMax` items. */
export function slicesOf<Item>(items: readonly Item[], countMax: number): Item[][] {
  const length = Math.ceil(items.length / countMax);
  return Array.from({ length }, (_, index) => items.slice(index * countMax, (index + 1) * countMax));
}
