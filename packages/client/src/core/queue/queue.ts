// The worker that `client.queue` returns: a member of a share group (KIP-932), which processes a topic's records as *jobs*.
//
// The worker *acquires* records from the node, which locks each for a limited time and counts the delivery. They wait in a buffer
// until the application asks for one. The application then *settles* the record: it acknowledges it, releases it for another
// delivery, or rejects it. A record whose lock expires is delivered again, until it reaches the group's delivery limit.
//
// `HeldRecords` (held-records.ts) watches the locks, and calls a record's `onAging` before its lock expires. If the record is
// still in the buffer, it is *given back*: released as unprocessed, so that another worker can have it. If a handler of `run` is
// working on it, the lock is renewed.

import { sleep } from '@millrace/common/async';
import { StuckHandlers } from '@millrace/common/stuck-handlers';
import type { AcquiredPartition } from '@millrace/protocol/proto/generated/messages';
import { type AcknowledgeType, shareLimits } from '@millrace/protocol/shares';
import { checkOptions, checkRange, timerMsMax } from '../arguments.js';
import { invokeCallback, lazySignal, warn } from '../callbacks.js';
import { type ConsumerRecord, deserializeRaw, prepareRetryMs, rawRecord, type StoredRecords } from '../consumer/batch.js';
import type { Context } from '../context.js';
import { type CloseOptions, Drain } from '../drain.js';
import {
  CorruptDataError,
  closedError,
  fromWireError,
  handlerFailed,
  MillraceError,
  nameOfError,
  type RawRecord,
  RecordError,
  reasonOf,
  toMillraceError,
} from '../errors.js';
import { runShape } from '../group/options.js';
import { overdueError } from '../group/stuck-handlers.js';
import { Yielder } from '../group/yielder.js';
import { unlessInvalid } from '../invalid-records.js';
import { expectTopics, type TopicCheck } from '../missing-topics.js';
import { deserializersOf, prepareFor } from '../serde.js';
import { Acknowledgements, type Details } from './acknowledgements.js';
import { type AcquiredRecords, readAcquired } from './acquired.js';
import { type Held, HeldRecords } from './held-records.js';
import { QueueMembership } from './membership.js';
import {
  type QueueOptions,
  type QueueRecord,
  type QueueRunOptions,
  queueSettings,
  type ReleaseOptions,
  recordsMax,
  releaseShape,
  retryDelays,
} from './options.js';

/** An acquired record, as it was read. */
interface Buffered extends Held, Readonly<AcquiredRecords['records'][number]> {
  readonly topic: string;
  /** Whether the group had a dead-letter topic when the record was acquired. */
  readonly hasDeadLetterTopic: boolean;
  isSettled?: boolean;
}

/** A record as the application gets it, with the acquired record that errors are built from. */
interface Delivery<Key, Value> {
  readonly job: QueueRecord<Key, Value>;
  readonly source: Buffered;
}

