import { appendTo } from '@millrace/common/collections';
import type { Failure } from '@millrace/protocol/errors';
import type { AppendSubmitStatus, ShardPort } from '../../model/ports.js';

export interface CallLimits {
  /** Maximum total bytes of queued batches. */
  readonly sizeMax: number;
  readonly countMax: number;
}

/** An append call that cannot be sent to the shard yet. */
export interface Call {
  readonly partition: number;
  /** Copied when the call is queued. */
  readonly batch: Uint8Array;
  readonly call: (batch: Uint8Array) => AppendSubmitStatus;
  /** Checked just before the call is sent. Returns the error if the call is no longer allowed. */
  readonly rejection?: () => Failure | undefined;
  readonly fail: (failure: Failure) => void;
}

interface QueuedCall extends Omit<Call, 'batch'> {
  /** A copy of the batch, kept until the call is sent or cancelled. */
  batchCopy: Uint8Array;
  readonly size: number;
  isCancelled: boolean;
}

/** Handle to a queued call. A cancelled call is never sent and its callback never runs. */
export interface CancelHandle {
  cancel(): boolean;
}

/** `unordered` means that the call has started, but its order relative to other calls is not yet fixed. */
export type SubmitResult = 'started' | 'unordered' | 'overloaded' | 'closed' | CancelHandle;

const noBatch = new Uint8Array(0);
const closed: Failure = { error: 'shutting-down' };

/**
 * Queues the append calls to one *shard*, a thread that stores partitions. They reach it through a *ring*, a queue in shared
 * memory. A call waits here for space in the ring, or is *held* behind an earlier append to the same partition.
 *
 * ```text
 * queue   a1 b1 a2 c1   the ring is full: all calls wait in one FIFO queue
 * held    d: d1 d2      a large batch for d is in flight or next in line: only d's calls wait
 * ```
 *
 * A partition's calls in the main queue are always newer than its held calls, because new calls join the main queue
 * whenever it is not empty.
 */
export class CallQueue {
  readonly #port: ShardPort;
  readonly #limits: CallLimits;
  #queue: QueuedCall[] = [];
  /** Index of the head of `#queue`. */
  #head = 0;
  readonly #held = new Map<number, QueuedCall[]>();
  #heldCount = 0;
  #size = 0;
  #copiedSize = 0;
  #isWaitingForSpace = false;

  constructor(port: ShardPort, limits: CallLimits) {
    this.#port = port;
    this.#limits = limits;
  }

  get count(): number {
    return this.#queueLength + this.#heldCount;
  }

  get size(): number {
    return this.#size;
  }

  /** Total bytes copied for all calls ever queued. */
  get copiedSize(): number {
    return this.#copiedSize;
  }

  get #queueLength(): number {
    return this.#queue.length - this.#head;
  }

  /** Whether a new call for this partition must queue. If not, the caller can try it directly without allocating a `Call`. */
  mustQueue(partition: number): boolean {
    return this.#queueLength > 0 || this.#held.has(partition);
  }

  /**
   * Queues a call that found the ring full or must not overtake earlier calls. `isHeld` means that the shard port reported
   * its partition as held.
   */
  add({ batch, ...call }: Call, isHeld: boolean): SubmitResult {
    const size = batch.length;
    if (this.count >= this.#limits.countMax || this.#size + size > this.#limits.sizeMax) return 'overloaded';
    const queued: QueuedCall = { ...call, batchCopy: batch.slice(), size, isCancelled: false };
    this.#size += size;
    this.#copiedSize += size;
    if (isHeld || (this.#queueLength === 0 && this.#held.has(call.partition))) this.#hold(queued);
    else this.#queue.push(queued);
    this.#waitForSpace();
    return { cancel: () => this.#cancel(queued) };
  }

  #hold(queued: QueuedCall): void {
    appendTo(this.#held, queued.partition, queued);
    this.#heldCount += 1;
  }

  /** Releases the call's batch and stops counting its size. The entry stays in the queue and is skipped later. */
  #cancel(queued: QueuedCall): boolean {
    if (queued.isCancelled) return false;
    queued.isCancelled = true;
    queued.batchCopy = noBatch;
    this.#size -= queued.size;
    return true;
  }

  /** Fails all queued calls with `failure` without sending them. */
  rejectAll(failure: Failure): void {
    const all = [...this.#held.values(), this.#queue.slice(this.#head)].flat();
    this.#held.clear();
    this.#heldCount = 0;
    this.#queue = [];
    this.#head = 0;
    for (const queued of all) if (this.#cancel(queued)) queued.fail(failure);
  }

  #waitForSpace(): void {
    if (this.#isWaitingForSpace) return;
    this.#isWaitingForSpace = true;
    this.#port.onSpace(() => this.#onSpace());
  }

  #onSpace(): void {
    this.#isWaitingForSpace = false;
    if (this.#drainHeld()) this.#drainQueue();
    if (this.count > 0) this.#waitForSpace();
  }

  /** Sends held calls. Returns false if the ring is full, in which case no other call can be sent either. */
  #drainHeld(): boolean {
    for (const [partition, held] of this.#held) {
      let done = 0;
      let status: AppendSubmitStatus = 'accepted';
      for (const next of held) {
        status = this.#trySend(next);
        if (status === 'full' || status === 'blocked') break;
        done += 1;
      }
      held.splice(0, done);
      this.#heldCount -= done;
      if (held.length === 0) this.#held.delete(partition);
      if (status === 'full') return false;
    }
    return true;
  }

  #drainQueue(): void {
    for (let next = this.#queue[this.#head]; next !== undefined; next = this.#queue[this.#head]) {
      const status = this.#held.has(next.partition) ? 'blocked' : this.#trySend(next);
      if (status === 'full') break;
      if (status === 'blocked') this.#hold(next);
      this.#head += 1;
    }
    if (this.#head < 64 && this.#queueLength > 0) return;
    this.#queue = this.#queue.slice(this.#head);
    this.#head = 0;
  }

  #trySend(queued: QueuedCall): AppendSubmitStatus {
    if (queued.isCancelled) return 'accepted';
    const rejection = queued.rejection?.();
    if (rejection !== undefined) {
      this.#cancel(queued);
      queued.fail(rejection);
      return 'accepted';
    }
    const status = queued.call(queued.batchCopy);
    if (status === 'full' || status === 'blocked') return status;
    // The call has been sent, so it can no longer be cancelled.
    this.#cancel(queued);
    if (status === 'closed') queued.fail(closed);
    return status;
  }
}
