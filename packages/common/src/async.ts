// Helpers for waiting and retrying.

import type { Clock, Random } from './clock.js';

/** Settles like `promise`, but rejects immediately if `signal` is aborted. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/**
 * Returns a function that runs `work`, one run at a time. Calls share the next run that has not begun yet, so each gets a
 * result that is no older than the call.
 */
export function coalesced<T>(work: () => Promise<T>): () => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | undefined;
  const start = () => {
    next = undefined;
    return work();
  };
  return () => {
    next ??= last.then(start, start);
    last = next;
    return next;
  };
}

export interface Backoff {
  readonly initialMs: number;
  readonly maxMs: number;
}

/**
 * Exponential backoff with jitter. The delay doubles with each attempt (counted from 0), and half of it is random so that
 * clients that were disconnected together do not retry together.
 */
export function backoffMs({ initialMs, maxMs }: Backoff, attempt: number, random: Random = Math.random): number {
  const delayMs = Math.min(maxMs, initialMs * 2 ** Math.min(attempt, 30));
  return delayMs / 2 + (delayMs / 2) * random();
}

/** Resolves after `delayMs`, or as soon as `signal` aborts. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const wake = () => {
      cancel();
      signal?.removeEventListener('abort', wake);
      resolve();
    };
    const cancel = clock.after(delayMs, wake);
    signal?.addEventListener('abort', wake);
  });
}

/**
 * Calls `attempt` until it succeeds. `delayAfter` gets each error and the number of failures before it, and returns the time to
 * wait, or `undefined` to give up and throw that error. If `signal` aborts, no further attempt starts and its reason is thrown.
 */
export async function retry<T>(
  clock: Clock,
  attempt: () => Promise<T>,
  delayAfter: (error: unknown, failuresCount: number) => number | undefined,
  signal?: AbortSignal,
): Promise<T> {
  for (let failuresCount = 0; ; failuresCount++) {
    signal?.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      const delayMs = delayAfter(error, failuresCount);
      if (delayMs === undefined) throw error;
      await sleep(clock, delayMs, signal);
    }
  }
}

const resolved = Promise.resolve();

/** Like `queueMicrotask`, for code that runs per record. Node's version creates an async resource, which takes about 25 calls. */
export function inMicrotask(callback: () => void): void {
  void resolved.then(callback);
}

const { process } = globalThis as {
  readonly process?: { readonly nextTick?: (callback: () => void) => void; readonly browser?: boolean };
};

/**
 * Runs `callback` once no microtask is left, and before any I/O. A browser cannot tell when that is, and runs it in a microtask.
 */
export function afterMicrotasks(callback: () => void): void {
  // A bundler's stand-in for `process` would use a timer.
  inMicrotask(() => (process?.nextTick === undefined || process.browser ? callback() : process.nextTick(callback)));
}
