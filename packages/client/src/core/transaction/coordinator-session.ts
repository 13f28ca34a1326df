import { assert } from '@millrace/common/assert';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { sendChange } from '../changes.js';
import type { Body, Reply } from '../connection/connection.js';
import { type Context, withRetries } from '../context.js';
import {
  closedError,
  type ErrorCode,
  type MillraceError,
  ProtocolError,
  TransactionAbortedError,
  TransactionOutcomeUnknownError,
  toMillraceError,
} from '../errors.js';
import type { PendingOffsets } from '../group/offsets.js';
import type { TransactionScope } from '../producer/dispatch.js';
import type { ProducerIdentity } from '../producer/partition-sender.js';
import type { TransactionSettings } from './options.js';

// The requests that a `TransactionalProducer` sends to its transaction coordinator: to initialize, to add a group's offsets, and
// to commit or abort. There is no request to begin a transaction. The producer's identity is its producer id and epoch, and the
// response that ends one transaction carries the identity for the next.
//
// If a commit or abort gets no response, the decision is remembered, and `prepare` repeats it before the next transaction.

/** Errors that mean that the coordinator will not commit the transaction: it timed out, or the producer was fenced or expired. */
const goneCodes: readonly string[] = [
  'producer-fenced',
  'no-transaction',
  'invalid-producer-id-mapping',
  'transaction-abortable',
];
const isGone = ({ code }: MillraceError) => goneCodes.includes(code);

/**
 * A producer's dealings with its transaction coordinator. It holds the identity for the current transaction, and never begins
 * another before the coordinator has confirmed the end of that one. Otherwise the next commit would include its records.
 */
export class CoordinatorSession implements TransactionScope {
  readonly transactionalId: string;
  readonly #context: Context;
  readonly #settings: TransactionSettings;
  #identity: ProducerIdentity | undefined;
  /** The decision that the coordinator has not confirmed yet. It is repeated, never reversed. */
  #unconfirmed: 'commit' | 'abort' | undefined;
  #preparing: Promise<void> | undefined;
  #fenced: MillraceError | undefined;

  constructor(context: Context, settings: TransactionSettings) {
    this.transactionalId = settings.transactionalId;
    this.#context = context;
    this.#settings = settings;
  }

  /** Set once another producer has taken over the transactional id. */
  get fenced(): MillraceError | undefined {
    return this.#fenced;
  }

