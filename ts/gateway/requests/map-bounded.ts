import { mapStepwise } from '@millrace/common/stepwise';
import { continueLater, inRequest, mustYield, runInSteps, runningQueue } from './queue.js';

/** Maximum concurrent calls per request, so that a request listing a huge number of items cannot crowd out others. */
export const inFlightMax = 64;
/** The higher limit for calls that may each wait seconds for a partition leader, so that their waits overlap. */
export const leaderCallsMax = 1024;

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
  let next = 0;
  let inFlight = 0;
  let isStarting = false;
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
      // `mustYield` does not measure the work that calls do in microtasks, so a turn also ends after a fixed number of them.
      const endsRound = inFlight > 0 && next % inFlightMax === 0 && next < items.length;
      if (endsRound || (next >= inFlightMax && mustYield())) return continueLater(startSome);
    }
    isStarting = false;
    if (inFlight === 0) done(results);
  };
  startMore();
}

/**
 * `mapBounded` for a request whose results can be far larger than its items, such as the descriptions of groups. If they take too
 * much memory, the request's connection closes and `done` is not called.
 */
export function gatherBounded<Item, Output>(
  items: readonly Item[],
  call: (item: Item, done: (result: Output) => void) => void,
  done: (results: readonly Output[]) => void,
): void {
  const queue = runningQueue();
  const releases: (() => void)[] = [];
  let isAborted = false;
  const keep = (result: Output) => {
    const release = isAborted ? undefined : queue?.reserveResult(sizeOf(result));
    if (release !== undefined) releases.push(release);
    else isAborted = queue !== undefined;
    return isAborted ? undefined : result;
  };
  mapBounded<Item, Output | undefined>(
    items,
    (item, report) => (isAborted ? report(undefined) : call(item, (result) => report(keep(result)))),
    (results) => {
      if (!isAborted) inRequest(done)(results as readonly Output[]);
      queue?.runWhenScheduled(() => {
        for (const release of releases) release();
      });
    },
  );
}

/** Roughly the encoded size of a value. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 4;
  let size = 16;
  for (const each of Array.isArray(value) ? value : Object.values(value)) size += sizeOf(each);
  return size;
}

/** `Array.map` for a list that may take several turns of the event loop. */
export function mapInSteps<Item, Output>(
  items: Iterable<Item>,
  map: (item: Item) => Output,
  done: (results: readonly Output[]) => void,
): void {
  runInSteps(mapStepwise(items, map), done);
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
