// The part of a consumer that talks to the node about one topic. `BatchSource` (batch-source.ts) has one reader for each topic.
//
// Consumers do not poll. They subscribe, and the node sends *pushes*: messages with record batches of one partition. The reader
// queues them, with events and errors, in the consumer's *inbox*. So each partition has two positions: `received` is after the
// last queued push, and `delivered` is after the last record that the application got. The node sends only while it has *credit*,
// a number of bytes that the reader grants again as the application reads.
//
// With the option `sampleMs`, a partition's *history* (the records that existed when it was subscribed) is thinned out to one
// record per key and interval. The partition's *sampler* does the client's share of that, and later records all arrive.

import { backoffMs, sleep } from '@millrace/common/async';
import { type TopicId, topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import { withRead } from '@millrace/protocol/offset';
import type {
  HistoryRequest,
  Push,
  SubscribeResponse,
  SubscriptionEvent,
  Error as WireError,
} from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type Context, retryDelayMs } from '../context.js';
import { closedError, fromWireError, type MillraceError, toMillraceError } from '../errors.js';
import type { ConsumerEvent } from './events.js';
import type { EncodedFilter } from './filter.js';
import { type HistoryBatch, requestPage } from './history.js';
import type { Inbox } from './inbox.js';
import { wireIsolation } from './isolation.js';
import type { ConsumerSettings, Selection } from './options.js';
import { PartitionReader } from './partition-reader.js';
import { PausedPartitions } from './pauses.js';
import { type ConsumerStart, isLast, type Position, startAt, wirePosition } from './positions.js';

/** How long retriable subscribe errors (such as an unknown topic) are retried before the application sees them. */
const retryTimeoutMs = 15_000;

type ReaderSelection = Selection & Pick<ConsumerSettings, 'isolation' | 'sampleMs' | 'createSampler'>;

/**
 * Manages a consumer's subscription to one topic. A subscription cannot be edited, so a reconnect, seek, pause, resume or new
 * filter calls `sync()`. Its loop unsubscribes, subscribes again, and repeats while `#needsSync` is set.
 *
 *   #state   new -start()-> idle -sync()-> syncing -loop ends-> idle. From any state, close() leads to closed, which is final.
 *   #pushes  ignored -subscribe response-> accepted -push beyond a sampler's `pushLimit`-> cut. A subscribe request, a new
 *            filter, or the server moving a sampled partition leads back to ignored.
 *
 * Say partitions 0 and 1 are received up to offsets 100 and 70, and the application seeks partition 0 to 20. The seek increments
 * that partition's generation, which makes its buffered and in-flight pushes stale. The loop subscribes at 20 and 70. If a seek
 * to 50 precedes the response, partition 0 stays stale, and the loop subscribes once more, at 50 and wherever partition 1 is.
 *
 * Invariants:
 * 1. At most one loop runs, and it ends the old subscription before it requests the next.
 * 2. A subscription starts at each partition's `received` position, if it has one, so no record is missed or duplicated.
 * 3. A push is queued only if it was requested with the current filter and its partition's current generation.
 */
export class TopicReader {
  readonly partitions = new Map<number, PartitionReader>();
  readonly selection: ReaderSelection;
  /** Flow-control window: the maximum bytes of this topic that may be buffered unread. */
  readonly window: number;
  /** The server's limit on the credit of one subscription. */
  #creditMax = Number.POSITIVE_INFINITY;
  readonly #context: Context;
  readonly #inbox: Inbox;
  /** Resolves when the first subscription has succeeded or failed, or the reader is finished. */
  #started = Promise.withResolvers<void>();
  /** Why the first subscription failed. It is cleared when a later one succeeds. */
  #startError: MillraceError | undefined;
  /** The id of the active subscription in the current session. */
  #subscriptionId: number | undefined;
  #filter: EncodedFilter | undefined;
  #state: 'new' | 'idle' | 'syncing' | 'closed' = 'new';
  /**
   * `cut` means that a push went past its sampler's `pushLimit`, and the records from that offset on were discarded. Pushes are
   * still accepted. Once every partition has its history, a new subscription reads the discarded records again.
   */
  #pushes: 'ignored' | 'accepted' | 'cut' = 'ignored';
  /** A partition has failed. The next subscription is not sampled, because the others would wait for that partition's history. */
  #skipsSampling = false;
  #running: Promise<void> = Promise.resolve();
  readonly #closing = Promise.withResolvers<void>();
  #needsSync = false;
  /** An error was delivered to the application, and the affected partitions are not subscribed. */
  #hasFailed = false;
  /** Number of errors delivered since the last seek. */
  #failureCount = 0;
  #isDeleted = false;
  readonly #pauses = new PausedPartitions();
  /** Whether a subscribe response has resolved the initial position of each partition. */
  #hasPositions = false;
  /** Whether the topic has records before a start at `{ last }`. Undefined until that start is resolved for all partitions. */
  hasOlder: boolean | undefined;
  #attempts = 0;
  #failingSince: number | undefined;
  /** Bytes consumed from the inbox but not yet returned to the server as credit. */
  #consumedSize = 0;
  #bufferedSize = 0;

