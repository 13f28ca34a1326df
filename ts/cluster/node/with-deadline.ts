import type { Clock } from '@millrace/common/clock';

/** Returns a function that calls `done` at most once. It is also called when the delay has passed. */
export function withDeadline(clock: Clock, delayMs: number, done: () => void): () => void {
  let isDone = false;
  const finish = () => {
    cancel();
    if (!isDone) {
      isDone = true;
      done();
    }
  };
  const cancel = clock.after(delayMs, finish);
  return finish;
}
