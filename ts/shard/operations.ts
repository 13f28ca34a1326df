// A partition operation is a change to a partition's log other than an append, such as raising its log start or changing its
// durability. The Rust store runs it in the background, and reports the result as an event that arrives in `ended`. A handle is
// the store's number for a partition, and `to` is the offset for an operation that takes one.

import type { Clock } from '@millrace/common/clock';
import type { LogStore, PartitionOperation, StoreFailure } from '../native/log.js';
import type { RequestIds } from './request-ids.js';

/** Bounds of the retry delay, which doubles with each attempt. */
const retryMinMs = 2;
const retryMaxMs = 100;

interface Operation {
  readonly handle: number;
  readonly kind: PartitionOperation;
  readonly to: number;
  readonly done: (failure: StoreFailure | undefined) => void;
  waitMs: number;
}

/**
 * Queues partition operations, because the store runs only one at a time per partition. They run in request order. Retention also
 * moves log start offsets, so an operation that finds the partition busy is retried. The queues are bounded by the request limits
 * of gateways and assignments.
 */
export class Operations {
  readonly #store: LogStore;
  readonly #requestIds: RequestIds;
  readonly #clock: Clock;
  /** Queues by partition. The first operation of each is in flight or waiting for a retry. */
  readonly #queues = new Map<number, Operation[]>();
  readonly #inFlight = new Map<number, Operation>();
  /** When to attempt the first operation of each partition. */
  readonly #due = new Map<number, number>();

  constructor(store: LogStore, requestIds: RequestIds, clock: Clock) {
    this.#store = store;
    this.#requestIds = requestIds;
    this.#clock = clock;
  }

  /** Queues an operation. `done` is called once it is durable, or with the failure. */
  start(handle: number, kind: PartitionOperation, to: number, done: Operation['done']): void {
    const operation = { handle, kind, to, done, waitMs: retryMinMs };
    const queue = this.#queues.get(handle);
    if (queue !== undefined) {
      queue.push(operation);
      return;
    }
    this.#queues.set(handle, [operation]);
    this.#attempt(operation);
  }

  #attempt(operation: Operation): void {
    const { handle, kind, to } = operation;
    const requestId = this.#requestIds.next();
    this.#inFlight.set(requestId, operation);
    const failure = this.#store.startOperation(handle, requestId, kind, to);
    if (failure !== undefined) this.ended(requestId, { code: 'offline', message: failure.message });
  }

  /** Returns false if the request id does not belong to an operation. */
  ended(requestId: number, failure?: StoreFailure): boolean {
    const operation = this.#inFlight.get(requestId);
    if (operation === undefined) return false;
    this.#inFlight.delete(requestId);
    if (failure?.code === 'busy') this.#wait(operation);
    else this.#done(operation, failure);
    return true;
  }

  #done(operation: Operation, failure: StoreFailure | undefined): void {
    const { handle, done } = operation;
    const queue = this.#queues.get(handle);
    queue?.shift();
    done(failure);
    if (queue === undefined || queue.length === 0) this.#queues.delete(handle);
    // Defer the next operation to the next tick. This runs inside the store's tick, its round of work, and an operation started
    // now would need a further tick that nothing requests.
    else this.#due.set(handle, 0);
  }

  #wait(operation: Operation): void {
    this.#due.set(operation.handle, this.#clock.monotonicMs() + operation.waitMs);
    operation.waitMs = Math.min(2 * operation.waitMs, retryMaxMs);
  }

  /** Attempts the operations that are due. */
  tick(): void {
    if (this.#due.size === 0) return;
    const now = this.#clock.monotonicMs();
    for (const [handle, dueMs] of [...this.#due]) {
      if (dueMs > now) continue;
      this.#due.delete(handle);
      const operation = this.#queues.get(handle)?.[0];
      if (operation !== undefined) this.#attempt(operation);
    }
  }

  deadlineMs(): number {
    return Math.min(Number.POSITIVE_INFINITY, ...this.#due.values());
  }
}
