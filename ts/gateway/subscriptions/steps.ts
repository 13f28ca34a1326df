// Work that reads every record is written as a generator, so that it can give up the thread between steps and still continue
// inside a shard's callback, which a promise cannot.

import type { RequestQueue } from '../requests/queue.js';

/** Starts an asynchronous operation, such as a read, and calls `resume` when it completes. */
type Wait = (resume: () => void) => void;

/** Work that can be interrupted. At a `yield` without a value, it may continue in a later turn of the event loop. */
export type Steps<T = void> = Generator<Wait | undefined, T, void>;

/** The request queue that work is part of. It charges the time, gives out turns and contains exceptions. */
export type Turns = Pick<RequestQueue, 'run' | 'mustYield' | 'continueLater'>;

/** Waits for a callback, and returns its argument. */
export function* waitFor<T>(start: (done: (value: T) => void) => void): Steps<T> {
  let result: T | undefined;
  yield (resume) =>
    start((value) => {
      result = value;
      resume();
    });
  return result as T;
}

/** Runs the steps to their end. If one throws, `onException` is called before the queue sees the exception. */
export function runSteps(turns: Turns, steps: Steps, onException: () => void): void {
  const resume = () => turns.run(advance);
  const advance = () => {
    try {
      let step = steps.next();
      while (!step.done && step.value === undefined && !turns.mustYield) step = steps.next();
      if (step.done) return;
      if (step.value === undefined) turns.continueLater(advance);
      else step.value(resume);
    } catch (error) {
      onException();
      throw error;
    }
  };
  resume();
}

/** A counting semaphore. A sole holder may exceed the limit. Waiters are woken in order. */
export class Semaphore {
  readonly #sizeMax: number;
  readonly #waiting: (() => void)[] = [];
  #size = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  tryAcquire(size: number): boolean {
    if (this.#size > 0 && this.#size + size > this.#sizeMax) return false;
    this.#size += size;
    return true;
  }

  /** Waits until another attempt is worthwhile. Call it only after `tryAcquire` has failed. */
  *waitForRelease(): Steps {
    yield (resume) => void this.#waiting.push(resume);
  }

  release(size: number): void {
    this.#size -= size;
    // The one that is woken may give up without acquiring, so the last release wakes all.
    for (const resume of this.#waiting.splice(0, this.#size === 0 ? this.#waiting.length : 1)) queueMicrotask(resume);
  }
}
