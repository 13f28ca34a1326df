import type { Clock } from '@millrace/common/clock';

/** Tasks start without delay until they have used this much more time than the thread's other work. */
const burstMs = 5;
/** The longest pause after a task. One that seems to have run for longer was probably suspended together with its process. */
const pauseMsMax = 500;
/** Long strings make slow map keys. Keys that share this many characters share a queue. */
const keyLengthMax = 256;

/**
 * Runs the requests of a state machine that shares its thread with other work. A small request can cost as much as the state
 * that it touches, such as a group of 5,000 members, so the limits on requests do not bound its time.
 *
 * Tasks normally run before `add` returns. Once they have used more than half of the thread's recent time they wait, and their
 * keys take turns. The tasks of one key always run in order. A task must not throw.
 */
export class PacedQueue {
  readonly #clock: Clock;
  readonly #countMax: number;
  /** In the order of their turns. No queue is empty. */
  readonly #queues = new Map<string, (() => void)[]>();
  #count = 0;
  /** The end of the current pause. Tasks pause for as long as they have run, which leaves half of the thread to other work. */
  #evenAtMs = Number.NEGATIVE_INFINITY;
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock, countMax: number) {
    this.#clock = clock;
    this.#countMax = countMax;
  }

  /** Returns false, and drops the task, if too many are waiting. A key's first task has a higher limit than its others. */
  add(key: string, task: () => void): boolean {
    if (this.#count === 0 && this.#owedMs < burstMs) {
      this.#run(task);
      return true;
    }
    const shortKey = key.slice(0, keyLengthMax);
    const queue = this.#queues.get(shortKey) ?? [];
    if (this.#count >= (queue.length === 0 ? 2 : 1) * this.#countMax) return false;
    queue.push(task);
    this.#queues.set(shortKey, queue);
    this.#count += 1;
    this.#resumeLater();
    return true;
  }

  /** Runs all waiting tasks now. */
  flush(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#runWhile(() => true);
  }

  get #owedMs(): number {
    return Math.max(0, this.#evenAtMs - this.#clock.monotonicMs());
  }

  #resumeLater(): void {
    this.#cancelTimer ??= this.#clock.after(this.#owedMs, () => {
      this.#cancelTimer = undefined;
      this.#runWhile(() => this.#owedMs < burstMs);
      if (this.#count > 0) this.#resumeLater();
    });
  }

  #runWhile(hasTime: () => boolean): void {
    for (const [key, queue] of this.#queues) {
      if (!hasTime()) return;
      const task = queue.shift() as () => void;
      this.#count -= 1;
      this.#queues.delete(key);
      if (queue.length > 0) this.#queues.set(key, queue);
      this.#run(task);
    }
  }

  #run(task: () => void): void {
    const startMs = this.#clock.monotonicMs();
    task();
    const endMs = this.#clock.monotonicMs();
    this.#evenAtMs = Math.min(Math.max(this.#evenAtMs, startMs) + 2 * (endMs - startMs), endMs + pauseMsMax);
  }
}
