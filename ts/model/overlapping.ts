// Lets many callers share the runs of an asynchronous function, while each gets the result of a run that began after its call. It
// is for questions to other nodes whose answer must be fresh, as in ts/gateway/partitions/leaders.ts.
//
// `coalesced` in @millrace/common makes the same promise with one run at a time, so a call can take two round trips: the rest of
// the current run, and then its own. Here runs may overlap. Say a run takes 50 ms and starts at 0 ms. Calls at 0.5 ms and 1 ms
// share a second run, which starts at 2 ms. They get its result at 52 ms instead of 100 ms.

import type { Clock } from '@millrace/common/clock';

/** How long after the start of a run the next may start beside it. Between the nodes of one rack, most runs end sooner. */
const intervalMs = 2;
/** With this many runs in flight, the next waits until one ends. */
const runningMax = 32;

/** Returns a function that resolves with the result of the next run of `work` to start. */
export function overlapping<T>(clock: Pick<Clock, 'monotonicMs' | 'after'>, work: () => Promise<T>): () => Promise<T> {
  // The run that callers are waiting for, and that has not started yet.
  let next: { readonly result: Promise<T>; start(): void } | undefined;
  let [runningCount, startedMs] = [0, 0];
  const startNext = () => runningCount < runningMax && next?.start();
  const run = async () => {
    [next, startedMs] = [undefined, clock.monotonicMs()];
    runningCount += 1;
    try {
      return await work();
    } finally {
      runningCount -= 1;
      startNext();
    }
  };
  return () => {
    if (next !== undefined) return next.result;
    const delayMs = runningCount === 0 ? 0 : startedMs + intervalMs - clock.monotonicMs();
    const cancel = delayMs > 0 ? clock.after(delayMs, startNext) : undefined;
    const { promise: result, resolve } = Promise.withResolvers<T>();
    const start = () => {
      cancel?.();
      resolve(run());
    };
    next = { result, start };
    // Start in a microtask, so that all calls of the current task share the run.
    if (cancel === undefined) queueMicrotask(startNext);
    return result;
  };
}