  constructor(selection: ReaderSelection, window: number, context: Context, inbox: Inbox) {
    this.selection = selection;
    this.window = window;
    this.#context = context;
    this.#inbox = inbox;
    this.#filter = selection.filter;
    for (const [partition, start] of selection.partitions ?? selection.positions) {
      const at = selection.positions.get(partition) ?? start;
      this.partitions.set(partition, new PartitionReader(selection.topic, partition, at));
    }
  }

  /** Like `ready`, but a failure is only queued in the inbox. */
  get started(): Promise<void> {
    return this.#started.promise;
  }

  /**
   * Resolves once every partition has a position, except for partitions with a seek pending while they are paused. Rejects if the
   * topic cannot be subscribed to, and then tries again on the next call.
   */
  async ready(): Promise<void> {
    if (this.#startError !== undefined && !this.#isClosed) {
      this.#startError = undefined;
      this.#started = Promise.withResolvers<void>();
      this.#inbox.removeOwnedBy(this);
      this.sync();
    }
    await this.#started.promise;
    if (this.#startError !== undefined) throw this.#startError;
  }

  get #isClosed(): boolean {
    return this.#state === 'closed';
  }

  /** Whether no more records will arrive for this topic. */
  get isFinished(): boolean {
    return this.#isDeleted || this.#isClosed;
  }

  /** Called when the connection is lost, which also ends the subscription. */
  handleConnectionLost(): void {
    this.#forgetSubscription();
    this.#failingSince = undefined;
  }

