import { continueLater, inRequest, mustYield, runInSteps } from '../requests/queue.js';

/** Maximum concurrent calls per request, so that a request listing a huge number of items cannot crowd out others. */
export const inFlightMax = 64;

/**
 * Calls `call` for each item in order, with bounded concurrency. `done` receives the results in item order, possibly before
 * this returns. Within a request, a long list may take several turns of the event loop.
 */
export function mapBounded<Item, Output>(
  items: readonly Item[],
  call: (item: Item, done: (result: Output) => void) => void,
  done: (results: readonly Output[]) => void,
  concurrency = inFlightMax,
): void {
  const results = new Array<Output>(items.length);
  let [next, inFlight, isStarting] = [0, 0, false];
  // A call that completes synchronously re-enters this function. `isStarting` makes the outer loop continue instead of
  // recursing.
  const startMore = () => {
    if (isStarting) return;
    isStarting = true;
    startSome();
  };
  const onResult = inRequest((index: number, result: Output) => {
    results[index] = result;
    inFlight -= 1;
    startMore();
  });
  const startSome = () => {
    while (inFlight < concurrency && next < items.length) {
      const index = next++;
      inFlight += 1;
      call(items[index] as Item, (result) => onResult(index, result));
      if (next >= inFlightMax && next % 16 === 0 && mustYield()) return continueLater(startSome);
    }
    isStarting = false;
    if (inFlight === 0) done(results);
  };
  startMore();
}

/** `Array.map` for a list that may take several turns of the event loop. */
export function mapInSteps<Item, Output>(
  items: Iterable<Item>,
  map: (item: Item) => Output,
  done: (results: readonly Output[]) => void,
): void {
  function* steps(): Generator<void, readonly Output[]> {
    const results: Output[] = [];
    for (const item of items) if (results.push(map(item)) % inFlightMax === 0) yield;
    return results;
  }
  runInSteps(steps(), done);
}

/**
 * The promise version of `mapBounded`, for controller commands. The bound matters because all clients share the
 * controller's limited queue.
 */
export function mapBoundedAsync<Subject, Outcome>(
  subjects: readonly Subject[],
  command: (subject: Subject) => Promise<Outcome>,
): Promise<readonly Outcome[]> {
  return new Promise((resolve, reject) => {
    mapBounded<Subject, Outcome>(subjects, (subject, done) => void command(subject).then(done, reject), resolve);
  });
}
