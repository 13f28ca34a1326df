import { checkedLater, checkOptions, required, rule } from '../arguments.js';
import { ClosedError, type MillraceError } from '../errors.js';
import { GroupConsumer } from '../group/group-consumer.js';
import { type ConsumedOffsets, type PendingOffsets, pendingOffsets } from '../group/offsets.js';
import type { Producer } from '../producer/producer.js';
import type { RecordMetadata, UnconditionalRecord } from '../record.js';
import type { Bytes } from '../serde.js';
import type { Topic } from '../topic.js';
import { type CoordinatorSession, transactionAborted } from './coordinator-session.js';

interface MemberOffsets {
  readonly consumer: GroupConsumer<unknown, unknown>;
  /** For an application that reads ahead of what it has processed. Default: the member's positions. */
  readonly offsets?: ConsumedOffsets['offsets'];
}

const aMember = rule('a consumer with a group', (value) => value instanceof GroupConsumer);

/**
 * An open transaction, as passed to the callback of `producer.transaction`. It cannot be used after the callback has finished.
 */
export interface Transaction<Key = Bytes, Value = Bytes> {
  /**
   * Sends a record and resolves when it is stored, though not yet committed. It need not be awaited: the commit waits for all
   * records. If any fails, the transaction aborts, even if the error is caught.
   */
  send<T extends Topic = string>(record: UnconditionalRecord<Key, Value, T>): Promise<RecordMetadata>;
  /** Like `Producer.write`: creates no promise per record, and returns one to await only if the buffer is full. */
  write<T extends Topic = string>(record: UnconditionalRecord<Key, Value, T>): Promise<void> | undefined;
  /**
   * Commits a consumer group's offsets with the transaction. A later call overrides the offsets of the same partitions.
   *
   * `{ consumer }` takes the positions of a member of the group, and aborts the transaction if it has lost a partition from which
   * it has read since its last commit.
   */
  sendOffsets(consumed: MemberOffsets | ConsumedOffsets): void;
  /** Signals that the transaction can no longer commit, for example after a timeout, so that the callback can stop its work. */
  readonly signal: AbortSignal;
}

/** One transaction, up to the decision: collects its writes, and remembers the first reason why it must abort. */
export class OpenTransaction<Key, Value> {
  readonly #producer: Producer<Key, Value>;
  readonly #controller = new AbortController();
  /** By group and member. They are sent once, at the end, so that retries cannot reorder them. */
  readonly #offsets = new Map<string, PendingOffsets>();
  /** The sends that have not settled. `flush` alone could resolve before the failure of one is known here. */
  readonly #sends = new Set<Promise<unknown>>();
  #hasRecords = false;
  #isCallbackRunning = true;
  #interrupt: (error: unknown) => void = () => undefined;

  constructor(producer: Producer<Key, Value>) {
    this.#producer = producer;
  }

  /** The cluster knows a transaction only from its first write, so an empty one needs neither a commit nor an abort. */
  get isEmpty(): boolean {
    return !this.#hasRecords && this.#offsets.size === 0;
  }

  /** The `TransactionAbortedError`, once something has gone wrong. */
  get failure(): MillraceError | undefined {
    return this.#controller.signal.reason;
  }

  /** Makes the transaction abort when its callback has finished. Sends that are still pending fail at once. */
  fail(cause: unknown): void {
    if (this.failure !== undefined) return;
    this.#controller.abort(transactionAborted(cause));
    this.#producer.destroy();
  }

  /** Tells group members that their offsets are committed. */
  confirm(): void {
    for (const pending of this.#offsets.values()) pending.onCommitted?.();
  }

  /** Like `fail`, without waiting for the callback. */
  interrupt(cause: unknown): void {
    this.fail(cause);
    this.#isCallbackRunning = false;
    this.#interrupt(this.failure);
  }

  /** Runs the callback, and resolves with its result once all records and offsets are stored. */
  run<T>(callback: (tx: Transaction<Key, Value>) => T | Promise<T>, session: CoordinatorSession): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#interrupt = reject;
      this.#run(callback, session).then(resolve, reject);
    });
  }

  async #run<T>(callback: (tx: Transaction<Key, Value>) => T | Promise<T>, session: CoordinatorSession): Promise<T> {
    const { signal } = this.#controller;
    let result: T;
    try {
      result = await callback({
        send: (record) => this.#track(this.#addRecord(() => this.#producer.send(record))),
        write: (record) => {
          const waiting = this.#addRecord(() => this.#producer.write(record));
          return waiting && this.#track(waiting);
        },
        sendOffsets: (consumed) => this.#use(() => this.#addOffsets(consumed)),
        signal,
      });
    } finally {
      this.#isCallbackRunning = false;
    }
    signal.throwIfAborted();
    const offsets = [...this.#offsets.values()].map((pending) => session.sendOffsets(pending, signal));
    await Promise.all([this.#producer.flush(), ...offsets, ...this.#sends]).catch((error: unknown) => this.fail(error));
    signal.throwIfAborted();
    return result;
  }

  #addRecord<T>(write: () => T): T {
    const result = this.#use(write);
    this.#hasRecords = true;
    return result;
  }

  #track<T>(sending: Promise<T>): Promise<T> {
    const sent = sending.catch((error: unknown) => {
      this.fail(error);
      throw this.failure;
    });
    this.#sends.add(sent);
    // This also marks the promise as handled. `transaction` reports the failure.
    const forget = () => this.#sends.delete(sent);
    sent.then(forget, forget);
    return sent;
  }

  #addOffsets(consumed: MemberOffsets | ConsumedOffsets): void {
    const isMember = 'consumer' in Object(consumed);
    if (isMember) checkOptions('sendOffsets', consumed, { consumer: required(aMember), offsets: checkedLater });
    const added = isMember
      ? (consumed as MemberOffsets).consumer.pendingOffsets(consumed.offsets)
      : pendingOffsets(consumed as ConsumedOffsets);
    if (added.offsets.length === 0) return;
    const key = `${added.memberId} ${added.groupId}`;
    const all = [...(this.#offsets.get(key)?.offsets ?? []), ...added.offsets];
    const latest = new Map(all.map((offset) => [`${offset.partition} ${offset.topic}`, offset]));
    this.#offsets.set(key, { ...added, offsets: [...latest.values()] });
  }

  #use<T>(write: () => T): T {
    if (this.failure !== undefined) throw this.failure;
    if (!this.#isCallbackRunning)
      throw new ClosedError(
        'closed',
        'the transaction has ended',
        false,
        'await all work that uses tx before the callback returns',
      );
    try {
      return write();
    } catch (error) {
      this.fail(error);
      throw this.failure;
    }
  }
}
