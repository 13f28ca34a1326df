import type { Clock } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';

/** A timeout callback. */
export interface Deadline {
  onDeadline(): void;
}

const tickMs = 20;

/**
 * Runs thousands of timeouts on one timer. Deadlines are grouped into 20 ms ticks, so they fire up to one tick late and
 * never early. The timer is armed only for the earliest deadline, so an idle node does not wake up.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #ticks = new Map<number, Set<Deadline>>();
  #count = 0;
  #cancelTimer: (() => void) | undefined;
  /** The tick that the timer is armed for. */
  #timerTick = 0;
  #lastTick: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#lastTick = this.#tickOf(clock.monotonicMs());
  }

  get count(): number {
    return this.#count;
  }

  /** Schedules a deadline and returns its tick. Pass the tick to `remove` to cancel it. */
  add(delayMs: number, deadline: Deadline): number {
    const tick = Math.max(this.#tickOf(this.#clock.monotonicMs() + delayMs) + 1, this.#lastTick + 1);
    this.#ticks.getOrInsertComputed(tick, newBucket).add(deadline);
    this.#count += 1;
    this.#armTimer(tick);
    return tick;
  }

  remove(tick: number, deadline: Deadline): void {
    const bucket = this.#ticks.get(tick);
    if (bucket?.delete(deadline) !== true) return;
    this.#count -= 1;
    if (bucket.size === 0) this.#ticks.delete(tick);
    if (this.#count === 0) this.#disarmTimer();
  }

  close(): void {
    this.#disarmTimer();
    this.#ticks.clear();
    this.#count = 0;
  }

  #tickOf(timeMs: number): number {
    return Math.floor(timeMs / tickMs);
  }

  #armTimer(tick: number): void {
    if (this.#cancelTimer !== undefined && this.#timerTick <= tick) return;
    this.#disarmTimer();
    this.#timerTick = tick;
    const delayMs = Math.max(tickMs, tick * tickMs - this.#clock.monotonicMs());
    this.#cancelTimer = this.#clock.after(delayMs, () => this.#onTimer());
  }

  #disarmTimer(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #onTimer(): void {
    this.#cancelTimer = undefined;
    const now = this.#tickOf(this.#clock.monotonicMs());
    // After a large clock jump, scanning the existing buckets is cheaper than scanning every elapsed tick.
    const due =
      now - this.#lastTick > this.#ticks.size ? [...this.#ticks.keys()].sort((a, b) => a - b) : range(this.#lastTick + 1, now);
    this.#lastTick = now;
    for (const tick of due) if (tick <= now) this.#fire(tick);
    if (this.#count > 0) this.#armTimer(this.#earliest());
  }

  #earliest(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const tick of this.#ticks.keys()) earliest = Math.min(earliest, tick);
    return earliest;
  }

  #fire(tick: number): void {
    const bucket = this.#ticks.get(tick);
    if (bucket === undefined) return;
    this.#ticks.delete(tick);
    this.#count -= bucket.size;
    for (const deadline of bucket) deadline.onDeadline();
  }
}

const newBucket = () => new Set<Deadline>();

function range(from: number, to: number): number[] {
  return Array.from({ length: Math.max(0, to - from + 1) }, (_, index) => from + index);
}

/** Refuses a request whose client may have given up on it (packages/client/src/core/changes.ts). 0 stands for no deadline. */
export function deadlineFailure(clock: Pick<Clock, 'wallMs'>, deadlineMs: number): Failure | undefined {
  return deadlineMs > 0 && clock.wallMs() > deadlineMs ? { error: 'deadline-exceeded' } : undefined;
}
