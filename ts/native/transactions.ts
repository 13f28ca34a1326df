// The calls into Rust for the transaction state of a shard's partitions: which records a `read_committed` read may return, which
// transactions are open, and the verification of KIP-890.
//
// Before a producer's first transactional batch, the leader asks the coordinator whether the transaction includes the partition.
// `beginVerification` returns a guard, a number that identifies this check, and `confirmVerification` presents it afterwards. If
// a marker has ended the transaction in between, the guard is void, so a late batch cannot open the transaction again.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import { offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { AbortedTransaction } from '../model/ports.js';
import type { BindingStore } from './generated/addon.js';
import { decodeRejectionReason, type RejectionReason } from './log-events.js';

/** The limits on the records that a `read_committed` read may return. */
export interface CommittedRange {
  /** The read must end at this offset. */
  readonly until: number;
  /** The aborted transactions below `until`, ascending by first offset. */
  readonly aborted: readonly AbortedTransaction[];
}

/** A store's calls for transactions. Runs on the store's thread and is owned by its `LogStore`. */
export class StoreTransactions {
  readonly #native: BindingStore;

  constructor(native: BindingStore) {
    this.#native = native;
  }

  /** Returns the guard, or 0 if the partition already accepts the producer's batches. */
  beginVerification(partition: number, producer: ProducerIdentity, baseSequence: number): Result<number, RejectionReason> {
    const words = this.#native.beginVerification(partition, producer.producerId, producer.producerEpoch, baseSequence);
    return words.length === 1 ? ok(words[0] ?? 0) : failed(decodeRejectionReason(words, 0));
  }

  confirmVerification(partition: number, producer: ProducerIdentity, guard: number, coordinatorEpoch: number): boolean {
    return this.#native.confirmVerification(partition, producer.producerId, producer.producerEpoch, guard, coordinatorEpoch);
  }

  /** Call this before a committed read from `from`. `pending` means that an `abortedFound` event follows. */
  findAborted(partition: number, requestId: number, from: number): CommittedRange | 'pending' {
    const words = this.#native.findAborted(partition, requestId, from);
    return words === null ? 'pending' : decodeRange(words);
  }

  takeAborted(requestId: number): CommittedRange {
    const words = this.#native.takeAborted(requestId);
    assert(words !== null, 'the result of a completed search can be taken once');
    return decodeRange(words);
  }

  /** The oldest open transactions of the led partitions, as native/src/binding/transactions.rs encodes them. */
  open(countMax: number): readonly number[] {
    return this.#native.openTransactions(countMax);
  }
}

function decodeRange(words: readonly number[]): CommittedRange {
  const aborted: AbortedTransaction[] = [];
  for (let at = 1; at < words.length; at += 2)
    aborted.push({ producerId: words[at] ?? 0, firstOffset: offset(words[at + 1] ?? 0) });
  return { until: words[0] ?? 0, aborted };
}
