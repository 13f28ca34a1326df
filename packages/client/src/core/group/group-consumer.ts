// The consumer that `client.consumer` returns when a group is given. This file has the public methods, and connects these parts:
//
// - `Membership` joins the group, and joins again after a failure. Its `current` has the partitions that the member owns.
// - `OwnedPartition` knows how far one of those has been read, processed and committed.
// - `Consumer` reads the records of the owned partitions.
// - `Deliveries` hands them to the application's loop or handlers, and notes when each has finished.
// - `StuckHandlers` notices when the application makes no progress for `maxPollIntervalMs`, and suspends the membership.
//
// The member's *lease* is the time for which it can be sure that the coordinator has not expired it (member.ts). It is checked
// before records are delivered, so that a process that was paused does not work on partitions that it has lost.

import { StuckHandlers } from '@millrace/common/stuck-handlers';
import { partitionKey } from '@millrace/protocol/ids';
import { checkOptions, checkPartition, checkRange } from '../arguments.js';
import { invokeCallback, warn } from '../callbacks.js';
import type { ConsumerBatch, ConsumerRecord, TopicPartition } from '../consumer/batch.js';
import { Consumer } from '../consumer/consumer.js';
import { consumerSettings } from '../consumer/options.js';
import type { PartitionReader } from '../consumer/partition-reader.js';
import { PausedPartitions } from '../consumer/pauses.js';
import { checkPosition, isPosition, type Position, type Positions, type StartPosition } from '../consumer/positions.js';
import type { DecodedBatch } from '../consumer/push-reader.js';
import type { Context } from '../context.js';
import { closedError, commitFailed, invalidArgument, type MillraceError, type RecordError, toMillraceError } from '../errors.js';
import { expectTopics, type TopicCheck } from '../missing-topics.js';
import { type Topic, withNames } from '../topic.js';
import { wireOffset } from './committer.js';
import { Deliveries } from './deliveries.js';
import { Membership } from './membership.js';
import { byTopic, OffsetLookup } from './offset-lookup.js';
import { type GroupOffset, offsetList, type PendingOffsets } from './offsets.js';
import {
  checkPause,
  concurrencyMax,
  type GroupConsumerOptions,
  type GroupSettings,
  type RunOptions,
  runShape,
  splitGroupOptions,
} from './options.js';
import type { Commit, OwnedPartition, Work } from './owned-partition.js';
import { nameOf } from './ownership.js';
import { stuckError } from './stuck-handlers.js';

export interface PartitionLag extends TopicPartition {
  /** The next offset to read. */
  readonly position: number;
  /** The last stable offset, or the high watermark with `read_uncommitted`. */
  readonly endOffset: number;
  /** The offsets between the two. Some may hold no record. */
  readonly lag: number;
}

/** With a short session timeout, work starts only with this much of the lease left, because it may block the event loop. */
const leaseFractionMin = 0.6;

/**
 * A member of a consumer group. Iterate over it with `for await`, or call `run`.
 *
 * In a loop, a record or batch counts as processed when the loop asks for the next one. Automatic commits never pass a record
 * that has not been processed, so a record is repeated if the loop throws, breaks or crashes on it.
 */
export class GroupConsumer<Key = Uint8Array | null, Value = Uint8Array | null> {
  readonly #context: Context;
  readonly #settings: GroupSettings;
  readonly #consumer: Consumer<Key, Value>;
  readonly #offsets: OffsetLookup;
  readonly #deliveries: Deliveries;
  readonly #membership: Membership;
  readonly #stuckHandlers: StuckHandlers<Work, MillraceError>;
  readonly #maxBufferedBytes: number;
  readonly #reading = new Map<PartitionReader, OwnedPartition>();
  /** By topic. Pauses outlast rebalances. */
  readonly #pauses = new Map<string, PausedPartitions>();
  /** Partitions that were given up with records delivered but not committed. A transaction must not commit their output. */
  readonly #abandoned = new Map<string, OwnedPartition>();
  readonly #topicCheck: TopicCheck;
  readonly #started = Promise.withResolvers<void>();
  readonly #closed = Promise.withResolvers<void>();
  #isClosing = false;
  #isIterated = false;
  #failure: { readonly error: unknown } | undefined;

