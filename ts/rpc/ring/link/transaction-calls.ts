// Encodes the transaction calls of a gateway, which serves client connections, to a shard, which stores partitions, and decodes
// the replies. `TransactionPort` in ts/model/ports.ts says what the calls mean, and layout.ts lists their arguments. Those are
// sent as words, which are 64-bit floats. A handle is the shard's number for a partition.
//
// The two threads talk through rings, which are one-way queues in shared memory. The request ring carries calls, the reply ring
// their answers, and the batch ring produced batches. Readers at the end of a log get recent batches straight from the batch
// ring's memory, so a marker, which commits or aborts a transaction, is sent through that ring too.

import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { ProducerIdentity, TransactionMarker } from '@millrace/protocol/records/marker';
import type { Appended, AppendSubmitStatus, OpenTransaction, SubmitStatus, TransactionPort } from '../../../model/ports.js';
import { markerFlag, openTransactionsMax, openTransactionWords, requestKind, wordSize } from './layout.js';

type Done<T> = (result: Result<T, Failure>) => void;

/** A request whose reply is a list of numbers. */
export interface WordsRequest<T> {
  readonly kind: number;
  readonly handle: number;
  readonly words: readonly number[];
  /** Bytes to reserve in the reply ring, beyond those that every reply has. */
  readonly replySize: number;
  readonly decode: (words: Float64Array) => Result<T, never>;
}

/** The part of a gateway's end of a ring that the transaction calls use. */
export interface ShardRequests {
  request<T>(request: WordsRequest<T>, done: Done<T>): SubmitStatus;
  appendMarker(handle: number, marker: TransactionMarker, flags: number, done: Done<Appended>): AppendSubmitStatus;
}

/** Used if the caller names no coordinator epoch. No marker can be from a later coordinator, so that check always passes. */
const coordinatorEpochMax = 2 ** 31 - 1;

/** A gateway's transaction calls to one shard. */
export class TransactionCalls implements TransactionPort {
  readonly #shard: ShardRequests;

  constructor(shard: ShardRequests) {
    this.#shard = shard;
  }

  beginVerification(handle: number, producer: ProducerIdentity, baseSequence: number, done: Done<'open' | number>): SubmitStatus {
    const words = [producer.producerId, producer.producerEpoch, baseSequence];
    // The guard is a number to pass to `confirmVerification`. The shard sends 0 if the transaction is already open.
    const decode = ([guard = 0]: Float64Array) => ok<'open' | number>(guard === 0 ? 'open' : guard);
    return this.#shard.request({ kind: requestKind.beginVerification, handle, words, replySize: 0, decode }, done);
  }

  confirmVerification(
    handle: number,
    producer: ProducerIdentity,
    guard: number,
    done: Done<boolean>,
    coordinatorEpoch = coordinatorEpochMax,
  ): SubmitStatus {
    const words = [producer.producerId, producer.producerEpoch, guard, coordinatorEpoch];
    const decode = ([isConfirmed]: Float64Array) => ok(isConfirmed === 1);
    return this.#shard.request({ kind: requestKind.confirmVerification, handle, words, replySize: 0, decode }, done);
  }

  writeMarker(handle: number, marker: TransactionMarker, done: Done<Appended>): SubmitStatus {
    const flags = marker.transactionVersion >= 2 ? markerFlag.strict : markerFlag.classic;
    const status = this.#shard.appendMarker(handle, marker, flags, done);
    // The status can also be `blocked`: an earlier batch of this partition was too large for the ring, and is still on its way by
    // message port. The marker must not overtake it, so the caller is told `full`, and tries again later.
    return status === 'accepted' || status === 'closed' ? status : 'full';
  }

  openTransactions(done: Done<readonly OpenTransaction[]>): SubmitStatus {
    const replySize = openTransactionsMax * openTransactionWords * wordSize;
    const decode = (words: Float64Array) => ok(decodeOpenTransactions(words));
    const request = { kind: requestKind.openTransactions, handle: 0, words: [openTransactionsMax], replySize, decode };
    return this.#shard.request(request, done);
  }
}

function decodeOpenTransactions(words: Float64Array): readonly OpenTransaction[] {
  return Array.from({ length: words.length / openTransactionWords }, (_, index) => {
    const [handle = 0, producerId = 0, producerEpoch = 0, first = 0, startedMs = 0, highWatermark = 0] = words.subarray(
      index * openTransactionWords,
    );
    return { handle, producerId, producerEpoch, firstOffset: offset(first), startedMs, highWatermark: offset(highWatermark) };
  });
}
