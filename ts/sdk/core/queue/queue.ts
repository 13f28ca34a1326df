import type { AcknowledgeType } from '../../../model/share-records.js';
import type { AcquiredPartition } from '../../../wire/proto/generated/messages.js';
import { checkOptions, checkRange, timerMsMax } from '../arguments.js';
import { invokeCallback } from '../callbacks.js';
import { whenDisconnectedFor } from '../connection/disconnect-timeout.js';
import { type ConsumerRecord, deserializeRecord, prepareRetryMs, type StoredRecords } from '../consumer/batch.js';
import { startAt } from '../consumer/start.js';
import { type Context, sleep } from '../context.js';
import { deferred } from '../deferred.js';
import { CorruptDataError, closedError, fromWireError, invalidArgument, MillraceError } from '../errors.js';
import { runShape } from '../group/options.js';
import { expectTopics, type TopicCheck } from '../missing-topics.js';
import { deserializersOf } from '../serde.js';
import { Acknowledgements, type Lock } from './acknowledgements.js';
import { type AcquiredRecords, readAcquired } from './acquired.js';
import { QueueMembership } from './membership.js';
import { type QueueOptions, type QueueRecord, type QueueRunOptions, queueShape } from './options.js';
import { Retries } from './retries.js';

/** An acquired record that the application has not asked for yet. */
interface Buffered extends Readonly<AcquiredRecords['records'][number]> {
  readonly topic: string;
  readonly lock: Lock;
  readonly lockedUntil: number;
}

/** The broker returns at most this many records per share fetch. */
const recordsMax = 5_000;

const isolationHelp =
  "queue: isolation is set for the whole group; call admin.alterGroupConfigs(group, { 'share.isolation.level': 'read_committed' }) or run millrace group alter";

/**
 * A member of a share group. Each record goes to one member at a time, which acknowledges, releases or rejects it. Use `run`, or
 * iterate with `for await` and settle each record yourself.
 */
export class Queue<Key = Uint8Array | null, Value = Uint8Array | null> {
  readonly #context: Context;
  readonly #options: QueueOptions<Key, Value>;
  readonly #prefetch: number;
  readonly #membership: QueueMembership;
  readonly #acknowledgements: Acknowledgements;
  readonly #retries: Retries;
  readonly #onClosed: () => void;
  readonly #stopListening: () => void;
  readonly #topicCheck: TopicCheck;
  #buffered: Buffered[] = [];
  /** The calls that wait for a record, oldest first. They get undefined when the queue closes. */
  readonly #takers: ((record: QueueRecord<Key, Value> | undefined | Promise<never>) => void)[] = [];
  readonly #handlers = new Set<Promise<unknown>>();
  #isAcquiring = false;
  #lockMs = 0;
  #closing: Promise<void> | undefined;
  readonly #stopped = new AbortController();
  #hasLeft = false;
  /** The error that closed the queue, if one did. */
  #failure: MillraceError | undefined;

