// A loop whose length a client chooses is written as a generator, so that it can give up the thread in the middle.
// Its caller, usually `RequestQueue`, decides at each `yield` whether it continues now or in a later turn of the event loop.
//
// Say a request names 1,000 partitions. Its loop calls `isEndOfStep` for each, and so yields after every 64, which is 15 times. A
// request with 10 partitions never yields.

/** Work that may pause at each `yield`. Cluster metadata and ACLs can change during a pause. */
export type Stepwise<T = void> = Generator<void, T, void>;

const stepItemsCount = 64;
/** The items that the running generator has visited, in all of its loops. A small request therefore never yields. */
let itemsCount = 0;

/** Counts visited items. A loop must yield when this returns true. */
export function isEndOfStep(count = 1): boolean {
  itemsCount += count;
  return itemsCount % stepItemsCount < count;
}

/** Runs steps until the work ends, or until `mustPause` returns true. It gets the number of items visited in this call. */
export function advance<T>(work: Stepwise<T>, mustPause: (itemsCount: number) => boolean): IteratorResult<void, T> {
  const outerCount = itemsCount;
  itemsCount = 0;
  let next = work.next();
  while (!next.done && !mustPause(itemsCount)) next = work.next();
  itemsCount = outerCount;
  return next;
}

/** Runs the work without a pause. */
export function runToEnd<T>(work: Stepwise<T>): T {
  return advance(work, () => false).value as T;
}

export function isStepwise(value: unknown): value is Stepwise<unknown> {
  return (value as Partial<Record<symbol, unknown>> | null | undefined)?.[Symbol.toStringTag] === 'Generator';
}

export function* mapStepwise<Item, Output>(
  items: Iterable<Item>,
  map: (item: Item, index: number) => Output,
): Stepwise<Output[]> {
  const results: Output[] = [];
  for (const item of items) {
    results.push(map(item, results.length));
    if (isEndOfStep()) yield;
  }
  return results;
}

/** `mapStepwise` for items that have lists of their own, such as topics with partitions. */
export function* mapNested<Item, Output>(
  items: Iterable<Item>,
  map: (item: Item, index: number) => Stepwise<Output>,
): Stepwise<Output[]> {
  const results: Output[] = [];
  for (const item of items) {
    results.push(yield* map(item, results.length));
    if (isEndOfStep()) yield;
  }
  return results;
}
