import type { Clock } from '../../../model/ports.js';

interface RecordId {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

const idOf = ({ topic, partition, offset }: RecordId) => `${topic} ${partition} ${offset}`;

/**
 * Delays the release of records that have failed. A released record is delivered again at once, so a short outage of a database
 * would otherwise use up all of its deliveries. The group's limit on locked records bounds how many can wait.
 */
export class Retries {
  readonly #clock: Clock;
  readonly #firstDelayMs: number;
  readonly #timers = new Map<string, () => void>();

  constructor(clock: Clock, firstDelayMs: number) {
    this.#clock = clock;
    this.#firstDelayMs = firstDelayMs;
  }

  add(record: RecordId & { readonly deliveryCount: number; release(): Promise<void> }, delayMsMax: number): void {
    const delayMs = Math.min(this.#firstDelayMs * 2 ** (record.deliveryCount - 1), delayMsMax);
    const release = () => {
      this.cancel(record);
      void record.release();
    };
    this.cancel(record);
    this.#timers.set(idOf(record), this.#clock.after(delayMs, release));
  }

  /** Call it when a record is acquired. A release that is left from an earlier delivery would end the new lock. */
  cancel(record: RecordId): void {
    if (this.#timers.size === 0) return;
    this.#timers.get(idOf(record))?.();
    this.#timers.delete(idOf(record));
  }

  cancelAll(): void {
    for (const cancel of this.#timers.values()) cancel();
    this.#timers.clear();
  }
}