  identity(): ProducerIdentity {
    assert(this.#identity !== undefined, 'the transactional producer is not initialized');
    return this.#identity;
  }

  /** Resolves once a transaction can begin. Concurrent calls share the requests. */
  prepare(timeoutMs = this.#settings.deliveryTimeoutMs): Promise<void> {
    this.#preparing ??= this.#prepare(timeoutMs).finally(() => {
      this.#preparing = undefined;
    });
    return this.#preparing;
  }

  async #prepare(timeoutMs: number): Promise<void> {
    if (this.#fenced !== undefined) throw this.#fenced;
    if (this.#identity === undefined) return this.#init(timeoutMs);
    if (this.#unconfirmed === undefined) return;
    try {
      await this.#end(this.#unconfirmed === 'commit', timeoutMs);
    } catch (error) {
      if (!isGone(toMillraceError(error))) throw error;
      await this.#init(timeoutMs);
    }
  }

  /** Retries until `signal` reports that the transaction has failed or timed out. */
  async sendOffsets({ groupId, memberId, memberEpoch, offsets }: PendingOffsets, signal: AbortSignal): Promise<void> {
    const sendOffsets = {
      transactionalId: this.transactionalId,
      producer: this.#identity,
      groupId,
      memberId,
      memberEpoch,
      offsets,
    };
    await this.#call({ sendOffsets }, 'sendOffsets', this.#settings.timeoutMs, () => {
      if (signal.aborted) throw closedError('the transaction');
    });
  }

  /**
   * Throws a `TransactionAbortedError`, a `ProducerFencedError` or a `TransactionOutcomeUnknownError` unless it has committed.
   */
  async commit(): Promise<void> {
    let attemptsCount = 0;
    try {
      await this.#end(true, this.#settings.deliveryTimeoutMs, () => attemptsCount++);
    } catch (thrown) {
      const error = toMillraceError(thrown);
      this.#unconfirmed = 'commit';
      if (!isGone(error)) throw outcomeUnknown(error);
      // The coordinator refused this attempt, but an earlier one whose response was lost may have committed. Initializing again
      // tells the cases apart. If it succeeds, this producer still holds the transactional id. The coordinator would then have
      // accepted the repeat of a successful commit, so the transaction was aborted.
      await this.#init(this.#settings.deliveryTimeoutMs).catch((failure: unknown) => {
        // An earlier attempt may have committed before another producer took over.
        if (attemptsCount > 1) throw outcomeUnknown(toMillraceError(failure));
      });
      throw this.#fenced ?? transactionAborted(error);
    }
  }

  /** Never throws. If the coordinator cannot be reached, the next transaction or the timeout completes the abort. */
  async abort(): Promise<void> {
    this.#unconfirmed = 'abort';
    await this.prepare(this.#settings.requestTimeoutMs).catch(() => undefined);
  }

  async #end(isCommit: boolean, timeoutMs: number, onAttempt?: () => void): Promise<void> {
    const endTransaction = { transactionalId: this.transactionalId, producer: this.#identity, isCommit };
    this.#adopt(await this.#call({ endTransaction }, 'endTransaction', timeoutMs, onAttempt));
  }

  /** With the current identity, this fails instead of fencing a producer that has taken over. */
  async #init(timeoutMs: number): Promise<void> {
    const initTransactions = {
      transactionalId: this.transactionalId,
      timeoutMs: this.#settings.timeoutMs,
      current: this.#identity,
    };
    try {
      // Without an identity, a delayed copy of this request would start a new epoch, and so fence this producer. `sendChange`
      // gives the request a deadline, after which the node refuses it.
      const response =
        this.#identity === undefined
          ? sendChange(this.#context, { initTransactions }, 'initTransactions', timeoutMs, ({ retriable }) => retriable)
          : this.#call({ initTransactions }, 'initTransactions', timeoutMs);
      this.#adopt(await response);
    } catch (thrown) {
      const error = toMillraceError(thrown);
      if (error.code === 'producer-fenced') this.#fenced = error;
      throw error;
    }
  }

  #adopt({ producer }: Reply<'initTransactions'> | Reply<'endTransaction'>): void {
    if (producer === null) throw new ProtocolError('unexpected-reply', 'the response contains no producer id');
    this.#identity = { producerId: producer.producerId, producerEpoch: producer.producerEpoch };
    this.#unconfirmed = undefined;
  }

  #call<Name extends Body>(
    body: Draft<ClientMessage>,
    name: Name,
    timeoutMs: number,
    onAttempt?: () => void,
  ): Promise<Reply<Name>> {
    return withRetries(this.#context, timeoutMs, (remainingMs) => {
      onAttempt?.();
      return this.#context.connection.call(body, name, Math.min(remainingMs, this.#settings.requestTimeoutMs));
    });
  }
}

/** It is retriable unless the same transaction would fail again, as it would with a record that is too large. */
export function transactionAborted(cause: unknown): TransactionAbortedError {
  const { reason, retriable, code } = toMillraceError(cause);
  const isTransient = retriable || transientInTransaction.includes(code);
  return Object.assign(
    new TransactionAbortedError('transaction-aborted', `the transaction was aborted: ${reason}`, isTransient),
    { cause },
  );
}

/**
 * Errors that are final for a batch, but do not affect the next transaction. A producer that really is fenced learns it when it
 * aborts.
 */
const transientInTransaction: readonly ErrorCode[] = [
  'delivery-uncertain',
  'out-of-order-sequence',
  'unknown-producer',
  'producer-fenced',
  'no-transaction',
  'invalid-producer-id-mapping',
  'transaction-abortable',
];

function outcomeUnknown(cause: MillraceError): TransactionOutcomeUnknownError {
  const message = `the transaction may or may not have been committed: ${cause.reason}`;
  const hint = 'do not simply repeat it; resume from the committed offsets';
  return Object.assign(new TransactionOutcomeUnknownError('transaction-outcome-unknown', message, false, hint), { cause });
}
