import type { Failure } from '@millrace/protocol/errors';
import { partitionIdKey } from '@millrace/protocol/ids';
import type { CancelHandle } from '../partitions/call-queue.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Claim, Verifier } from './verifier.js';

/** The source of batches whose order must be kept: a connection, or else a producer ID. */
export type BatchSource = object | number;

export interface WaitingBatch {
  readonly routed: RoutedPartition;
  /** `undefined` if the batch is not transactional, and only waits behind one that is. */
  readonly claim: Claim | undefined;
  readonly baseSequence: number;
  /** Copied when the batch is queued. */
  readonly batch: Uint8Array;
  /** Called once, unless the batch is cancelled, and never before `add` has returned. */
  readonly release: (failure: Failure | undefined, batch: Uint8Array) => void;
}

interface Entry extends Omit<WaitingBatch, 'batch'> {
  /** `undefined` once the batch has been released or cancelled. */
  copy: Uint8Array | undefined;
}

/** The estimated memory of a waiting batch, apart from its bytes. */
const entrySize = 256;

/**
 * Holds batches while their transactions are verified, in one FIFO queue per source and partition. One verification covers
 * all batches of the same producer epoch that were queued when it began.
 */
export class VerificationQueues {
  readonly #verifier: Pick<Verifier, 'verify'>;
  readonly #sizeMax: number;
  readonly #queues = new Map<BatchSource, Map<string, Entry[]>>();
  #size = 0;

  constructor(verifier: Pick<Verifier, 'verify'>, sizeMax: number) {
    this.#verifier = verifier;
    this.#sizeMax = sizeMax;
  }

  has(source: BatchSource | undefined, routed: RoutedPartition): boolean {
    return source !== undefined && this.#queues.get(source)?.has(partitionIdKey(routed.route)) === true;
  }

  /** Returns `undefined` if the memory budget is used up. */
  add(source: BatchSource, { batch, ...waiting }: WaitingBatch): CancelHandle | undefined {
    if (this.#size > 0 && this.#size + entrySize + batch.length > this.#sizeMax) return undefined;
    this.#size += entrySize + batch.length;
    const entry: Entry = { ...waiting, copy: batch.slice() };
    const queues = this.#queues.get(source) ?? new Map<string, Entry[]>();
    const key = partitionIdKey(waiting.routed.route);
    const queue = queues.get(key) ?? [];
    if (queue.push(entry) === 1) {
      this.#queues.set(source, queues.set(key, queue));
      const onEmpty = () => {
        queues.delete(key);
        if (queues.size === 0) this.#queues.delete(source);
      };
      queueMicrotask(() => this.#advance(queue, onEmpty));
    }
    return { cancel: () => this.#take(entry) !== undefined };
  }

  #advance(queue: Entry[], onEmpty: () => void): void {
    const head = queue[0];
    if (head === undefined) {
      onEmpty();
      return;
    }
    const other = queue.findIndex((entry) => !needsSameVerification(head, entry));
    const covered = other < 0 ? [...queue] : queue.slice(0, other);
    const finish = (failure: Failure | undefined) => {
      for (const entry of covered) {
        const copy = this.#take(entry);
        if (copy !== undefined) entry.release(failure, copy);
      }
      queue.splice(0, covered.length);
      this.#advance(queue, onEmpty);
    };
    const { routed, claim, baseSequence } = head;
    if (claim === undefined || covered.every(({ copy }) => copy === undefined)) queueMicrotask(() => finish(undefined));
    else this.#verifier.verify(routed, claim, baseSequence, (result) => finish(result.ok ? undefined : result.error));
  }

  #take(entry: Entry): Uint8Array | undefined {
    const { copy } = entry;
    entry.copy = undefined;
    if (copy !== undefined) this.#size -= entrySize + copy.length;
    return copy;
  }
}

function needsSameVerification({ claim: one }: Entry, { claim: other }: Entry): boolean {
  const isSameProducer = one?.producerId === other?.producerId && one?.producerEpoch === other?.producerEpoch;
  // A queue can hold the batches of several clients, and one of them may be using the other's producer ID.
  return isSameProducer && one?.transactionalId === other?.transactionalId;
}
