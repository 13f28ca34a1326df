// Deletes partitions from a shard, the storage of one thread. The store, the shard's storage engine in Rust, does the work, and
// its result arrives in `ended`. If a removal still has to be retried after 2 s, its caller is told that it is incomplete, and
// the retries go on. A handle is the store's number for a partition.

import type { Clock } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { LogStore, StoreFailure } from '../native/log.js';
import type { Partition } from './partition.js';
import type { RequestIds } from './request-ids.js';

/** Bounds of the retry delay, which doubles with each attempt. */
const retryMinMs = 10;
const retryMaxMs = 1000;
/** How long a topic deletion waits for files that cannot be removed yet. */
const reportAfterMs = 2000;

type RemovalCallback = (failure: Failure | undefined) => void;

interface Removal {
  readonly handle: number;
  readonly index: number;
  readonly startedMs: number;
  /** Undefined once the result has been reported. */
  done: RemovalCallback | undefined;
  waitMs: number;
  /** When the next attempt is due. */
  dueMs: number;
}

/**
 * Removes the files of deleted partitions. A removal is retried if another operation keeps the partition busy, or if there
 * is no disk space to rename its directory. After any other disk error the files stay until the next start removes them.
 */
export class Removals {
  readonly #store: LogStore;
  readonly #requestIds: RequestIds;
  readonly #clock: Clock;
  readonly #onOverdue: (count: number) => void;
  readonly #inFlight = new Map<number, Removal>();
  #waiting: readonly Removal[] = [];
  /** Removals reported as incomplete that have not finished since. */
  readonly #overdue = new Set<Removal>();

  constructor(store: LogStore, requestIds: RequestIds, clock: Clock, onOverdue: (count: number) => void) {
    this.#store = store;
    this.#requestIds = requestIds;
    this.#clock = clock;
    this.#onOverdue = onOverdue;
  }

  /** Starts a removal. `done` receives a failure if the files still exist. */
  start({ handle, index }: Partition, done: RemovalCallback): void {
    const now = this.#clock.monotonicMs();
    this.#attempt({ handle, index, startedMs: now, done, waitMs: retryMinMs, dueMs: now });
  }

  #attempt(removal: Removal): void {
    const requestId = this.#requestIds.next();
    this.#inFlight.set(requestId, removal);
    const failure = this.#store.startOperation(removal.handle, requestId, 'delete');
    if (failure !== undefined) this.ended(requestId, { code: 'offline', message: failure.message });
  }

  /** Returns false if the request id does not belong to a removal. */
  ended(requestId: number, failure?: StoreFailure): boolean {
    const removal = this.#inFlight.get(requestId);
    if (removal === undefined) return false;
    this.#inFlight.delete(requestId);
    // An unknown partition was already deleted by recovery, or is being deleted.
    if (failure === undefined || failure.code === 'unknown-partition') this.#done(removal);
    else if (failure.code === 'busy' || failure.code === 'no-space') this.#wait(removal, failure);
    else this.#reportIncomplete(removal, `${failure.message}; they will be removed when the node next starts`);
    return true;
  }

  #done(removal: Removal): void {
    if (this.#overdue.delete(removal)) this.#onOverdue(this.#overdue.size);
    removal.done?.(undefined);
  }

  #wait(removal: Removal, { message }: StoreFailure): void {
    const now = this.#clock.monotonicMs();
    removal.dueMs = now + removal.waitMs;
    removal.waitMs = Math.min(2 * removal.waitMs, retryMaxMs);
    this.#waiting = [...this.#waiting, removal];
    if (now - removal.startedMs > reportAfterMs) this.#reportIncomplete(removal, `${message}; the node keeps retrying`);
  }

  #reportIncomplete(removal: Removal, why: string): void {
    this.#overdue.add(removal);
    this.#onOverdue(this.#overdue.size);
    const message = `the topic was deleted, but the files of partition ${removal.index} could not be removed: ${why}`;
    removal.done?.({ error: 'deletion-incomplete', message });
    removal.done = undefined;
  }

  /** Retries the removals that are due. */
  tick(): void {
    if (this.#waiting.length === 0) return;
    const now = this.#clock.monotonicMs();
    const due = this.#waiting.filter(({ dueMs }) => dueMs <= now);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter(({ dueMs }) => dueMs > now);
    for (const removal of due) this.#attempt(removal);
  }

  deadlineMs(): number {
    return this.#waiting.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Number.POSITIVE_INFINITY);
  }
}