  /**
   * Starts subscribing. Call it after the consumer's earlier subscription to the topic has ended. Only one subscription per topic
   * and connection can have *untagged* pushes, which carry no subscription ID.
   */
  start(): void {
    if (this.#state === 'new') this.#state = 'idle';
    this.sync();
  }

  /** Resubscribes when the application keeps reading after an error. Repeated errors back off exponentially. */
  resumeAfterError(): void {
    if (!this.#hasFailed) return;
    this.#hasFailed = false;
    const { clock, random, retryBackoff } = this.#context;
    const pauseMs = this.#failureCount === 0 ? 0 : backoffMs(retryBackoff, this.#failureCount - 1, random);
    this.#failureCount += 1;
    if (pauseMs === 0) this.sync();
    else void sleep(clock, pauseMs).then(() => this.sync());
  }

  /** Reconciles the server's subscription with the desired state. A loop that is already running handles the call. */
  sync(): void {
    this.#needsSync = true;
    this.#hasFailed = false;
    if (this.#state !== 'idle') return;
    this.#state = 'syncing';
    this.#running = this.#run().finally(() => {
      if (!this.#isClosed) this.#state = 'idle';
      if (this.#needsSync && this.#context.connection.welcome !== undefined && !this.isFinished) this.sync();
    });
  }

  get #effectiveWindow(): number {
    return Math.min(this.window, this.#creditMax);
  }

  /** Records a push as read. Its bytes are returned as credit once a quarter of the window has been read. */
  consumed(push: Push): void {
    const { length: size } = push.batches;
    this.#bufferedSize -= size;
    this.#consumedSize += size;
    if (this.#subscriptionId === undefined || this.#consumedSize * 4 < this.#effectiveWindow) return;
    const credit = { subscriptionId: this.#subscriptionId, size: this.#consumedSize };
    if (this.#context.connection.post({ credit })) this.#consumedSize = 0;
  }

  /** Asks the node to push what it is holding back, and to report how far it has read without finding a match. */
  requestProgress(): void {
    const subscriptionId = this.#subscriptionId;
    if (subscriptionId !== undefined) this.#context.connection.post({ credit: { subscriptionId, flush: true } });
  }

  /** Discards the buffered records, and continues after the last delivered ones with another filter. */
  setFilter(filter: EncodedFilter | undefined): void {
    this.#filter = filter;
    this.#pushes = 'ignored';
    for (const { partition, delivered, from } of this.partitions.values()) this.#move(partition, delivered ?? from);
    this.sync();
  }

  handlePush(push: Push): void {
    if (this.#pushes === 'ignored') return;
    const partition = this.partitions.get(push.partition);
    const topicId = topicIdOf(push.topicId);
    if (partition === undefined || topicId === undefined || partition.isStale || this.isFinished) return;
    const { length: size } = push.batches;
    this.#bufferedSize += size;
    const { sampler, generation, received } = partition;
    const limit = sampler?.pushLimit ?? Number.POSITIVE_INFINITY;
    const isCut = push.nextOffset > limit;
    if (isCut) this.#pushes = 'cut';
    const offset = isCut ? limit : push.nextOffset;
    if (received !== undefined && offset <= received.offset) this.consumed(push);
    else {
      if (!isCut) partition.epochs = withRead(partition.epochs, received?.offset ?? push.baseOffset, push.leaderEpoch);
      partition.received = { topicId, offset, leaderEpoch: isCut ? undefined : push.leaderEpoch };
      this.#context.observe('consumer.push', { topic: partition.topic, partition: partition.partition, size });
      this.#inbox.put({ kind: 'push', owner: this, partition, generation, push, sampler, limit });
    }
    if (this.#pushes === 'cut' && !this.#needsHistory) this.sync();
  }

  /** With `sampleMs`: whether a partition that is being read has not received all of its history. */
  get #needsHistory(): boolean {
    return (
      !this.#hasPositions ||
      [...this.partitions.values()].some(
        ({ partition, sampler, received }) =>
          !this.#pauses.has(partition) && !(sampler && received && received.offset >= sampler.end),
      )
    );
  }

  handleEvent(event: SubscriptionEvent): void {
    const { topic } = this.selection;
    const { partition: number } = event;
    if (event.subscriptionId !== this.#subscriptionId) return;
    if (event.what === 'added') {
      this.#handlePartitionAdded(number, event.added.offset, topicIdOf(event.topicId));
      return;
    }
    if (event.what === 'deleted') {
      this.#isDeleted = true;
      this.#forgetSubscription();
      this.#started.resolve();
      this.#queueEvent({ type: 'topic-deleted', topic, partition: number });
      return;
    }
    const partition = this.partitions.get(number);
    if (partition === undefined || partition.isStale) return;
    if (event.what === 'failed') this.#handlePartitionError(partition, event.failed.error);
    else this.#handlePositionChange(partition, event);
  }

  /** Moves a partition, and adds it if it is not being read. */
  seek(number: number, from: ConsumerStart | Position): PartitionReader {
    const partition = this.#move(number, from);
    partition.sampler = undefined;
    this.sync();
    return partition;
  }

  #move(number: number, from: ConsumerStart | Position): PartitionReader {
    const partition = this.partitions.get(number) ?? new PartitionReader(this.selection.topic, number, from);
    this.partitions.set(number, partition);
    partition.generation++;
    partition.isRemoved = false;
    this.#failureCount = 0;
    partition.moveTo(from);
    return partition;
  }

  /** Stops reading a partition. Its buffered records become stale, and those of the other partitions are kept. */
  remove(partition: PartitionReader): void {
    partition.generation++;
    partition.isRemoved = true;
    this.sync();
  }

  setPaused(numbers: readonly number[] | undefined, isPaused: boolean): void {
    this.#pauses.set(numbers, isPaused);
    this.sync();
  }

  /** Unsubscribes. Resolves once the server has ended the subscription. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#state = 'closed';
    this.#started.resolve();
    this.#closing.resolve();
    this.#inbox.removeOwnedBy(this);
    // Wait for a subscribe in flight so that it can be ended too.
    await this.#running;
    await this.#context.subscriptions.withRequestSlot(() => this.#unsubscribe());
  }

  async #run(): Promise<void> {
    while (this.#needsSync && !this.#isClosed) {
      this.#needsSync = false;
      const { welcome } = this.#context.connection;
      if (welcome === undefined || this.#isDeleted) return;
      try {
        while (this.#nextLast !== undefined && !this.#isClosed)
          await Promise.race([this.#resolveLast(this.#nextLast), this.#closing.promise]);
        await this.#context.subscriptions.withRequestSlot(async () => {
          await this.#unsubscribe();
          if (this.#isClosed || this.#nextLast !== undefined) return;
          // The new subscription includes the changes made meanwhile.
          this.#needsSync = false;
          this.#creditMax = welcome.limits?.creditMax || Number.POSITIVE_INFINITY;
          await this.#subscribe();
        });
        this.#attempts = 0;
        this.#failingSince = undefined;
        if (this.#hasPositions && !this.#needsSync) this.#started.resolve();
      } catch (error) {
        await this.#handleSubscribeError(error);
      }
    }
  }

  /** A start at `{ last }` that has not been resolved to offsets yet. */
  get #nextLast(): { readonly last: number } | undefined {
    const starts = [...this.partitions.values()].flatMap(({ from, received }) => (received === undefined ? [from] : []));
    return [...(this.selection.partitions === undefined ? [this.#defaultStart] : []), ...starts].find(isLast);
  }

  /**
   * Resolves a start at `{ last: N }` by reading the last N records backwards (history.ts). They are queued like pushes, and the
   * subscription continues after them. Subscribing at them would transfer more: the whole stored batch around each partition's
   * first record. That is done only if they exceed the buffer, or with `read_uncommitted` or `sampleMs`, which the backward read
   * does not support.
   */
  async #resolveLast(from: { readonly last: number }): Promise<void> {
    const { topic, isolation, sampleMs } = this.selection;
    const isAll = this.selection.partitions === undefined && from === this.#defaultStart;
    const isWaiting = (partition: PartitionReader) => partition.from === from && partition.received === undefined;
    const partitions = isAll ? [] : [...this.partitions.values()].filter(isWaiting).map(({ partition }) => partition);
    const filter = this.#filter;
    const starts = new Map<number, number>();
    const batches: HistoryBatch[] = [];
    // Negative if the batches will not be queued. The backward read then only finds the offsets at which to subscribe.
    let freeSize = isolation === 'read_uncommitted' || sampleMs !== undefined ? -1 : this.window - this.#bufferedSize;
    const send = (history: Draft<HistoryRequest>) =>
      this.#isClosed ? Promise.reject(closedError('the consumer')) : this.#context.connection.request({ history }, 'history');
    const page = await requestPage(this.#context, { topic, filter, limit: from.last, partitions }, send, (batch) => {
      starts.set(batch.partition, batch.header.baseOffset);
      freeSize -= batch.bytes.length;
      if (freeSize >= 0) batches.push(batch);
    });
    if (filter !== this.#filter || this.#isClosed) return;
    const { topicId, ends } = page;
    const at = (offset: number): Position => ({ topicId, offset, leaderEpoch: undefined });
    /** The partitions whose records are queued, each with the offset after them. */
    const queued = new Map<PartitionReader, number>();
    for (const number of isAll ? ends.keys() : partitions) {
      const partition = this.partitions.get(number) ?? new PartitionReader(topic, number, from);
      this.partitions.set(number, partition);
      if (!isWaiting(partition)) continue;
      const start = starts.get(number) ?? (ends[number] as number);
      partition.moveTo(at(start));
      if (freeSize >= 0 && !this.#pauses.has(number)) queued.set(partition, start);
    }
    const ids = { topicId: topicIdBytes(topicId), subscriptionId: 0 };
    for (const { partition: number, header, bytes } of batches.reverse()) {
      const partition = this.partitions.get(number) as PartitionReader;
      if (!queued.has(partition)) continue;
      const { baseOffset, lastOffset, leaderEpoch } = header;
      const limit = lastOffset + 1;
      const offsets = { baseOffset, nextOffset: limit, leaderEpoch, highWatermark: ends[number] as number };
      const push = { ...ids, ...offsets, partition: number, batches: bytes };
      this.#inbox.put({ kind: 'push', owner: this, partition, generation: partition.generation, push, limit });
      this.#bufferedSize += bytes.length;
      queued.set(partition, limit);
    }
    for (const [partition, next] of queued) {
      const end = at(ends[partition.partition] as number);
      partition.received = end;
      if (next < end.offset) this.#inbox.put({ kind: 'skip', owner: this, partition, generation: partition.generation, end });
    }
    if (isAll) this.hasOlder = page.before !== undefined;
  }

  async #unsubscribe(): Promise<void> {
    const subscriptionId = this.#subscriptionId;
    if (subscriptionId === undefined) return;
    try {
      await this.#context.connection.request({ unsubscribe: { subscriptionId } }, 'unsubscribe');
    } catch {
      // The subscription already ended, either with the connection or on the server.
    }
    if (this.#subscriptionId === subscriptionId) this.#forgetSubscription();
  }

  #forgetSubscription(): void {
    if (this.#subscriptionId !== undefined) this.#context.subscriptions.remove(this.#subscriptionId);
    this.#subscriptionId = undefined;
  }

  #addTopicId(topicId: TopicId): void {
    if (this.#subscriptionId !== undefined) this.#context.subscriptions.addTopicId(this.#subscriptionId, topicId);
  }

  async #subscribe(): Promise<void> {
    // The first subscription includes paused partitions in order to resolve their positions. If any are paused, it grants no
    // credit and is then replaced by one that omits them.
    const isPositionLookup = !this.#hasPositions && !this.#pauses.isEmpty;
    const wanted = [...this.partitions.values()].filter(
      ({ partition, isRemoved }) => !isRemoved && (isPositionLookup || !this.#pauses.has(partition)),
    );
    const isAll = this.selection.partitions === undefined && (isPositionLookup || this.#pauses.isEmpty);
    if (wanted.length === 0 && !isAll) return;
    const { connection, subscriptions } = this.#context;
    const { topic } = this.selection;
    const filter = this.#filter;
    const sampleMs = this.#needsHistory && !this.#skipsSampling ? this.selection.sampleMs : undefined;
    const { id: subscriptionId, isTagged } = subscriptions.add(topic, this, (filter ?? sampleMs) !== undefined);
    const freeSize = Math.max(1, this.#effectiveWindow - this.#bufferedSize);
    this.#pushes = 'ignored';
    this.#skipsSampling = false;
    this.#consumedSize = 0;
    const subscribe = {
      subscriptionId,
      topic,
      partitions: wanted.map(({ partition, from, received, epochs }) => ({
        partition,
        start: received === undefined ? startAt(from) : { position: { ...wirePosition(received), epochs: [...epochs] } },
      })),
      start: startAt(isLast(this.#defaultStart) ? 'end' : this.#defaultStart),
      credit: isPositionLookup ? 0 : freeSize,
      includeNewPartitions: isAll,
      isolation: wireIsolation(this.selection),
      filter,
      sampleMs,
      tagPushes: isTagged,
    };
    const generations = new Map(wanted.map(({ partition, generation }) => [partition, generation]));
    await connection
      .request({ subscribe }, 'subscribe', undefined, (reply) => {
        this.#pushes = filter === this.#filter ? 'accepted' : 'ignored';
        this.#handleSubscribed(subscriptionId, reply, generations, sampleMs !== undefined);
      })
      .catch((error: unknown) => {
        // The server may have created the subscription despite the timeout, and would reject a second one. The next run
        // unsubscribes it.
        if (toMillraceError(error).code === 'timed-out') this.#subscriptionId = subscriptionId;
        else subscriptions.remove(subscriptionId);
        throw error;
      });
    this.#needsSync ||= isPositionLookup;
  }

  /**
   * The start position for partitions that are not listed explicitly. Once positions are known, any other partition must be
   * new, so it is read from the beginning.
   */
  get #defaultStart(): ConsumerStart {
    const hasPositions = this.#hasPositions || this.hasOlder !== undefined || this.selection.positions.size > 0;
    return hasPositions ? 'beginning' : this.selection.from;
  }

  /** Applies a subscribe response. `generations` holds each partition's generation at the time the request was sent. */
  #handleSubscribed(
    subscriptionId: number,
    { topicId: bytes, partitions }: SubscribeResponse,
    generations: ReadonlyMap<number, number>,
    isSampled: boolean,
  ): void {
    const topicId = topicIdOf(bytes);
    if (topicId === undefined) {
      this.#context.subscriptions.remove(subscriptionId);
      this.#context.connection.reset('the subscribe response has no topic id');
      return;
    }
    this.#subscriptionId = subscriptionId;
    const hadPositions = this.#hasPositions;
    this.#hasPositions = true;
    this.#startError = undefined;
    this.#addTopicId(topicId);
    const { createSampler, isolation } = this.selection;
    for (const { partition: number, offset, highWatermark, lastStableOffset } of partitions) {
      // The partition may have been added while there was no subscription.
      if (hadPositions) this.#handlePartitionAdded(number, offset, topicId);
      const partition = this.partitions.get(number) ?? new PartitionReader(this.selection.topic, number, 'beginning');
      this.partitions.set(number, partition);
      partition.subscribedGeneration = generations.get(number) ?? 0;
      // A seek happened after the request was sent. The next response will resolve the position.
      if (partition.isStale) continue;
      partition.received ??= { topicId, offset, leaderEpoch: undefined };
      partition.delivered ??= partition.received;
      const end = isolation === 'read_uncommitted' ? highWatermark : lastStableOffset;
      partition.sampler ??= createSampler?.(end);
      partition.sampler?.handleSubscribed(offset, isSampled ? end : 0);
    }
    this.#context.observe('consumer.subscribe', { topic: this.selection.topic, partitions: partitions.length });
  }

  async #handleSubscribeError(error: unknown): Promise<void> {
    const { clock, connection } = this.#context;
    const failure = toMillraceError(error);
    // Reconnecting triggers another sync.
    if (failure.code === 'connection-lost' || connection.welcome === undefined || this.#isClosed) return;
    if (failure.code === 'unknown-partition' && (await this.#dropRemovedPartitions())) {
      this.#needsSync = true;
      return;
    }
    const now = clock.monotonicMs();
    this.#failingSince ??= now;
    if (!failure.retriable || now - this.#failingSince > retryTimeoutMs) {
      const isFirst = !this.#hasPositions;
      if (isFirst) this.#startError = failure;
      this.#queueError(failure, () => !isFirst || this.#startError === failure);
      this.#failingSince = undefined;
      this.#started.resolve();
      return;
    }
    this.#needsSync = true;
    const pause = sleep(clock, retryDelayMs(this.#context, failure, this.#attempts++));
    await Promise.race([pause, this.#closing.promise]);
  }

  /**
   * Removes partitions that no longer exist because the topic was recreated with fewer, and returns whether there were any.
   * If the application listed its partitions explicitly, it gets the error instead.
   */
  async #dropRemovedPartitions(): Promise<boolean> {
    const { topic, partitions: named } = this.selection;
    if (named !== undefined) return false;
    const found = await this.#context.connection.request({ metadata: { topics: [topic] } }, 'metadata').catch(() => undefined);
    const [description] = found?.topics ?? [];
    if (description === undefined || this.#isClosed) return false;
    const topicId = topicIdOf(description.topicId);
    const existing = new Set(description.partitions.map(({ partition }) => partition));
    // If the topic id is unchanged, a missing partition only means that this node has not learned about it yet.
    const removed = [...this.partitions.values()].filter(
      ({ partition, received }) => !existing.has(partition) && received !== undefined && received.topicId !== topicId,
    );
    for (const { partition } of removed) {
      this.partitions.delete(partition);
      this.#queueEvent({ type: 'partition-removed', topic, partition });
    }
    return removed.length > 0;
  }

  #handlePartitionAdded(number: number, offset: number, topicId: TopicId | undefined): void {
    if (topicId === undefined || this.partitions.has(number)) return;
    // A new partition of a recreated topic can be announced before the recreation is, and its pushes must not be dropped.
    this.#addTopicId(topicId);
    const partition = new PartitionReader(this.selection.topic, number, { topicId, offset, leaderEpoch: undefined });
    this.partitions.set(number, partition);
    // A new partition has no history, so none of its records are thinned out.
    partition.sampler = this.selection.createSampler?.(0);
    this.#queueEvent({ type: 'partition-added', topic: this.selection.topic, partition: number, offset });
  }

  /** Handles an event by which the server resumes from a different position than the reader's. */
  #handlePositionChange(reader: PartitionReader, event: SubscriptionEvent): void {
    const { topic, partition } = reader;
    const topicId = topicIdOf(event.what === 'recreated' ? event.recreated.newTopicId : event.topicId);
    if (topicId === undefined) return;
    if (event.what === 'offsetOutOfRange') {
      const { requestedOffset, offset } = event.offsetOutOfRange;
      this.#resumeAt(reader, topicId, { type: 'offset-out-of-range', topic, partition, requestedOffset, offset });
    } else if (event.what === 'truncated') {
      const { requestedOffset, offset } = event.truncated;
      // The log was truncated beyond `received`, so only records that were discarded for the sampler are gone. The next
      // subscription starts at `received` anyway.
      if (reader.sampler && offset > (reader.received?.offset ?? offset)) return;
      this.#truncateBuffered(reader, offset);
      this.#resumeAt(reader, topicId, { type: 'truncated', topic, partition, requestedOffset, offset });
    } else if (event.what === 'recreated') {
      this.#addTopicId(topicId);
      this.#resumeAt(reader, topicId, { type: 'topic-recreated', topic, partition, topicId, offset: event.recreated.offset });
    }
  }

  #resumeAt(reader: PartitionReader, topicId: TopicId, event: ConsumerEvent & { readonly offset: number }): void {
    const { offset } = event;
    const position: Position = { topicId, offset, leaderEpoch: undefined };
    reader.received = position;
    if (event.type !== 'truncated') reader.epochs = [];
    if (reader.sampler !== undefined) {
      // In a log that has diverged, the old end of the history means nothing.
      if (event.type !== 'offset-out-of-range') reader.sampler = undefined;
      this.#pushes = 'ignored';
      this.sync();
    }
    const { generation } = reader;
    this.#queueEvent(event, () => {
      if (reader.generation !== generation) return false;
      // Suppress the event if the application never saw any of the truncated records.
      const isUnseen = event.type === 'truncated' && (reader.delivered?.offset ?? 0) <= offset;
      reader.delivered = position;
      return !isUnseen;
    });
  }

  #truncateBuffered(reader: PartitionReader, offset: number): void {
    for (const item of this.#inbox.queued()) {
      if (item.kind === 'push' && item.partition === reader) item.limit = Math.min(item.limit, offset);
    }
  }

  #handlePartitionError(reader: PartitionReader, wire: WireError | null): void {
    if (wire === null) return;
    this.#skipsSampling = true;
    const { topic, partition, generation } = reader;
    const error = fromWireError(wire);
    if (!error.retriable) {
      this.#queueError(fromWireError(wire, `${topic}-${partition}`), () => reader.generation === generation);
      return;
    }
    this.#queueEvent({ type: 'partition-failed', topic, partition, error });
    sleep(this.#context.clock, retryDelayMs(this.#context, error, this.#attempts++)).then(() => this.sync());
  }

  /**
   * Queues an error for the application. `isStillRelevant` is checked on delivery, because a seek may have made the error
   * obsolete.
   */
  #queueError(error: MillraceError, isStillRelevant: () => boolean): void {
    const onReached = () => {
      const isRelevant = isStillRelevant();
      this.#hasFailed ||= isRelevant;
      return isRelevant;
    };
    this.#inbox.put({ kind: 'failure', owner: this, error, onReached });
  }

  #queueEvent(event: ConsumerEvent, onReached = () => true): void {
    this.#inbox.put({ kind: 'event', owner: this, event, onReached });
  }
}
