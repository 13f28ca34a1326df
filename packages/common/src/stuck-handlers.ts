// Enforces the equivalent of Kafka's max.poll.interval.ms for the SDK's consumers and queue workers, for Streams and for
// Connect's sinks. A handler that never returns would otherwise hold its records forever, while its process keeps sending
// heartbeats.
//
// The owner, called the *host*, calls `start` and `end` around each piece of *work*, such as one record. It is told when the
// oldest work has run for too long, and again when no work is over the limit any more.

import type { Clock } from './clock.js';

interface StuckHandlersHost<T, E> {
  readonly clock: Clock;
  readonly maxPollIntervalMs: number;
  errorOf(work: T): E;
  /** Whether the application has paused all of the consumer's partitions. That time does not count. */
  isPaused(): boolean;
  /** Called once when work exceeds the limit, and not again until `onUnstuck` has been called. */
  onStuck(error: E): void;
  onUnstuck(): void;
}

/** The limit is checked at least this many times per `maxPollIntervalMs`, so it is exceeded by at most a tenth. */
const ticksPerIntervalMin = 10;
const tickMsMax = 30_000;

/**
 * Detects a record or batch that the application has been processing for longer than `maxPollIntervalMs`.
 *
 * Time is measured by counting the ticks of a timer, and not by reading a clock. A suspended machine, a frozen browser tab or a
 * change of the system time therefore adds at most one tick. The member's lease covers a process that does not run at all.
 */
export class StuckHandlers<T, E extends Error = Error> {
  /** Set while some work is over the limit. */
  error: E | undefined;
  readonly #host: StuckHandlersHost<T, E>;
  readonly #tickMs: number;
  /** The work that is being processed, oldest first, with the value of `#ticksCount` when it started. */
  readonly #running = new Map<T, number>();
  #ticksCount = 0;
  #cancelTimer: () => void;

  constructor(host: StuckHandlersHost<T, E>) {
    this.#host = host;
    this.#tickMs = Math.min(host.maxPollIntervalMs / ticksPerIntervalMin, tickMsMax);
    this.#cancelTimer = host.clock.after(this.#tickMs, this.#tick);
  }

  start(work: T): void {
    this.#running.set(work, this.#ticksCount);
  }

  end(work: T): void {
    this.#running.delete(work);
    if (this.error === undefined || this.#findStuck() !== undefined) return;
    this.error = undefined;
    this.#host.onUnstuck();
  }

  close(): void {
    this.#cancelTimer();
  }

  readonly #tick = (): void => {
    this.#cancelTimer = this.#host.clock.after(this.#tickMs, this.#tick);
    if (this.error !== undefined || this.#host.isPaused()) return;
    this.#ticksCount++;
    const work = this.#findStuck();
    if (work === undefined) return;
    this.error = this.#host.errorOf(work);
    this.#host.onStuck(this.error);
  };

  #findStuck(): T | undefined {
    const [oldest] = this.#running;
    if (oldest === undefined) return undefined;
    const [work, startTick] = oldest;
    // The first tick may have come immediately after the start.
    const elapsedMs = (this.#ticksCount - startTick - 1) * this.#tickMs;
    return elapsedMs >= this.#host.maxPollIntervalMs ? work : undefined;
  }
}
