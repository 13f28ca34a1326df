import type { Deadlines } from '../deadlines.js';
import { Alarm } from './alarm.js';

/** A member's wait for records, which may cover several share partitions. */
export interface Waiter {
  readonly memberId: string;
  /** Ends the wait, which removes it from all its partitions. */
  wake(): void;
}

/**
 * The members that wait for one share partition. New records wake only the one that has waited longest, because it may take
 * them all. Its fetch may have ended meanwhile, so the others are woken a tick later if records are still available.
 */
export class Waiters {
  readonly #waiters = new Set<Waiter>();
  readonly #hasRecordsFor: (memberId: string) => boolean;
  readonly #wakeRest: Alarm;

  constructor(deadlines: Deadlines, hasRecordsFor: (memberId: string) => boolean) {
    this.#hasRecordsFor = hasRecordsFor;
    this.#wakeRest = new Alarm(deadlines, () => {
      for (const waiter of [...this.#waiters]) if (hasRecordsFor(waiter.memberId)) waiter.wake();
    });
  }

  get memberIds(): readonly string[] {
    return Array.from(this.#waiters, ({ memberId }) => memberId);
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
  }

  /** Called when records may be available. */
  wakeNext(): void {
    for (const waiter of this.#waiters) {
      if (!this.#hasRecordsFor(waiter.memberId)) continue;
      if (this.#waiters.size > 1 && !this.#wakeRest.isSet) this.#wakeRest.set(0);
      waiter.wake();
      return;
    }
  }

  close(): void {
    this.#wakeRest.cancel();
    for (const waiter of [...this.#waiters]) waiter.wake();
  }
}
