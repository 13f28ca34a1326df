import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { Deadline, Deadlines } from '../requests/deadlines.js';
import type { CancelHandle } from './call-queue.js';

/** How long a request waits for a leader. It covers the failover from a frozen node, which is fenced after three seconds. */
export const leaderWaitMs = 5000;

/**
 * Waiters are also retried at this interval. That catches what no change of the cluster's metadata announces, such as a new
 * leader's high watermark becoming known.
 */
const pollMs = 40;
/** The estimated memory of a waiting request, apart from its batch. */
const waiterSize = 256;

const leaderErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'not-leader',
  'leader-not-available',
  'offset-not-available',
  'remote-read-pending',
]);

/**
 * Whether a request had no effect and failed only because the partition is between two leaders, or its leader is still loading.
 */
export function isLeaderFailure({ error }: Failure): boolean {
  return leaderErrors.has(error);
}

export interface Waiter {
  /** Continues if the partition's leader can be reached. Returns false to keep waiting. */
  resume(): boolean;
  /** Absent for most readers of subscriptions, which wait indefinitely and are bounded by the limits on subscriptions. */
  readonly limit?: WaitLimit;
}

interface WaitLimit {
  readonly waitMs: number;
  /** Bytes of batches held while waiting. */
  readonly size: number;
  onExpired(): void;
}

interface Entry extends Deadline {
  readonly key: string;
  readonly waiter: Waiter;
  tick: number | undefined;
}

/** Work that waits for a partition's leader, in one FIFO queue per key. Only the head of a queue is asked to resume. */
export class LeaderWaits implements Deadline {
  readonly #deadlines: Deadlines;
  readonly #sizeMax: number;
  readonly #queues = new Map<string, Set<Entry>>();
  #size = 0;
  #isPollScheduled = false;
  #isWaking = false;

  constructor(deadlines: Deadlines, sizeMax: number) {
    this.#deadlines = deadlines;
    this.#sizeMax = sizeMax;
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  has(key: string): boolean {
    return this.#queues.has(key);
  }

  /** Queues a waiter, which is never called before this returns. Returns `undefined` if the memory budget is used up. */
  add(key: string, waiter: Waiter): CancelHandle | undefined {
    const { limit } = waiter;
    if (limit !== undefined && this.#size > 0 && this.#size + sizeOf(waiter) > this.#sizeMax) return undefined;
    const entry: Entry = { key, waiter, tick: undefined, onDeadline: () => this.#expire(entry) };
    if (limit !== undefined) entry.tick = this.#deadlines.add(limit.waitMs, entry);
    this.#size += sizeOf(waiter);
    this.#queues.set(key, (this.#queues.get(key) ?? new Set<Entry>()).add(entry));
    this.#schedulePoll();
    return { cancel: () => this.#remove(entry) };
  }

  /** Resumes what can continue. A waiter that fails again meanwhile, and is added anew, waits for the next call. */
  wake(): void {
    if (this.#isWaking) return;
    this.#isWaking = true;
    for (const [queue, count] of [...this.#queues.values()].map((each) => [each, each.size] as const)) {
      let left = count;
      for (const entry of queue) {
        if (left-- === 0 || !entry.waiter.resume()) break;
        this.#remove(entry);
      }
    }
    this.#isWaking = false;
  }

  /** Ends all waits that have a limit. */
  expireAll(): void {
    for (const entry of [...this.#queues.values()].flatMap((queue) => [...queue])) this.#expire(entry);
  }

  onDeadline(): void {
    this.#isPollScheduled = false;
    this.wake();
    if (!this.isEmpty) this.#schedulePoll();
  }

  #schedulePoll(): void {
    if (this.#isPollScheduled) return;
    this.#isPollScheduled = true;
    this.#deadlines.add(pollMs, this);
  }

  #expire(entry: Entry): void {
    const { limit } = entry.waiter;
    if (limit !== undefined && this.#remove(entry)) limit.onExpired();
  }

  #remove(entry: Entry): boolean {
    const queue = this.#queues.get(entry.key);
    if (queue?.delete(entry) !== true) return false;
    if (queue.size === 0) this.#queues.delete(entry.key);
    if (entry.tick !== undefined) this.#deadlines.remove(entry.tick, entry);
    this.#size -= sizeOf(entry.waiter);
    return true;
  }
}

function sizeOf({ limit }: Waiter): number {
  return limit === undefined ? 0 : waiterSize + limit.size;
}