  /** Internal. Use `Client.queue`. */
  constructor(context: Context, options: QueueOptions<Key, Value>, onClosed: () => void) {
    if ('isolation' in Object(options)) throw invalidArgument(isolationHelp);
    checkOptions('queue', options, queueShape);
    const { group: groupId, topics, from, signal } = options;
    if (topics.length === 0) throw invalidArgument('a queue needs at least one topic');
    this.#context = context;
    this.#options = options;
    this.#prefetch = checkRange('prefetch', options.prefetch ?? 1, 1, recordsMax);
    this.#retries = new Retries(context.clock, checkRange('retryDelayMs', options.retryDelayMs ?? 1_000, 0, timerMsMax));
    this.#acknowledgements = new Acknowledgements(context, groupId);
    const onLost = () => this.#releaseBuffered();
    this.#membership = new QueueMembership(context, { groupId, topics, start: from && startAt(from) }, onLost);
    this.#onClosed = onClosed;
    const close = () => void this.close();
    const stopListening = context.connection.listen({ onLost });
    this.#topicCheck = expectTopics(context, topics, (error) => {
      this.#failure = error;
      close();
    });
    signal?.addEventListener('abort', close);
    this.#stopListening = () => {
      stopListening();
      this.#topicCheck.cancel();
      signal?.removeEventListener('abort', close);
    };
    if (signal?.aborted) queueMicrotask(close);
    else this.#membership.join().catch(() => undefined);
  }

  /**
   * Resolves once this member is in the group. Records that are produced from then on are not skipped by a start at the end. Rejects
   * if a topic has not appeared after 15 s.
   */
  async ready(): Promise<void> {
    await this.#topicCheck.done;
    if (this.#failure !== undefined) throw this.#failure;
    await this.#membership.join();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<QueueRecord<Key, Value>> {
    const iterator: AsyncIterableIterator<QueueRecord<Key, Value>> = {
      next: () => this.#take().then((value) => (value === undefined ? { done: true, value } : { done: false, value })),
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  /**
   * Calls `eachMessage` for every record, and resolves when the queue has closed. If a record fails and there is no `onError`, or if
   * the queue cannot be read at all, it closes the queue and rejects with the error.
   */
  async run(options: QueueRunOptions<Key, Value>): Promise<void> {
    checkOptions('run', options, runShape);
    const length = checkRange('concurrency', options.concurrency ?? 1, 1, recordsMax);
    const handle = async (record: QueueRecord<Key, Value>) => {
      try {
        await options.eachMessage(record);
        void record.acknowledge();
      } catch (error) {
        this.#retryLater(record, error);
      }
    };
    const work = async () => {
      for await (const record of this) {
        const handler = handle(record);
        this.#handlers.add(handler);
        await handler.finally(() => this.#handlers.delete(handler));
      }
    };
    await Promise.all(Array.from({ length }, work)).finally(() => this.close());
  }

  /**
   * Ends the loops, waits for the calls of `eachMessage` and for the acknowledgements, and releases all other records. It waits at
   * most for the lock duration, and `closeTimeoutMs` without a connection. Do not await it inside `eachMessage`.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { connection, clock, closeTimeoutMs } = this.#context;
    this.#stopListening();
    this.#stopped.abort();
    for (const taker of this.#takers.splice(0)) taker(this.#endOfRecords());
    this.#releaseBuffered();
    // Leaving the group releases these records.
    this.#retries.cancelAll();
    const { promise: gaveUp, resolve } = deferred();
    const giveUp = () => resolve();
    const cancels = [
      clock.after(this.#lockMs, giveUp),
      whenDisconnectedFor(connection, clock, closeTimeoutMs, giveUp),
      connection.listen({ onEnd: giveUp }),
    ];
    // A handler may be closing the queue before it has been registered.
    await Promise.resolve();
    await Promise.race([Promise.allSettled(this.#handlers).then(() => this.#acknowledgements.flush()), gaveUp]);
    for (const cancel of cancels) cancel();
    this.#hasLeft = true;
    await this.#membership.close();
    this.#onClosed();
  }

  #endOfRecords(): Promise<never> | undefined {
    return this.#failure && Promise.reject(this.#failure);
  }

  #take(): Promise<QueueRecord<Key, Value> | undefined> {
    if (this.#closing !== undefined) return Promise.resolve(this.#endOfRecords());
    const taken = new Promise<QueueRecord<Key, Value> | undefined>((resolve) => this.#takers.push(resolve));
    this.#handOut();
    if (this.#takers.length > 0 && !this.#isAcquiring) void this.#acquire();
    return taken;
  }

  #handOut(): void {
    const now = this.#context.clock.monotonicMs();
    while (this.#takers.length > 0) {
      const next = this.#buffered.shift();
      if (next === undefined) return;
      try {
        // A record whose lock has expired may already be with another member.
        const record = now < next.lockedUntil ? this.#deliver(next) : undefined;
        if (record !== undefined) this.#takers.shift()?.(record);
      } catch (error) {
        this.#takers.shift()?.(Promise.reject(error));
      }
    }
  }

  /** Records are acquired only while the application waits for one, so a busy member leaves them to the others. */
  async #acquire(): Promise<void> {
    this.#isAcquiring = true;
    try {
      while (this.#takers.length > 0) {
        const [memberId, { partitions, lockMs }] = await this.#membership.acquire(() =>
          Math.max(this.#prefetch, this.#takers.length),
        );
        const lockedUntil = this.#context.clock.monotonicMs() + lockMs;
        this.#lockMs = lockMs;
        for (const acquired of partitions) {
          const { topicId, partition } = acquired;
          await this.#buffer(acquired, { memberId, topicId, partition, durationMs: lockMs }, lockedUntil);
        }
        if (this.#closing === undefined) this.#handOut();
        else this.#releaseBuffered();
      }
    } catch (error) {
      for (const taker of this.#takers.splice(0)) taker(Promise.reject(error));
    }
    this.#isAcquiring = false;
  }

  /**
   * Records that cannot be read stay locked, so that their deliveries are not used up in an instant. A lasting error is thrown
   * unless there is an `onError`. A codec that cannot be loaded is always thrown, because every record would reach its delivery limit.
   */
  async #buffer(acquired: AcquiredPartition, lock: Lock, lockedUntil: number): Promise<void> {
    const { topic, partition, error } = acquired;
    try {
      if (error !== null) throw fromWireError(error, `${topic}-${partition}`);
      const { records, gaps } = await readAcquired(acquired, this.#context, (stored) => this.#prepare(stored));
      for (const [first, last] of gaps) void this.#acknowledgements.add(lock, first, last, 'gap');
      for (const each of records) {
        this.#retries.cancel({ topic, partition, offset: each.record.offset });
        this.#buffered.push({ ...each, topic, lock, lockedUntil });
      }
    } catch (failure) {
      if (!(failure instanceof MillraceError && (failure.retriable || this.#options.onError))) throw failure;
      this.#report(failure);
    }
  }

  /** Nothing more is acquired until this succeeds, so an outage of any length costs a record at most one delivery per member. */
  async #prepare(records: StoredRecords): Promise<void> {
    while (this.#closing === undefined) {
      try {
        return await records.prepare(deserializersOf(this.#options), this.#stopped.signal);
      } catch (error) {
        if (this.#closing !== undefined) return;
        const isLasting = !(error as MillraceError).retriable && this.#options.onError === undefined;
        if (isLasting || error instanceof CorruptDataError) throw error;
        this.#report(error);
        await sleep(this.#context.clock, prepareRetryMs);
      }
    }
  }

  /** If a deserializer throws, the record is retried, as another member may be able to read it, and this returns undefined or throws. */
  #deliver({ record, deliveryCount, topic, lock: sharedLock }: Buffered): QueueRecord<Key, Value> | undefined {
    let lock = sharedLock;
    let settled: Promise<void> | undefined;
    const send = (type: AcknowledgeType) => {
      const sent = this.#hasLeft
        ? Promise.reject(closedError('the record was released: the queue'))
        : this.#acknowledgements.add(lock, record.offset, record.offset, type);
      sent.catch((error) => this.#report(error));
      return sent;
    };
    const settle = (type: AcknowledgeType) => () => {
      settled ??= send(type);
      return settled;
    };
    const renew = () => {
      // The record's lock no longer ends with those of its neighbors.
      lock = { ...lock };
      return settled ?? send('renew');
    };
    const methods = { acknowledge: settle('accept'), release: settle('release'), reject: settle('reject'), renew };
    try {
      const fields = deserializeRecord(
        record,
        { topic, partition: lock.partition },
        deserializersOf(this.#options),
      ) as ConsumerRecord<Key, Value>;
      return { ...fields, deliveryCount, ...methods };
    } catch (error) {
      this.#retryLater({ topic, partition: lock.partition, offset: record.offset, deliveryCount, ...methods }, error);
      return undefined;
    }
  }

  /** Schedules the release of a record that has failed. The error goes to `onError`, or is thrown if there is none. */
  #retryLater(record: Parameters<Retries['add']>[0], error: unknown): void {
    if (this.#closing === undefined) this.#retries.add(record, this.#lockMs / 2);
    if (this.#options.onError === undefined) throw error;
    this.#report(error);
  }

  #releaseBuffered(): void {
    for (const { lock, record } of this.#buffered.splice(0))
      void this.#acknowledgements.add(lock, record.offset, record.offset, 'release');
  }

  #report(error: unknown): void {
    invokeCallback(this.#options.onError, error);
  }
}
