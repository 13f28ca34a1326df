// The work loop of a thread that consumes rings, which are queues in shared memory. A tick is one bounded round of its work.
//
// Waking a thread through its doorbell, an eventfd, costs a system call, so a producer does it only if the ring's `sleeping` flag
// is set. The consumer sets that flag in `beforeSleep`, and then looks at the ring once more. A message that is published at that
// moment is therefore either seen by the consumer, or followed by a ring of the doorbell.

/** Wakes one thread from any other. Implemented in native/src/io/os/doorbell.rs. */
export interface Doorbell {
  ring(): void;
}

/** The sleep protocol of a ring's consumer. */
export interface Sleeper {
  beforeSleep(): boolean;
  awake(): void;
}

/**
 * Schedules the ticks of a thread that serves rings. The thread sleeps after a tick that leaves no work, once every ring
 * has agreed. While work remains, the next tick is queued after the event loop's other events, so that sockets and timers
 * are served in between. Producers do not ring the doorbell of a thread that is awake.
 *
 * Runs on the thread whose doorbell calls `wake`, until `stop`.
 */
export class Wakeup {
  readonly #tick: () => boolean;
  readonly #later: (callback: () => void) => void;
  readonly #sleepers: Sleeper[] = [];
  /** A tick is running or scheduled. */
  #isAwake = false;
  /** The thread was woken while awake, so it runs one more tick before sleeping. */
  #isWakePending = false;
  #isWakeScheduled = false;
  #isStopped = false;

  /**
   * `tick` does a bounded amount of work and returns true if some is left. `later` runs a callback after the pending
   * events.
   */
  constructor(tick: () => boolean, later: (callback: () => void) => void = setImmediate) {
    this.#tick = tick;
    this.#later = later;
  }

  /** Registers a ring that this thread consumes. */
  consume(sleeper: Sleeper): void {
    this.#sleepers.push(sleeper);
    this.wake();
  }

  /** Call when the doorbell rang, or when there is work that no ring signals. */
  wake(): void {
    this.#isWakePending = true;
    if (this.#isAwake || this.#isStopped) return;
    this.#isAwake = true;
    for (const sleeper of this.#sleepers) sleeper.awake();
    this.#run();
  }

  /**
   * Like `wake`, but after the pending events, so that one tick handles all their work. Safe to call from within a tick,
   * and for callers that must not be called back before they return.
   */
  wakeLater(): void {
    if (this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    this.#later(() => {
      this.#isWakeScheduled = false;
      this.wake();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #run(): void {
    if (this.#isStopped) return;
    this.#isWakePending = false;
    const isDone = !this.#tick() && !this.#isWakePending;
    if (isDone && this.#fallAsleep()) this.#isAwake = false;
    else this.#later(() => this.#run());
  }

  /** Puts all rings to sleep or none. One ring with work keeps the thread awake, and then the other producers need not ring. */
  #fallAsleep(): boolean {
    if (this.#sleepers.every((sleeper) => sleeper.beforeSleep())) return true;
    for (const sleeper of this.#sleepers) sleeper.awake();
    return false;
  }
}
