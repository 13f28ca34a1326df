// The scheduler of a data thread. Its components, such as the shard (log store) and the Kafka server, do not react to each event
// separately. Each has a `tick` that handles a bounded amount of whatever is waiting, so under load many requests share one
// round.
//
// Other threads pass work through *rings*, which are queues in shared memory, and wake this thread through a *doorbell*, an
// eventfd. A *sleeper* is a source of work that must be told before the thread sleeps, so that it wakes the thread for the next
// item.

import { afterMicrotasks } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import { type Doorbell, type Sleeper, Wakeup } from '../../rpc/ring/wakeup.js';

/** A component on a data thread that does a bounded amount of work in each tick. */
export interface Worker {
  /** Runs one tick. Returns true if more work is ready immediately. */
  tick(): boolean;
  /** The time at which it needs a tick even without a wake-up, or `undefined` if there is none. */
  deadlineMs?(): number | undefined;
}

/** The thread counts as quiet once no deferred callback has run for this long. */
const quietMs = 50;
/** After a quiet period, this many calls of `defer` run without a turn of the event loop. Later ones use `setImmediate`. */
const immediateCallsMax = 8;

/**
 * The work loop of a data thread. It is woken by a doorbell, an I/O completion, a timer or one of the thread's own
 * subsystems. It then ticks every worker until none has work left, and sleeps. Runs on its thread until `stop`.
 */
export class TickLoop {
  /** The doorbell for rings with both ends on this thread. It wakes the thread without a system call. */
  readonly ownDoorbell: Doorbell = { ring: () => this.wakeSoon() };
  readonly #clock: Clock;
  readonly #onWake: () => void;
  readonly #workers: Worker[] = [];
  readonly #wakeup = new Wakeup(
    () => this.#tick(),
    (callback) => this.defer(callback),
  );
  /** The number of callbacks passed to `defer` that have not returned yet. */
  #pendingCount = 0;
  /** The time at which a deferred callback last returned. */
  #lastDeferredMs = 0;
  /** Calls of `defer` since the thread was last quiet. */
  #deferredCount = 0;
  #timer: { readonly deadlineMs: number; readonly cancel: () => void } | undefined;

  /** `onWake` is called on each wake-up from the event loop, for metrics. */
  constructor(clock: Clock, onWake: () => void) {
    this.#clock = clock;
    this.#onWake = onWake;
  }

  add(worker: Worker, sleepers: readonly Sleeper[]): void {
    this.#workers.push(worker);
    for (const sleeper of sleepers) this.#wakeup.consume(sleeper);
  }

  /** Adds a worker that runs first, so that the others process its input in the same tick. */
  addFirst(worker: Worker): void {
    this.#workers.unshift(worker);
  }

  /** Runs the workers now. Call it from an event loop callback. */
  wake(): void {
    this.#onWake();
    this.#wakeup.wake();
  }

  /**
   * Schedules a tick with `defer`. Use it instead of `wake` where running the workers at once
   * would re-enter the caller, such as during a tick.
   */
  wakeSoon(): void {
    this.#wakeup.wakeLater();
  }

  /**
   * Runs `callback` after the current call stack and its microtasks. A busy thread first serves the event loop's pending events,
   * so that one tick handles them all. A quiet thread has none, so a single request completes without extra turns of the loop.
   */
  defer(callback: () => void): void {
    const isQuiet = this.#pendingCount === 0 && this.#clock.monotonicMs() - this.#lastDeferredMs > quietMs;
    this.#deferredCount = isQuiet ? 1 : this.#deferredCount + 1;
    this.#pendingCount += 1;
    const run = () => {
      callback();
      this.#pendingCount -= 1;
      this.#lastDeferredMs = this.#clock.monotonicMs();
    };
    if (this.#deferredCount > immediateCallsMax) setImmediate(run);
    else afterMicrotasks(run);
  }

  #tick(): boolean {
    let hasMore = false;
    for (const worker of this.#workers) hasMore = worker.tick() || hasMore;
    if (!hasMore) this.#setTimer();
    return hasMore;
  }

  /**
   * Keeps an existing timer that is due earlier. Firing early costs one tick, which sets the next timer, and that is
   * cheaper than resetting the timer in every tick.
   */
  #setTimer(): void {
    const deadlineMs = this.#deadlineMs();
    if (deadlineMs === Number.POSITIVE_INFINITY || (this.#timer !== undefined && this.#timer.deadlineMs <= deadlineMs)) return;
    this.#timer?.cancel();
    const cancel = this.#clock.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), () => {
      this.#timer = undefined;
      this.wake();
    });
    this.#timer = { deadlineMs, cancel };
  }

  #deadlineMs(): number {
    let deadlineMs = Number.POSITIVE_INFINITY;
    for (const worker of this.#workers) deadlineMs = Math.min(deadlineMs, worker.deadlineMs?.() ?? deadlineMs);
    return deadlineMs;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#wakeup.stop();
  }
}