const rawOf = ({ record, topic, lock }: Buffered): RawRecord => rawRecord(record, { topic, partition: lock.partition });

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
  readonly #retryDelayMs: number;
  readonly #maxPollIntervalMs: number;
  readonly #stuckHandlers: StuckHandlers<Buffered, MillraceError>;
  /** The record that was handed out last, while the application asks for no further one. */
  #awaited: Buffered | undefined;
  readonly #onClosed: () => void;
  readonly #stopListening: () => void;
  readonly #topicCheck: TopicCheck;
  #buffered: Buffered[] = [];
  /** The application's calls that wait for a record, oldest first. They get undefined when the queue closes. */
  readonly #takers: ((delivery: Delivery<Key, Value> | undefined | Promise<never>) => void)[] = [];
  readonly #handlers = new Set<Promise<unknown>>();
  #acquiring: Promise<void> | undefined;
  readonly #held: HeldRecords;
  readonly #drain: Drain;
  #closing: Promise<void> | undefined;
  readonly #stopped = new AbortController();
  #hasLeft = false;
  /** The error that closed the queue, if one did. */
  #failure: { readonly error: unknown } | undefined;

  /** Internal. Use `Client.queue`. */
  constructor(context: Context, options: QueueOptions<Key, Value> & { readonly deadLetterTopic?: string }, onClosed: () => void) {
    const { prefetch, retryDelayMs, maxPollIntervalMs, sessionTimeoutMs, start } = queueSettings(options);
    const { group: groupId, topics, signal, deadLetterTopic } = options;
    this.#context = context;
    this.#options = options;
    this.#prefetch = prefetch;
    this.#retryDelayMs = retryDelayMs;
    this.#maxPollIntervalMs = maxPollIntervalMs;
    this.#drain = new Drain(context);
    this.#acknowledgements = new Acknowledgements(context, groupId);
    const onLost = () => this.#releaseBuffered();
    this.#membership = new QueueMembership(context, { groupId, topics, start, deadLetterTopic, sessionTimeoutMs }, onLost);
    this.#held = new HeldRecords(context, groupId, sessionTimeoutMs, () => this.#membership.memberId);
    this.#stuckHandlers = this.#watchForStuckHandlers();
    this.#onClosed = onClosed;
    const close = () => void this.close();
    // The client is about to drop its connection on purpose. The node would take that for a crash, and give the running jobs to
    // other members. So leave the group first, and keep the records' locks.
    const onReset = () => void this.#membership.suspend(true);
    const stopListening = context.connection.listen({ onReset, onLost });
    this.#topicCheck = expectTopics(context, topics, this.#fail);
    signal?.addEventListener('abort', close);
    this.#stopListening = () => {
      stopListening();
      this.#topicCheck.cancel();
      this.#stuckHandlers.close();
      signal?.removeEventListener('abort', close);
    };
    if (signal?.aborted) queueMicrotask(close);
    else this.#membership.join().catch(() => undefined);
  }

  /**
   * Resolves once this member is in the group. Records that are produced from then on are not skipped by a start at the end.
   * Rejects if a topic has not appeared after 15 s.
   */
  async ready(): Promise<void> {
    await this.#topicCheck.done;
    if (this.#failure !== undefined) throw this.#failure.error;
    await this.#membership.join();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<QueueRecord<Key, Value>> {
    const iterator: AsyncIterableIterator<QueueRecord<Key, Value>> = {
      next: () =>
        this.#take().then((taken) =>
          taken === undefined ? { done: true, value: undefined } : { done: false, value: taken.job },
        ),
      [Symbol.asyncIterator]: () => iterator,
    };
    return this.#context.tracing?.receiving(iterator, this.#options.group) ?? iterator;
  }

  /**
   * Calls `eachMessage` for every record, and resolves when the queue has closed. If a handler fails and there is no `onError`, or
   * if the queue cannot be read at all, it closes the queue and rejects with the error.
   */
  async run(options: QueueRunOptions<Key, Value>): Promise<void> {
    checkOptions('run', options, runShape);
    const length = checkRange('concurrency', options.concurrency ?? 1, 1, recordsMax);
    const eachMessage = this.#context.tracing?.processing(options.eachMessage, this.#options.group) ?? options.eachMessage;
    const yielder = new Yielder(this.#context);
    const work = async () => {
      for (let taken = await this.#take(); taken !== undefined; taken = await this.#take()) {
        const { promise: ended, resolve } = Promise.withResolvers<void>();
        const onEnded = () => resolve(void this.#handlers.delete(ended));
        this.#handlers.add(ended);
        try {
          for (let wait = yielder.yieldIfDue(); wait !== undefined; wait = yielder.yieldIfDue()) await wait;
          if (this.#held.mayBeLost(taken.source)) this.#giveBack(taken.source);
          else await this.#handle(taken, eachMessage, onEnded);
        } finally {
          onEnded();
        }
      }
    };
    await Promise.all(Array.from({ length }, work)).finally(() => this.close());
  }

  /** Runs a handler and renews its record's lock. */
  async #handle({ job, source }: Delivery<Key, Value>, handler: QueueRunOptions<Key, Value>['eachMessage'], onLost: () => void) {
    const controller = new AbortController();
    const renew = async () => {
      source.onAging = undefined;
      const error = await job.renew().catch(toMillraceError);
      // Renew again when the lock next ages. After an error that a retry cannot fix, the handler has until the lock expires.
      if (!error || (error.retriable && error.code !== 'max-poll-interval-exceeded')) source.onAging = renew;
    };
    source.onAging = renew;
    source.onLost = (cause) => {
      if (source.isSettled) return;
      const error = new RecordError(cause.code, rawOf(source), 'its lock is lost, so it is delivered again', { cause });
      controller.abort(error);
      if (!this.#context.connection.isClosed) this.#report(error, warn);
      onLost();
    };
    try {
      await handler(job, lazySignal(controller));
      void job.acknowledge();
    } catch (error) {
      if (controller.signal.aborted) return;
      this.#retryLater(job, source, error);
      const failure = handlerFailed(rawOf(source), error);
      if (this.#options.onError === undefined) throw failure;
      this.#report(failure);
    } finally {
      this.#held.beatIfDue();
    }
  }

  /**
   * Ends the loops and leaves the group. It then waits for the calls of `eachMessage` that still hold their locks, for at most
   * `maxPollIntervalMs`, and releases all other records. Do not await it inside `eachMessage`.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    this.#drain.limit(options);
    this.#closing ??= this.#close();
    await this.#closing;
  }

  async #close(): Promise<void> {
    const { connection } = this.#context;
    this.#stopListening();
    this.#stopped.abort();
    for (const taker of this.#takers.splice(0)) taker(this.#endOfRecords());
    this.#releaseBuffered();
    const left = Promise.all([this.#membership.close(true), this.#acquiring]);
    this.#drain.limit({ timeoutMs: Math.min(this.#maxPollIntervalMs, timerMsMax) });
    const finish = async () => {
      await left;
      while (this.#handlers.size > 0) await Promise.all(this.#handlers);
      await this.#acknowledgements.flush();
    };
    const reason = await this.#drain.wait(finish());
    for (const held of this.#held.all) {
      this.#held.lose(held, reason ?? closedError('the queue'));
      void this.#acknowledgements.add(held.lock, held.offset, held.offset, 'release', { deliveryCount: held.deliveryCount });
    }
    this.#hasLeft = true;
    this.#held.close();
    await this.#drain.finish(Promise.resolve(connection.welcome && this.#acknowledgements.flush()));
    await this.#drain.finish(this.#membership.close(false));
    this.#onClosed();
  }

  #endOfRecords(): Promise<never> | undefined {
    return this.#failure && Promise.reject(this.#failure.error);
  }

  /** A member whose handlers are all stuck leaves the group, so that its partitions move. Its next `acquire` joins again. */
  #watchForStuckHandlers(): StuckHandlers<Buffered, MillraceError> {
    const { group } = this.#options;
    const problem = `no further record was asked for within maxPollIntervalMs (${this.#maxPollIntervalMs} ms), so the queue leaves group '${group}' until one is`;
    return new StuckHandlers<Buffered, MillraceError>({
      clock: this.#context.clock,
      maxPollIntervalMs: this.#maxPollIntervalMs,
      errorOf: (source) => overdueError(rawOf(source), problem),
      isPaused: () => false,
      onStuck: (error) => {
        this.#releaseBuffered();
        void this.#membership.suspend();
        this.#report(error, warn);
      },
      onUnstuck: () => undefined,
    });
  }

  #take(): Promise<Delivery<Key, Value> | undefined> {
    if (this.#closing !== undefined) return Promise.resolve(this.#endOfRecords());
    if (this.#awaited !== undefined) this.#stuckHandlers.end(this.#awaited);
    this.#awaited = undefined;
    const taken = new Promise<Delivery<Key, Value> | undefined>((resolve) => this.#takers.push(resolve));
    this.#handOut();
    if (this.#takers.length > 0) this.#acquiring ??= this.#acquire();
    return taken;
  }

  #handOut(): void {
    const now = this.#context.clock.monotonicMs();
    while (this.#takers.length > 0) {
      const next = this.#buffered.shift();
      if (next === undefined) return;
      if (this.#held.mayBeLost(next)) this.#giveBack(next);
      const job = this.#held.all.has(next) ? this.#deliver(next, now) : undefined;
      if (job === undefined) continue;
      this.#takers.shift()?.({ job, source: next });
      if (this.#takers.length > 0) continue;
      this.#awaited = next;
      this.#stuckHandlers.start(next);
    }
  }

  /** Records are acquired only while the application waits for one, so a busy member leaves them to the others. */
  async #acquire(): Promise<void> {
    try {
      while (this.#takers.length > 0) {
        const [memberId, requestedAt, { partitions, lockMs, hasDeadLetterTopic }] = await this.#membership.acquire(() =>
          Math.max(this.#prefetch, this.#takers.length),
        );
        const lockedUntil = this.#context.clock.monotonicMs() + lockMs;
        // Until the records of a partition have been read, its first offset stands for all of them in the heartbeats.
        const unread = partitions.map((acquired) => {
          const { topicId, partition, ranges } = acquired;
          const key = `${memberId} ${topicId} ${partition}`;
          const lock = { memberId, topicId, partition, key, durationMs: lockMs, requestedAt };
          const held = { offset: ranges[0]?.first ?? 0, deliveryCount: ranges[0]?.deliveryCount ?? 0, lock, lockedUntil };
          if (ranges.length > 0) this.#held.add(held);
          return [acquired, held] as const;
        });
        for (const [acquired, held] of unread) await this.#buffer(acquired, held, hasDeadLetterTopic);
        if (this.#closing === undefined) this.#handOut();
        else this.#releaseBuffered();
      }
    } catch (error) {
      for (const taker of this.#takers.splice(0)) taker(Promise.reject(error));
    }
    this.#acquiring = undefined;
  }

  /**
   * Decodes one partition's acquired records into the buffer. Records that cannot be read stay locked, because releasing them
   * would use up their delivery limit in an instant. An error that is not retriable is thrown unless there is an `onError`. A
   * codec that cannot be loaded is always thrown, because every record would reach its delivery limit.
   */
  async #buffer(acquired: AcquiredPartition, unread: Held, hasDeadLetterTopic: boolean): Promise<void> {
    const { lock, lockedUntil } = unread;
    const { topic, partition, error } = acquired;
    try {
      if (error !== null) throw fromWireError(error, `${topic}-${partition}`);
      const { records, gaps } = await readAcquired(acquired, this.#context, (stored) => this.#prepare(stored));
      // A gap is a range of acquired offsets whose records compaction has removed.
      for (const [first, last] of gaps) void this.#acknowledgements.add(lock, first, last, 'gap');
      this.#held.all.delete(unread);
      for (const { record, deliveryCount } of records) {
        // A prefetched record that waits behind slow ones would otherwise use up its deliveries.
        const onAging = () => this.#giveBack(source);
        const source: Buffered = {
          record,
          deliveryCount,
          offset: record.offset,
          topic,
          lock,
          lockedUntil,
          hasDeadLetterTopic,
          onAging,
        };
        this.#buffered.push(source);
        this.#held.add(source);
      }
    } catch (failure) {
      if (!(failure instanceof MillraceError && (failure.retriable || this.#options.onError))) throw failure;
      this.#report(failure);
    }
  }

  /**
   * Runs the deserializers' asynchronous preparation, such as fetching schemas from a registry. Nothing more is acquired until it
   * succeeds, so an outage of any length costs a record at most one delivery per member.
   */
  async #prepare(records: StoredRecords): Promise<void> {
    while (this.#closing === undefined) {
      try {
        return await prepareFor(records.raw(), deserializersOf(this.#options), this.#stopped.signal);
      } catch (error) {
        if (this.#closing !== undefined) return;
        const isLasting = !(error as MillraceError).retriable && this.#options.onError === undefined;
        if (isLasting || error instanceof CorruptDataError) throw error;
        this.#report(error);
        await sleep(this.#context.clock, prepareRetryMs);
      }
    }
  }

  /**
   * If a deserializer throws, this returns undefined. The record then goes to the dead-letter topic. Without one it is
   * retried, because rejecting it would lose it and another member may be able to read it.
   */
  #deliver(source: Buffered, nowMs: number): QueueRecord<Key, Value> | undefined {
    const { deliveryCount, hasDeadLetterTopic } = source;
    source.onAging = undefined;
    const methods = this.#methodsOf(source, nowMs);
    const onError = (error: RecordError) => {
      if (hasDeadLetterTopic) void methods.reject(error);
      else this.#retryLater(methods, source, error);
      this.#report(error, this.#context.errorLog.onInvalid);
    };
    const fields = unlessInvalid(() => deserializeRaw(rawOf(source), deserializersOf(this.#options)), onError);
    return fields && { ...(fields as ConsumerRecord<Key, Value>), deliveryCount, ...methods };
  }

  #methodsOf(source: Buffered, deliveredMs: number): Pick<QueueRecord, 'acknowledge' | 'release' | 'reject' | 'renew'> {
    let settled: Promise<void> | undefined;
    const reported = (outcome: Promise<void>) => {
      outcome.catch((error) => this.#report(error));
      return outcome;
    };
    const send = (type: AcknowledgeType, details?: Details): Promise<void> => {
      if (this.#hasLeft) return Promise.reject(closedError('the record was released: the queue'));
      const { lock, offset, deliveryCount } = source;
      return this.#acknowledgements.add(lock, offset, offset, type, { ...details, deliveryCount }).catch((thrown) => {
        const cause = toMillraceError(thrown);
        throw new RecordError(cause.code, rawOf(source), `the acknowledgement '${type}' failed`, {
          cause,
          retriable: cause.retriable,
        });
      });
    };
    const settle = (type: AcknowledgeType, details?: Details) => {
      source.isSettled = true;
      settled ??= reported(send(type, details).finally(() => this.#held.all.delete(source)));
      return settled;
    };
    const release = (options: ReleaseOptions = {}) => {
      checkOptions('release', options, releaseShape);
      const delayMs = Math.ceil(checkRange('delayMs', options.delayMs ?? 0, 0, shareLimits.delayMsMax));
      return settle('release', { delayMs, error: errorText(options.error) });
    };
    const renew = () => {
      if (settled !== undefined) return settled;
      const nowMs = this.#context.clock.monotonicMs();
      if (nowMs - deliveredMs > this.#maxPollIntervalMs) {
        const problem = `the record was not processed within maxPollIntervalMs (${this.#maxPollIntervalMs} ms), so its lock is not renewed`;
        return reported(Promise.reject(overdueError(rawOf(source), problem)));
      }
      // Records that were acquired together share one lock object. This one gets a copy, because it now expires separately.
      source.lock = { ...source.lock };
      return reported(
        send('renew').then(() => {
          source.lockedUntil = nowMs + source.lock.durationMs;
        }),
      );
    };
    return {
      acknowledge: () => settle('accept'),
      release,
      reject: (error) => settle('reject', { error: errorText(error) }),
      renew,
    };
  }

  #retryLater(job: Pick<QueueRecord, 'release'>, { deliveryCount }: Buffered, error: unknown): void {
    const delayMs = this.#retryDelayMs * retryDelays.factor ** Math.min(deliveryCount - 1, 20);
    void job.release({ delayMs: Math.min(delayMs, shareLimits.delayMsMax), error });
  }

  #releaseBuffered(): void {
    for (const source of this.#buffered.splice(0)) this.#giveBack(source);
  }

  /** Releases a record that the application has not seen. */
  #giveBack(held: Held): void {
    const { lock, offset, deliveryCount, lockedUntil } = held;
    // After its lock has expired, this member may have acquired the record again.
    if (this.#held.all.delete(held) && this.#context.clock.monotonicMs() < lockedUntil)
      void this.#acknowledgements.add(lock, offset, offset, 'release', { isUnprocessed: true, deliveryCount });
  }

  #report<Reported>(error: Reported, byDefault?: (error: Reported) => void): void {
    invokeCallback(this.#options.onError ?? byDefault, error, this.#fail);
  }

  readonly #fail = (error: unknown): void => {
    this.#failure ??= { error };
    void this.close();
  };
}

function errorText(error: unknown): string {
  if (error === undefined) return '';
  // Half of a surrogate pair is not valid UTF-8.
  return `${nameOfError(error)}: ${reasonOf(error)}`.slice(0, shareLimits.errorLengthMax).replace(/\p{Surrogate}/gu, '?');
}
