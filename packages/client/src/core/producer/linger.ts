import { afterMicrotasks, inMicrotask } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { PartitionQueue } from './partition-queue.js';

/**
 * Decides when to close batches that are not full. If its partition has nothing in flight, a batch does not linger.
 * Otherwise it collects records while earlier batches are in flight, for up to `lingerMs`. After that it stays open only
 * while other closed batches are still queued ahead of it.
 */
export class Linger {
  /** Partitions whose open batch is lingering, oldest first. */
  readonly #waiting = new Set<PartitionQueue>();
  /** Partitions whose linger time has expired, but whose batch stays open while closed batches wait to be sent. */
  readonly #due = new Set<PartitionQueue>();
  /** Partitions whose batch is closed at the end of the current event loop tick. */
  readonly #soon = new Set<PartitionQueue>();
  readonly #lingerMs: number;
  readonly #clock: Clock;
  readonly #close: (queue: PartitionQueue) => void;
  #isTimerArmed = false;

  constructor(lingerMs: number, clock: Clock, close: (queue: PartitionQueue) => void) {
    this.#lingerMs = lingerMs;
    this.#clock = clock;
    this.#close = close;
  }

  /** Called when a batch is opened. */
  onOpened(queue: PartitionQueue): void {
    if (queue.isBusy && this.#lingerMs > 0) {
      this.#waiting.add(queue);
      this.#armTimer();
      return;
    }
    // Concurrent handlers send their records a few microtasks apart, and should share a batch.
    if (this.#soon.size === 0) (queue.isBusy ? afterMicrotasks : inMicrotask)(() => this.#closeSoon());
    this.#soon.add(queue);
  }

  /** Called when the partition's batch is closed for any reason. */
  onClosed(queue: PartitionQueue): void {
    for (const queues of [this.#waiting, this.#due, this.#soon]) queues.delete(queue);
  }

  /** Called after a response for the partition. Closes the open batch if it has nothing left to wait for. */
  onResponse(queue: PartitionQueue): void {
    if (queue.open === undefined) return;
    const isLingerExpired = this.#due.has(queue) && queue.sender.waitingCount === 0;
    if (!queue.isBusy || isLingerExpired) this.#close(queue);
  }

  closeAll(): void {
    for (const queue of [...this.#waiting, ...this.#due, ...this.#soon]) this.#close(queue);
  }

  clear(): void {
    for (const queues of [this.#waiting, this.#due, this.#soon]) queues.clear();
  }

  #closeSoon(): void {
    const queues = [...this.#soon];
    this.#soon.clear();
    for (const queue of queues) this.#closeOrHold(queue);
  }

  #closeOrHold(queue: PartitionQueue): void {
    if (queue.sender.waitingCount === 0) {
      this.#close(queue);
      return;
    }
    this.#waiting.delete(queue);
    this.#due.add(queue);
  }

  /** Arms the shared timer for the oldest batch. One timer suffices because batches expire in the order they were opened. */
  #armTimer(): void {
    const [oldest] = this.#waiting;
    if (this.#isTimerArmed || oldest?.open === undefined) return;
    this.#isTimerArmed = true;
    const dueAt = oldest.open.openedAt + this.#lingerMs;
    this.#clock.after(Math.max(0, dueAt - this.#clock.monotonicMs()), () => {
      this.#isTimerArmed = false;
      const openedUntil = this.#clock.monotonicMs() - this.#lingerMs;
      for (const queue of this.#waiting) {
        if (queue.open !== undefined && queue.open.openedAt > openedUntil) break;
        this.#closeOrHold(queue);
      }
      this.#armTimer();
    });
  }
}
