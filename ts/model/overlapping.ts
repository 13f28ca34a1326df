import type { Clock } from '@millrace/common/clock';

/** A run starts at the latest this long after the one before. Between the nodes of one rack, most have ended by then. */
const intervalMs = 2;
const runningMax = 32;

/**
 * Like `coalesced`, for work that waits for other nodes: each call gets the result of a run that began after it. But a call does not
 * wait for a slow run to end, which would make it take two round trips.
 */
export function overlapping<T>(clock: Pick<Clock, 'monotonicMs' | 'after'>, work: () => Promise<T>): () => Promise<T> {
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
    // The calls of one task share a run.
    if (cancel === undefined) queueMicrotask(startNext);
    return result;
  };
}
