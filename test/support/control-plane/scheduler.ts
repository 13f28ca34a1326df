// Simulated time and randomness. Everything that happens in a simulation is an event in one queue.

import type { Clock, Random } from '../../../ts/model/ports.js';

/** A seeded generator (mulberry32). */
export class SeededRandom implements Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed;
  }

  /** An integer from 0 to `count` - 1. */
  below(count: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed);
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * count);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  bytes(size: number): Uint8Array {
    return Uint8Array.from({ length: size }, () => this.below(256));
  }
}

interface ScheduledEvent {
  readonly atMs: number;
  readonly action: () => void;
}

/** More events than this in one millisecond mean that the code under test is looping. */
const eventsPerMsMax = 20_000;

export class Scheduler {
  nowMs = 0;
  /** Ordered by time, with the next event last. Events of the same time run in the order in which they were added. */
  readonly #events: ScheduledEvent[] = [];
  #eventsThisMs = 0;

  after(delayMs: number, action: () => void): void {
    const atMs = this.nowMs + delayMs;
    this.#events.splice(this.#events.findLastIndex((event) => event.atMs > atMs) + 1, 0, { atMs, action });
  }

  advance(durationMs: number): void {
    const endMs = this.nowMs + durationMs;
    for (let next = this.#events.at(-1); next !== undefined && next.atMs <= endMs; next = this.#events.at(-1)) {
      this.#events.pop();
      this.#eventsThisMs = next.atMs === this.nowMs ? this.#eventsThisMs + 1 : 0;
      if (this.#eventsThisMs > eventsPerMsMax) throw new Error(`time stands still at ${this.nowMs} ms`);
      this.nowMs = next.atMs;
      next.action();
    }
    this.nowMs = endMs;
  }
}

/** One run of a node, as the scheduler sees it. Its events wait while it is paused, and are dropped once it has ended. */
export class Process implements Clock {
  isAlive = true;
  readonly #scheduler: Scheduler;
  readonly #afterEvent: () => void;
  #deferred: (() => void)[] | undefined;

  constructor(scheduler: Scheduler, afterEvent: () => void) {
    this.#scheduler = scheduler;
    this.#afterEvent = afterEvent;
  }

  monotonicMs(): number {
    return this.#scheduler.nowMs;
  }

  wallMs(): number {
    return this.#scheduler.nowMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    let isCancelled = false;
    this.#scheduler.after(delayMs, () => this.run(() => isCancelled || callback()));
    return () => {
      isCancelled = true;
    };
  }

  run(action: () => void): void {
    if (!this.isAlive) return;
    if (this.#deferred !== undefined) {
      this.#deferred.push(action);
      return;
    }
    action();
    if (this.isAlive) this.#afterEvent();
  }

  pause(): void {
    this.#deferred ??= [];
  }

  resume(): void {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const action of deferred) this.run(action);
  }
}
