/** Divides a list into consecutive slices of at most `countMax` items. */
export function slicesOf<Item>(items: readonly Item[], countMax: number): Item[][] {
  const length = Math.ceil(items.length / countMax);
  return Array.from({ length }, (_, index) => items.slice(index * countMax, (index + 1) * countMax));
}