  /** Internal. Use `Client.consumer`. */
  constructor(options: GroupConsumerOptions<Key, Value>, context: Context, onClosed: () => void) {
    const [settings, reading] = splitGroupOptions(options);
    const onFailed = (error: unknown) => this.#fail(error);
    const onError = (error: unknown) => invokeCallback(settings.onError, toMillraceError(error), onFailed);
    this.#context = context;
    this.#settings = settings;
    this.#maxBufferedBytes = consumerSettings(reading).maxBufferedBytes;
    this.#offsets = new OffsetLookup(context, settings.group, { isolation: options.isolation });
    this.#stuckHandlers = new StuckHandlers({
      clock: context.clock,
      maxPollIntervalMs: settings.maxPollIntervalMs,
      errorOf: (work) => stuckError(work, settings),
      isPaused: () => this.#owned.length > 0 && this.#owned.every((owned) => this.#isPaused(owned)),
      onStuck: (error) => {
        this.#membership.suspend(error);
        // The application would otherwise notice only that its records have stopped.
        invokeCallback(settings.onError ?? warn, error, onFailed);
      },
      onUnstuck: () => this.#membership.resume(),
    });
    this.#deliveries = new Deliveries({
      context,
      stuckHandlers: this.#stuckHandlers,
      renewLease: () => {
        const member = this.#membership.current?.member;
        return member?.moving ?? (settings.sessionTimeoutMs ? member?.renewLeaseBelow(leaseFractionMin) : undefined);
      },
      checkLease: () => this.#membership.current?.member.checkLease(),
      onFailed,
    });
    const skipping = { ...reading, onError: (error: RecordError) => this.#skip(error) };
    this.#consumer = new Consumer(context, skipping, {
      group: {
        topics: settings.pattern === '' ? settings.topics : undefined,
        admit: (batch) => this.#admit(batch),
        onDelivery: (reader, content) => this.#deliveries.add(this.#reading.get(reader) as OwnedPartition, content),
        afterInvalid: () => this.#deliveries.yieldIfDue()?.then(() => this.#membership.current?.member.checkLease()),
        onWaited: () => this.#deliveries.yielder.noteYield(),
        onError,
      },
    });
    this.#membership = new Membership({
      context,
      settings,
      offsets: this.#offsets,
      startReading: (owned) => this.#startReading(owned),
      stopReading: (owned) => this.#stopReading(owned),
      onStarted: this.#started.resolve,
      onReleased: (owned) => owned.hasUncommittedRecords && this.#abandoned.set(partitionKey(owned), owned),
      onError,
      onFailed,
    });
    this.#topicCheck = expectTopics(context, settings.topics, onFailed);
    const { signal } = options;
    const close = () => void this.close();
    signal?.addEventListener('abort', close);
    if (signal?.aborted) close();
    void this.#closed.promise.then(() => {
      signal?.removeEventListener('abort', close);
      onClosed();
    });
  }

  /** This consumer's id in the group, which changes each time it joins. Undefined while it is not a member. */
  get memberId(): string | undefined {
    const member = this.#membership.current?.member;
    return member?.hasJoined && !member.hasEnded ? member.id : undefined;
  }

  /**
   * Resolves once the consumer has joined and started on its first assignment, which is empty while other members still hold the
   * partitions. Rejects if it cannot join, if a named topic has not appeared after 15 s, or if it may not read its partitions.
   */
  async ready(): Promise<void> {
    await Promise.race([Promise.all([this.#started.promise, this.#topicCheck.done]), this.#closed.promise]);
    // The consumer recovers from retriable errors by itself.
    await this.#consumer.ready().catch((error: MillraceError) => error.retriable || this.#isClosing || this.#fail(error));
    this.#throwIfFailed();
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord<Key, Value>> {
    const records = this.#iterator(this.#consumer[Symbol.asyncIterator]());
    return this.#context.tracing?.receiving(records, this.#settings.group) ?? records;
  }

  /** Iterates over batches. This is faster than iterating over records. */
  batches(): AsyncIterableIterator<ConsumerBatch<Key, Value>> {
    return this.#iterator(this.#consumer.batches());
  }

  /** @internal Iterates over what `read` makes of each batch. */
  batchesAs<T>(read: (current: DecodedBatch) => T): AsyncIterableIterator<T> {
    return this.#iterator(this.#consumer.batchesAs(read));
  }

  /**
   * Calls `eachMessage` for every record, and resolves when the consumer has closed. If a handler throws, the consumer commits
   * what has finished before that record, leaves the group, and rejects with a `RecordError`.
   */
  async run(options: RunOptions<Key, Value>): Promise<void> {
    checkOptions('run', options, runShape);
    const concurrency = checkRange('concurrency', options.concurrency ?? 1, 1, concurrencyMax);
    if (this.#isIterated || this.#deliveries.concurrency) throw invalidArgument('run: the consumer is already being read');
    const handle = this.#context.tracing?.processing(options.eachMessage, this.#settings.group) ?? options.eachMessage;
    this.#deliveries
      .run(this.#consumer[Symbol.asyncIterator](), Math.floor(concurrency), this.#maxBufferedBytes, handle)
      .catch((error: unknown) => this.#isClosing || this.#fail(error));
    await this.#closed.promise;
    this.#throwIfFailed();
  }

  /**
   * Commits the position after the latest record of each partition, including the record that is being processed. With a
   * `concurrency` above 1, it commits only what has finished. Given `offsets` are the next ones to read. Rejects with a
   * `CommitFailedError` if the partition of the current record, or of a given offset, is no longer this consumer's, and with a
   * `ClosedError` once `close` has given up the partitions.
   */
  async commit(offsets?: Positions | readonly GroupOffset<Topic>[]): Promise<void> {
    if (this.#settings.isAtMostOnce)
      throw invalidArgument("commit: with delivery 'at-most-once', the consumer commits by itself");
    if (this.#isClosing && this.#owned.length === 0) throw closedError('nothing was committed: the consumer');
    const { error: stuck } = this.#stuckHandlers;
    if (stuck !== undefined && this.#owned.length === 0) throw commitFailed(stuck.reason);
    const { current, concurrency = 1 } = this.#deliveries;
    const commits = offsets === undefined ? this.#prepareCommits(this.#owned) : this.#commitsAt('commit', offsets);
    const isCurrentLost = concurrency === 1 && current?.partition.phase === 'released' && current.partition.isPending(current);
    await this.#membership.current?.committer.commit(commits);
    if (offsets === undefined && isCurrentLost) throw notOwned(current.partition);
  }

  /** @internal The offsets for `Transaction.sendOffsets`. */
  pendingOffsets(offsets?: Positions | readonly GroupOffset<Topic>[]): PendingOffsets {
    if (this.#settings.autoCommit || (this.#deliveries.concurrency ?? 1) > 1)
      throw invalidArgument('sendOffsets: the consumer needs autoCommit: false, and must process one record or batch at a time');
    if (!offsets) for (const owned of this.#abandoned.values()) if (owned.hasUncommittedRecords) throw notOwned(owned);
    const commits = offsets
      ? this.#commitsAt('sendOffsets', offsets)
      : this.#prepareCommits(this.#owned.filter((owned) => owned.hasUncommittedRecords || owned.hasUncommittedSkip));
    const member = this.#membership.current?.member;
    return {
      groupId: this.#settings.group,
      memberId: member?.id,
      memberEpoch: member?.epoch,
      offsets: commits.map(wireOffset),
      onCommitted: () => {
        for (const commit of commits) commit.confirm();
      },
    };
  }

  /** The partitions that this consumer owns. */
  assignment(): readonly TopicPartition[] {
    return this.#owned.map(nameOf);
  }

  /** A signal that aborts when the consumer no longer owns the partition. Pass it to slow work, and get it before that starts. */
  signal(topic: Topic, partition: number): AbortSignal {
    return this.#find(checkPartition('signal', topic, partition), partition)?.signal ?? AbortSignal.abort();
  }

  /**
   * The position after the last delivered record. Undefined for another member's partition, and while a seek is being resolved.
   */
  position(topic: Topic, partition: number): Position | undefined {
    return this.#find(checkPartition('position', topic, partition), partition)?.position;
  }

  positions(): Positions {
    return positionsOf(this.#owned, ({ position }) => position);
  }

  /** The group's committed offsets in this consumer's partitions. */
  async committed(): Promise<Positions> {
    const committed = await this.#offsets.committed(this.#owned);
    return positionsOf([...committed.keys()], (owned) => committed.get(owned));
  }

  /** Returns this consumer's lag in each of its partitions. `admin.describeGroup` gives the whole group's lag. */
  async lag(): Promise<readonly PartitionLag[]> {
    const ends = new Map<OwnedPartition, number>();
    await this.#offsets.resolve(this.#owned, 'end', (owned, offset) => ends.set(owned, offset));
    return this.#owned.flatMap((owned) => {
      const position = owned.position?.offset;
      const endOffset = ends.get(owned);
      if (position === undefined || endOffset === undefined) return [];
      return { ...nameOf(owned), position, endOffset, lag: Math.max(0, endOffset - position) };
    });
  }

  /** Moves one of this consumer's partitions, and discards its buffered records. The next automatic commit follows. */
  seek(topic: Topic, partition: number, from: StartPosition | Position): void {
    const name = checkPartition('seek', topic, partition);
    checkPosition('seek', from);
    const owned = this.#find(name, partition);
    if (owned === undefined) throw invalidArgument(`seek: ${name}-${partition} is not assigned to this consumer`);
    owned.moveTo(typeof from === 'object' && 'offset' in from && !isPosition(from) ? owned.positionAt(from.offset) : from);
    this.#followSeek(owned);
  }

  /** Moves every partition back to the group's committed offset. Call it after a transaction has failed. */
  async seekToCommitted(): Promise<void> {
    const partitions = this.#owned;
    const committed = await this.#offsets.committed(partitions);
    for (const owned of partitions) {
      owned.resetTo(committed.get(owned) ?? (owned.checkpoint as Position), committed.has(owned));
      this.#followSeek(owned);
    }
    this.#abandoned.clear();
  }

  /**
   * Stops the server from pushing the given partitions, or the whole topic, also after a rebalance. Records already buffered are
   * still returned.
   */
  pause(topic: Topic, partitions?: readonly number[]): void {
    this.#setPaused('pause', withNames(topic), partitions);
  }

  resume(topic: Topic, partitions?: readonly number[]): void {
    this.#setPaused('resume', withNames(topic), partitions);
  }

  /**
   * Lets the records that are being processed finish, for at most the client's `closeTimeoutMs`, then commits and leaves the
   * group. To stop from inside a loop or a handler, `break` or do not await this: it would wait for its own caller.
   */
  close(): Promise<void> {
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#topicCheck.cancel();
      this.#stuckHandlers.close();
      const left = this.#membership.close(this.#context.closeTimeoutMs);
      this.#closed.resolve(left.then(() => this.#consumer.close()));
    }
    return this.#closed.promise;
  }

  get #owned(): readonly OwnedPartition[] {
    return [...(this.#membership.current?.partitions.values() ?? [])].filter(isKnown);
  }

  #find(topic: string, partition: number): OwnedPartition | undefined {
    const owned = this.#membership.current?.partitions.get(partitionKey({ topic, partition }));
    return owned && isKnown(owned) ? owned : undefined;
  }

  #commitsAt(method: string, offsets: Positions | readonly GroupOffset<Topic>[]): readonly Commit[] {
    return offsetList(method, offsets).map(({ offset, leaderEpoch, ...name }) => {
      const owned = this.#find(name.topic, name.partition);
      if (owned === undefined) throw notOwned(name);
      return owned.prepareCommit(owned.positionAt(offset, leaderEpoch));
    });
  }

  #prepareCommits(partitions: readonly OwnedPartition[]): readonly Commit[] {
    return partitions.flatMap((owned) => {
      const position = (this.#deliveries.concurrency ?? 1) > 1 ? owned.finished : owned.position;
      return position === undefined ? [] : owned.prepareCommit(position);
    });
  }

  #iterator<T>(items: AsyncIterator<T>): AsyncIterableIterator<T> {
    if (this.#deliveries.concurrency) throw invalidArgument('the consumer is already being read by run()');
    this.#isIterated = true;
    const done = { done: true, value: undefined } as const;
    const iterator: AsyncIterableIterator<T> = {
      next: async () => {
        try {
          const result = await this.#deliveries.next(items);
          if (!result.done) return result;
        } catch (error) {
          if (!this.#isClosing) throw error;
        }
        await this.#closed.promise;
        this.#throwIfFailed();
        return done;
      },
      return: async () => {
        this.#deliveries.interrupt();
        return done;
      },
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  async #admit({ partition, end }: DecodedBatch): Promise<void> {
    const ownership = this.#membership.current;
    const owned = this.#reading.get(partition);
    if (owned !== undefined && !ownership?.endIfRecreated(owned, end) && this.#settings.isAtMostOnce) {
      // Without the commit the batch cannot be delivered. A new member reads it again.
      await ownership?.committer
        .commit([owned.prepareCommit(end)])
        .catch((error: unknown) => ownership.member.end(toMillraceError(error)));
    }
    ownership?.member.checkLease();
  }

  #startReading(owned: OwnedPartition): void {
    const { topic, partition, at } = owned;
    owned.phase = 'reading';
    owned.reader = this.#consumer.addPartition(topic, partition, at, this.#isPaused(owned));
    this.#reading.set(owned.reader, owned);
  }

  #stopReading(owned: OwnedPartition): void {
    const { reader } = owned;
    owned.stop();
    if (reader === undefined) return;
    this.#reading.delete(reader);
    this.#consumer.removePartition(reader);
  }

  #followSeek({ reader, topic, partition, at }: OwnedPartition): void {
    if (reader !== undefined) this.#consumer.seek(topic, partition, at);
  }

  #isPaused({ topic, partition }: TopicPartition): boolean {
    return this.#pauses.get(topic)?.has(partition) ?? false;
  }

  #setPaused(method: 'pause' | 'resume', topic: string, partitions: readonly number[] | undefined): void {
    checkPause(method, this.#settings, topic, partitions);
    if (this.#isClosing) return;
    const pauses = this.#pauses.get(topic) ?? new PausedPartitions();
    this.#pauses.set(topic, pauses);
    pauses.set(partitions, method === 'pause');
    if ([...this.#reading.keys()].some((reader) => reader.topic === topic)) this.#consumer[method](topic, partitions);
  }

  #skip(error: RecordError): void {
    const { onError = this.#context.errorLog.onInvalid } = this.#settings;
    try {
      onError(error);
      this.#find(error.topic, error.partition)?.skip(error.offset);
    } catch (thrown) {
      this.#deliveries.fail();
      this.#fail(thrown);
      throw thrown;
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    void this.close();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}

/** The application learns of a partition once its position has been looked up. */
const isKnown = ({ phase, checkpoint }: OwnedPartition) => phase !== 'loading' && checkpoint !== undefined;

const notOwned = (partition: TopicPartition) => commitFailed(`${partitionKey(partition)} is no longer assigned to this consumer`);

function positionsOf(partitions: readonly OwnedPartition[], read: (owned: OwnedPartition) => Position | undefined): Positions {
  const rowsOf = (list: readonly OwnedPartition[]) =>
    list.flatMap((owned) => {
      const position = read(owned);
      return position === undefined ? [] : [[owned.partition, position] as const];
    });
  return new Map(byTopic(partitions).map(([topic, list]) => [topic, new Map(rowsOf(list))]));
}
