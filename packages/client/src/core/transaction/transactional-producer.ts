import { aFunction, aName, checkArgument } from '../arguments.js';
import { unlessDisconnected } from '../connection/disconnect-timeout.js';
import { encodeToken } from '../consumer/positions.js';
import type { Context } from '../context.js';
import { closedError, invalidArgument, TimeoutError } from '../errors.js';
import { fetchStableOffsets } from '../group/offsets.js';
import type { BatchFailure, ProducerOptions } from '../producer/options.js';
import { Producer } from '../producer/producer.js';
import type { Bytes } from '../serde.js';
import { CoordinatorSession } from './coordinator-session.js';
import { splitOptions, type TransactionalProducerOptions, type TransactionSettings } from './options.js';
import { OpenTransaction, type Transaction } from './transaction.js';

/** A producer with a `transactionalId`. It writes only in transactions, one at a time. */
export class TransactionalProducer<Key = Bytes, Value = Bytes> {
  readonly #context: Context;
  readonly #settings: TransactionSettings;
  readonly #options: ProducerOptions<Key, Value>;
  readonly #session: CoordinatorSession;
  readonly #onClosed: () => void;
  /** Sends the records. An abort destroys it, so that no batch or sequence number carries over to the next transaction. */
  #producer: Producer<Key, Value> | undefined;
  /** The current transaction, until it is decided. */
  #open: OpenTransaction<Key, Value> | undefined;
  /** Settles when the current call of `transaction` does. */
  #running: Promise<unknown> | undefined;
  #isClosed = false;

  /** Internal. Use `Client.producer`. */
  constructor(context: Context, options: TransactionalProducerOptions<Key, Value>, onClosed: () => void) {
    [this.#settings, this.#options] = splitOptions(options);
    this.#context = context;
    this.#session = new CoordinatorSession(context, this.#settings);
    this.#onClosed = onClosed;
  }

  /**
   * Fences earlier producers with this id and aborts their open transaction. `transaction` and `resumeToken` call it themselves.
   */
  async initTransactions(): Promise<void> {
    this.#throwIfClosed();
    await this.#session.prepare();
    this.#throwIfClosed();
  }

  /**
   * Returns a consumer group's committed offsets as a consumer's `resumeToken`. It first fences earlier producers and settles the
   * last transaction, so the offsets match the committed output exactly.
   */
  async resumeToken(groupId: string): Promise<string> {
    checkArgument('resumeToken', 'groupId', groupId, aName);
    await this.initTransactions();
    return encodeToken(await fetchStableOffsets(this.#context, this.#settings.deliveryTimeoutMs, groupId));
  }

  /**
   * Runs `callback` in a transaction, and resolves with its result once that has committed. Nothing was committed if this rejects
   * with the callback's own error, a `TransactionAbortedError` or a `ProducerFencedError`. After a
   * `TransactionOutcomeUnknownError`, either all or none of it is committed.
   */
  async transaction<T>(callback: (tx: Transaction<Key, Value>) => T | Promise<T>): Promise<T> {
    checkArgument('transaction', 'the callback', callback, aFunction);
    if (this.#running !== undefined)
      throw invalidArgument('transaction: the previous transaction is still running; await it, or use another transactionalId');
    const running = this.#transact(callback);
    this.#running = running;
    try {
      return await running;
    } finally {
      this.#running = undefined;
    }
  }

  /** Records can be sent only in a transaction. */
  send(_: never): never {
    throw invalidArgument('send: this producer is transactional; use producer.transaction((tx) => tx.send(record))');
  }

  /** Aborts a transaction that has not reached its commit. Waits for its end, but only `closeTimeoutMs` without a connection. */
  async close(): Promise<void> {
    this.destroy();
    if (this.#running !== undefined) await unlessDisconnected(this.#context, Promise.allSettled([this.#running]));
  }

  /** Like `close`, without waiting. */
  destroy(): void {
    this.#isClosed = true;
    this.#onClosed();
    this.#open?.interrupt(closedError('the producer'));
    this.#producer?.destroy();
  }

  async #transact<T>(callback: (tx: Transaction<Key, Value>) => T | Promise<T>): Promise<T> {
    await this.initTransactions();
    this.#throwIfClosed();
    this.#producer ??= this.#createProducer();
    const open = new OpenTransaction(this.#producer);
    let result: T;
    try {
      result = await this.#runWithTimeout(open, callback);
    } catch (error) {
      open.fail(error);
      if (!open.isEmpty) await this.#session.abort();
      throw error === open.failure ? (this.#session.fenced ?? error) : error;
    }
    if (!open.isEmpty) await this.#session.commit();
    open.confirm();
    return result;
  }

  async #runWithTimeout<T>(
    open: OpenTransaction<Key, Value>,
    callback: (tx: Transaction<Key, Value>) => T | Promise<T>,
  ): Promise<T> {
    const { timeoutMs } = this.#settings;
    const message = `it took longer than transactionTimeoutMs (${timeoutMs} ms)`;
    const cancel = this.#context.clock.after(timeoutMs, () => open.interrupt(new TimeoutError('timed-out', message, true)));
    this.#open = open;
    try {
      const result = await open.run(callback, this.#session);
      if (open.failure !== undefined) throw open.failure;
      return result;
    } finally {
      this.#open = undefined;
      cancel();
    }
  }

  #createProducer(): Producer<Key, Value> {
    const onError = (failure: BatchFailure) => {
      this.#open?.fail(failure.error);
      this.#options.onError?.(failure);
    };
    const onClosed = () => {
      this.#producer = undefined;
    };
    return new Producer(this.#context, { ...this.#options, onError }, onClosed, this.#session);
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw closedError('the producer');
  }
}
