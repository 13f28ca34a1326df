import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';

/** Waits until `work` has succeeded or failed, for at most `ms`. Returns whether it has. */
export async function settlesWithin(work: Promise<unknown>, ms: number): Promise<boolean> {
  const timer = new AbortController();
  const hasSettled = await Promise.race([Promise.allSettled([work]).then(() => true), sleep(systemClock, ms, timer.signal)]);
  timer.abort();
  return hasSettled === true;
}

/** Runs asynchronous functions one at a time, in the order of the calls. */
export class Mutex {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(work: () => T | Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }
}
