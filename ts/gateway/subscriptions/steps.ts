// Work that reads every record is written as a generator, so that it can give up the thread between steps and still continue
// inside a shard's callback, which a promise cannot.

import type { Clock } from '@millrace/common/clock';
import type { Semaphore } from '@millrace/common/semaphore';
import type { RequestQueue } from '../requests/queue.js';

/** Starts an asynchronous operation, such as a read, and calls `resume` when it completes. */
type Wait = (resume: () => void) => void;

/** `Stepwise` work that can also wait for a callback. At a `yield` without a value, it may continue in a later time slice. */
export type Steps<T = void> = Generator<Wait | undefined, T, void>;

/** The request queue that work is part of. It charges the time, gives out time slices and contains exceptions. */
export type StepQueue = Pick<RequestQueue, 'run' | 'mustYield' | 'continueLater'>;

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

export function* waitMs(clock: Clock, delayMs: number): Steps {
  yield (resume) => clock.after(delayMs, resume);
}

/** Waits until another `tryReserve` is worthwhile. */
export function* waitForRelease(semaphore: Semaphore): Steps {
  yield (resume) => semaphore.afterRelease(resume);
}

/** Runs the steps to their end. If one throws, `onException` is called before the queue sees the exception. */
export function runSteps(queue: StepQueue, steps: Steps, onException: () => void): void {
  const resume = () => queue.run(advance);
  const advance = () => {
    try {
      let step = steps.next();
      while (!step.done && step.value === undefined && !queue.mustYield) step = steps.next();
      if (step.done) return;
      if (step.value === undefined) queue.continueLater(advance);
      else step.value(resume);
    } catch (error) {
      onException();
      throw error;
    }
  };
  resume();
}
