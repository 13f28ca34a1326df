// Sends produced batches from a gateway, which serves client connections, to a shard, which stores partitions, and matches the
// acknowledgements to them. A handle is the shard's number for a partition.
//
// A batch normally goes through a ring, a queue in shared memory. One that is too large for it goes by message port, and the two
// channels have no common order. So say batches A, B and C are for one partition, and B is too large. B is `blocked` until A is
// acknowledged, and C until B is. Other partitions continue meanwhile.

import { assert } from '@millrace/common/assert';
import { addToCount } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset as offsetOf } from '@millrace/protocol/offset';
import type { Acks, AppendCondition, Appended, AppendSubmitStatus } from '../../../model/ports.js';
import type { LargeBatches } from './large-batches.js';
import { acksLeaderFlag, appendedFlag, appendedWords, conditionFlag, wordSize } from './layout.js';
import type { ReplySlot } from './read-reply.js';

type Done = (result: Result<Appended, Failure>) => void;

/** A thread's writer of the ring that a shard shares among all threads. See native/src/ring/writer.rs. */
export interface BatchRing {
  put(
    handle: number,
    flags: number,
    requestId: number,
    batch: Uint8Array,
    prefix?: number,
  ): 'would-block' | 'too-large' | 'closed' | undefined;
  stopWaiting(): void;
}

export interface BatchChannels {
  readonly ring: BatchRing;
  /** Carries batches that are too large for any ring. */
  readonly large: LargeBatches;
}

/**
 * The in-flight appends from one gateway to one shard. Keeps each partition's batches in order, whether they go through the
 * ring or the message port.
 */
export class Appends {
  readonly #channels: BatchChannels;
  readonly #countMax: number;
  readonly #nextRequestId: () => number;
  readonly #waiting = new Map<number, Done>();
  /** In-flight appends by partition. An oversize batch waits until the earlier ones have completed. */
  readonly #counts = new Map<number, number>();
  #isWaitingForRing = false;

  constructor(channels: BatchChannels, countMax: number, nextRequestId: () => number) {
    this.#channels = channels;
    this.#countMax = countMax;
    this.#nextRequestId = nextRequestId;
  }

  /** `originFlags` marks a batch that no client may write, such as a transaction marker. Such a batch must fit in the ring. */
  append(handle: number, batch: Uint8Array, done: Done, acks: Acks, originFlags = 0): AppendSubmitStatus {
    return this.#submit(handle, batch, done, acks, originFlags | (acks === 'leader' ? acksLeaderFlag : 0));
  }

  /**
   * Appends only if `condition` holds. An import, which is conditional on the log's end offset, may have several batches. They
   * share one slot of the ring and one acknowledgement.
   */
  appendIf(handle: number, batches: Uint8Array, done: Done, condition: AppendCondition): AppendSubmitStatus {
    return this.#submit(handle, batches, done, 'all', conditionFlag[condition.kind], condition);
  }

  #submit(
    handle: number,
    batch: Uint8Array,
    done: Done,
    acks: Acks,
    flags: number,
    condition?: AppendCondition,
  ): AppendSubmitStatus {
    if (this.#channels.large.isInFlight(handle)) return 'blocked';
    if (this.#waiting.size >= this.#countMax) return 'full';
    const requestId = this.#nextRequestId();
    const error = this.#channels.ring.put(handle, flags, requestId, batch, condition?.offset);
    if (error === 'too-large') return this.#appendLarge(handle, batch, done, acks, condition);
    if (error === 'closed') return error;
    if (error === 'would-block') {
      this.#isWaitingForRing = true;
      return 'full';
    }
    this.#expect(handle, done, requestId);
    return 'accepted';
  }

  /**
   * Lets the blocked callers retry. If none is blocked again, the ring's space that was reserved for them goes to other threads.
   */
  retryBlocked(retry: () => void): void {
    const wasWaiting = this.#isWaitingForRing;
    this.#isWaitingForRing = false;
    retry();
    if (wasWaiting && !this.#isWaitingForRing) this.#channels.ring.stopWaiting();
  }

  /** An oversize batch goes by message port, where it could overtake earlier batches, so it waits for those. */
  #appendLarge(handle: number, batch: Uint8Array, done: Done, acks: Acks, condition?: AppendCondition): AppendSubmitStatus {
    const { large } = this.#channels;
    if ((this.#counts.get(handle) ?? 0) > 0 || !large.hasCapacity(batch.length)) return 'blocked';
    large.send(handle, this.#expect(handle, done), batch, acks, condition);
    return 'unordered';
  }

  #expect(handle: number, done: Done, requestId = this.#nextRequestId()): number {
    this.#waiting.set(requestId, (result) => {
      addToCount(this.#counts, handle, -1);
      this.#channels.large.completed(handle);
      done(result);
    });
    addToCount(this.#counts, handle, 1);
    return requestId;
  }

  /** Completes the appends in one reply, which holds the acknowledgements of a whole shard tick. */
  deliver(slot: ReplySlot, words: Float64Array): void {
    const end = slot.word + slot.size / wordSize;
    for (let at = slot.word; at < end; at += appendedWords) this.#complete(words[at] ?? 0, ok(appendedAt(words, at)));
  }

  deliverFailure(requestId: number, failure: Failure): void {
    this.#complete(requestId, failed(failure));
  }

  #complete(requestId: number, result: Result<Appended, Failure>): void {
    const done = this.#waiting.get(requestId);
    assert(done !== undefined, () => `append ${requestId} was completed twice`);
    this.#waiting.delete(requestId);
    done(result);
  }
}

function appendedAt(words: Float64Array, at: number): Appended {
  const flags = words[at + 6] ?? 0;
  return {
    base: offsetOf(words[at + 1] ?? 0),
    next: offsetOf(words[at + 2] ?? 0),
    timestampMs: words[at + 3] ?? 0,
    leaderEpoch: words[at + 4] ?? 0,
    logStart: offsetOf(words[at + 5] ?? 0),
    durability: (flags & appendedFlag.buffered) === 0 ? 'fsync' : 'buffered',
    isDuplicate: (flags & appendedFlag.duplicate) !== 0,
  };
}
