import { sleep } from '@millrace/common/async';
import { durabilityNameOf } from '@millrace/protocol/proto/enums';
import type { ProduceResult } from '@millrace/protocol/proto/generated/messages';
import { type BatchWriter, recordSizeMax } from '@millrace/protocol/records/batch-writer';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { checkArgument, checkTopicName, describe, rule } from '../arguments.js';
import { invokeCallback } from '../callbacks.js';
import { whenDisconnectedFor } from '../connection/disconnect-timeout.js';
import type { Context } from '../context.js';
import {
  BatchRejectedError,
  ConnectionError,
  closedError,
  deliveryUncertain,
  errorForName,
  invalidArgument,
  LimitExceededError,
  MillraceError,
  moreSevere,
  toMillraceError,
} from '../errors.js';
import {
  alone,
  checkRecord,
  type DeliveryObserver,
  type EncodedRecord,
  headerPairs,
  headersOf,
  type ProducerRecord,
  type RecordMetadata,
  serialize,
  serializeKey,
  serializeValue,
  timestampOf,
  type UnconditionalRecord,
} from '../record.js';
import type { Bytes } from '../serde.js';
import { sendIf } from '../state/write.js';
import { type Topic, withNames } from '../topic.js';
import type { Tracing } from '../tracing.js';
import { ProduceDispatcher, type TransactionScope } from './dispatch.js';
import { Linger } from './linger.js';
import { type BatchMetadata, OpenBatch } from './open-batch.js';
import { type ProducerCallbacks, type ProducerOptions, type ProducerSettings, producerSettings } from './options.js';
import type { PartitionQueue } from './partition-queue.js';
import type { Settled } from './partition-sender.js';
import { checkedPartition, StickyPartitioner } from './partitioner.js';
import { type DeferredWrite, type PendingWrite, type Repartitioning, TopicQueues } from './topics.js';
import { UnsettledBatches } from './unsettled.js';

/** Maximum number of records that may wait for space once the buffer is full. Further records are rejected. */
const waitingMax = 10_000;
/** Estimated memory overhead of a waiting record beyond its bytes: its promise and bookkeeping objects. */
const waitingRecordOverhead = 512;
const expiryChecks = 20;
/** Space reserved in a message around a single batch, for the longest topic name and for the growth of incompressible data. */
const messageOverhead = 2048;
/** The pause before records are sent again if two nodes disagree about a topic's partition count. */
const repartitionPauseMs = 100;

type AnyRecord = ProducerRecord<unknown, unknown, Topic>;

const isMisplaced = ({ error }: Settled<OpenBatch>) => error?.code === 'invalid-partitions';

const aBatchWriter = rule('a BatchWriter', (value) => typeof (value as BatchWriter | undefined)?.count === 'number');

/**
 * Produces records. It groups records into batches and batches into requests, and retries until they are acknowledged.
 * Within a partition, records are stored in the order they were passed to this producer.
 */
export class Producer<Key = Bytes, Value = Bytes> {
  readonly #context: Context;
  readonly #settings: ProducerSettings;
  readonly #callbacks: ProducerCallbacks;
  readonly #onClosed: () => void;
  readonly #dispatch: ProduceDispatcher;
  readonly #stickyPartitioner: StickyPartitioner;
  readonly #topics = new Map<string, TopicQueues>();
  readonly #linger: Linger;
  readonly #stopListening: () => void;
  readonly #spaceWaiters: (() => void)[] = [];
  readonly #unsettled = new UnsettledBatches<OpenBatch>();
  readonly #conditional = new Set<Promise<unknown>>();
  readonly #isTransactional: boolean;
  #isVisitor: boolean;
  #repartitionsCount = 0;
  #flushesCount = 0;
  #bufferSize = 0;
  #waitingCount = 0;
  #waitingSize = 0;
  #failure: MillraceError | undefined;
  /** Set once `close` has been called. New records are rejected with this error. */
  #closingError: MillraceError | undefined;
  #terminalError: MillraceError | undefined;
  #cancelExpiry: (() => void) | undefined;

  constructor(context: Context, options: ProducerOptions<Key, Value>, onClosed: () => void, transaction?: TransactionScope) {
    this.#context = context;
    this.#onClosed = onClosed;
    this.#settings = producerSettings(options);
    this.#callbacks = options;
    this.#isTransactional = transaction !== undefined;
    this.#stickyPartitioner = new StickyPartitioner(context.random);
    this.#linger = new Linger(this.#settings.lingerMs, context.clock, (queue) => this.#closeBatch(queue));
    this.#dispatch = new ProduceDispatcher(
      context,
      this.#settings,
      (queue, settled) => this.#handleSettled(queue, this.#takeBackMisplaced(queue, settled)),
      (topic) =>
        this.#topics
          .get(topic)
          ?.refresh()
          .catch(() => undefined),
      transaction,
    );
    this.#isVisitor = context.connection.welcome?.identity?.isVisitor === true;
    this.#stopListening = context.connection.listen({
      onOpen: ({ identity }) => {
        this.#isVisitor = identity?.isVisitor === true;
        this.#dispatch.scheduleSend();
      },
      onEnd: (error) => this.#shutDown(error instanceof MillraceError ? error : closedError('the client')),
    });
  }

  /** Bytes of buffered records that have not been acknowledged. */
  get bufferedBytes(): number {
    return this.#bufferSize;
  }

  /**
   * Sends a record and resolves when it is acknowledged according to `acks`. Awaiting each call sends records one at a
   * time. For throughput, collect the promises or use `write`. When the buffer is full, up to 10,000 more records wait for
   * space, and further calls are rejected.
   */
  async send<T extends Topic = string>(record: ProducerRecord<Key, Value, T>): Promise<RecordMetadata> {
    const delivery = this.#enqueue(record as AnyRecord, true);
    return (await delivery) as RecordMetadata;
  }

  /**
   * Sends a record without creating a promise for its delivery. Returns undefined, or a promise to await before the next
   * write if the buffer is full.
   *
   * Serialization errors are thrown synchronously. Later failures are reported to `onError` and by the next `flush`, so
   * the returned promise can safely be ignored.
   */
  write<T extends Topic = string>(record: UnconditionalRecord<Key, Value, T>): Promise<void> | undefined {
    const waiting = this.#enqueue(record as AnyRecord, false);
    if (waiting !== undefined) return markHandled(waiting);
    return this.#isFull ? this.#waitForSpace() : undefined;
  }

  /** Transactions need a producer that was created with a `transactionalId`. */
  transaction(_: never): never {
    throw invalidArgument(
      "transaction: create the producer with a transactional id: client.producer({ transactionalId: 'name' })",
    );
  }

  /** Returns a topic's partition count, creating the topic if the server allows auto-creation. The result is cached. */
  async partitionCount(name: Topic): Promise<number> {
    checkTopicName('partitionCount', name);
    this.#throwIfClosed();
    const topic = this.#topic(name);
    if (!topic.isKnown) await topic.refresh();
    return topic.partitionsCount;
  }

  /**
   * Sends a batch built by the caller to one partition, after any records already passed to `send` or `write` for it.
   * Intended for very high record rates. The return value is the same as for `write`. Call `partitionCount` first to load the
   * topic's metadata.
   */
  writeBatch(name: Topic, partition: number, records: BatchWriter): Promise<void> | undefined {
    checkTopicName('writeBatch', name);
    checkArgument('writeBatch', 'records', records, aBatchWriter);
    this.#throwIfClosed();
    const topic = this.#topic(name);
    const queue = topic.queues[checkedPartition(partition, topic.name, topic.partitionsCount)] as PartitionQueue;
    if (records.count === 0) throw invalidArgument('cannot send an empty batch');
    this.#checkBatchSize(records.size, records.count === 1 ? 'a record' : 'a batch');
    const append = () => this.#appendBatch(topic, queue, records);
    if (topic.isBlocked) {
      const { count, size } = records;
      return markHandled(this.#defer(topic, { partition, count, size, isDeliveryWanted: false, append }));
    }
    append();
    return this.#isFull ? this.#waitForSpace() : undefined;
  }

  #appendBatch(topic: TopicQueues, queue: PartitionQueue, records: BatchWriter): undefined {
    if (queue.open !== undefined) this.#closeBatch(queue);
    const batch = this.#openBatch(queue, topic, records);
    batch.reserved = records.size;
    this.#bufferSize += records.size;
    this.#closeBatch(queue);
  }

  /**
   * Sends all lingering batches and resolves when every record passed so far is acknowledged. Rejects with the first
   * failure of a `write`, preferring one that leaves delivery uncertain.
   */
  async flush(): Promise<void> {
    const failure = await this.#runFlush();
    if (failure !== undefined) throw failure;
  }

  async #runFlush(): Promise<MillraceError | undefined> {
    await Promise.all([this.#awaitBatches(), ...this.#conditional]);
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  async #awaitBatches(): Promise<void> {
    this.#flushesCount++;
    this.#linger.closeAll();
    await Promise.allSettled(Array.from(this.#topics.values(), ({ lastWaiting }) => lastWaiting));
    // Repartitioning moves records to newer batches.
    for (let seen = -1; seen !== this.#repartitionsCount;) {
      seen = this.#repartitionsCount;
      await this.#unsettled.all();
    }
    this.#flushesCount--;
  }

  /**
   * Stops accepting records and flushes. If disconnected, waits up to `closeTimeoutMs` (an option of `connect`) to reconnect.
   * After that, unacknowledged records fail and this call rejects.
   */
  async close(): Promise<void> {
    if (this.#terminalError !== undefined) return;
    this.#closingError ??= closedError('the producer');
    const { connection, clock, closeTimeoutMs } = this.#context;
    let disconnectError: MillraceError | undefined;
    const cancelWatch = whenDisconnectedFor(connection, clock, closeTimeoutMs, () => {
      const cause = unsentAtClose(closeTimeoutMs, connection.lastFailure);
      disconnectError = this.#dispatch.isUncertain ? deliveryUncertain(cause) : cause;
      this.#shutDown(cause);
    });
    try {
      const failure = moreSevere(await this.#runFlush(), disconnectError);
      if (failure !== undefined) throw failure;
    } finally {
      cancelWatch();
      this.#shutDown(closedError('the producer'));
    }
  }

  /** Closes immediately. Unacknowledged records fail. */
  destroy(): void {
    this.#shutDown(closedError('the producer'));
  }

  get #isFull(): boolean {
    return this.#bufferSize >= this.#settings.maxBufferedBytes;
  }

  get #isIdle(): boolean {
    return this.#bufferSize === 0 && this.#waitingCount === 0;
  }

  /** Accepts a record. Returns undefined if it was appended immediately and the caller does not want a delivery promise. */
  #enqueue(record: AnyRecord, isDeliveryWanted: boolean): Promise<RecordMetadata | undefined> | undefined {
    this.#throwIfClosed();
    checkRecord(isDeliveryWanted ? 'send' : 'write', record);
    const { tracing } = this.#context;
    return tracing ? this.#acceptTraced(tracing, record, isDeliveryWanted) : this.#accept(record, isDeliveryWanted);
  }

  /** This is a method of its own, because its closure would cost an allocation for every record, even without tracing. */
  #acceptTraced(tracing: Tracing, record: AnyRecord, isDeliveryWanted: boolean) {
    return tracing.send(
      { topic: withNames(record.topic), value: record.value },
      headerPairs(record.headers),
      (headers, observer) => this.#accept({ ...record, headers }, isDeliveryWanted, observer),
    );
  }

  #accept(record: AnyRecord, isDeliveryWanted: boolean, observer?: DeliveryObserver) {
    if ('ifOffset' in record) return this.#sendIf(record, isDeliveryWanted, observer);
    const topic = this.#topic(record.topic);
    if (!topic.isKnown || this.#isFull || topic.isBlocked) return this.#deferRecord(topic, record, isDeliveryWanted, observer);
    if (record.partition !== undefined && record.partition >= topic.partitionsCount) {
      // The partition may have been added since the metadata was loaded.
      this.#loadMetadata(topic);
      return this.#deferRecord(topic, record, isDeliveryWanted, observer);
    }
    return this.#append(topic, record.partition, this.#encode(record), isDeliveryWanted, observer);
  }

  /** A conditional record follows the producer's earlier ones, but later ones do not wait for it. */
  #sendIf(record: AnyRecord, isDeliveryWanted: boolean, observer: DeliveryObserver | undefined): Promise<RecordMetadata> {
    const { key, ...encoded } = this.#encode(record);
    if (this.#isTransactional || !isDeliveryWanted || key === null || record.partition !== undefined)
      throw invalidArgument(
        'a record with ifOffset needs a key and no partition, and must be passed to send outside of a transaction',
      );
    const ifOffset = record.ifOffset ?? null;
    if (ifOffset !== null && !(Number.isSafeInteger(ifOffset) && ifOffset >= 0))
      throw invalidArgument(`ifOffset must be an offset or null, not ${describe(ifOffset)}`);
    this.#checkBatchSize(encoded.size, 'a record');
    const { minDurability, deliveryTimeoutMs } = this.#settings;
    const write = { ...encoded, topic: withNames(record.topic), key, minDurability };
    const created = typeof record.topic === 'string' ? undefined : this.partitionCount(record.topic);
    const sent = Promise.all([this.#awaitBatches(), created]).then(() =>
      sendIf(this.#context, write, ifOffset, deliveryTimeoutMs),
    );
    const ended: Promise<unknown> = sent
      .then(observer?.resolve, (error) => observer?.reject(error))
      .then(() => this.#conditional.delete(ended));
    this.#conditional.add(ended);
    return sent;
  }

  #encode(record: AnyRecord): EncodedRecord {
    const { topic } = record;
    const isName = typeof topic === 'string';
    const key = isName ? serialize(this.#settings.key, record.key, topic) : serializeKey(record.key, topic.name);
    const value = isName ? serialize(this.#settings.value, record.value, topic) : serializeValue(topic, record.value);
    const headers = headersOf(record.headers);
    const timestamp = timestampOf(record.timestamp, this.#context.clock.wallMs());
    return { key, value, headers, timestamp, size: recordSizeMax(key, value, headers), isAlone: alone in record };
  }

  #throwIfClosed(): void {
    const error = this.#terminalError ?? this.#closingError;
    if (error !== undefined) throw error;
  }

  #topic(given: Topic): TopicQueues {
    const name = typeof given === 'string' ? given : given.name;
    const known = this.#topics.get(name);
    if (known !== undefined) return known;
    const topic = new TopicQueues(given, this.#context, this.#settings);
    this.#topics.set(name, topic);
    this.#loadMetadata(topic);
    return topic;
  }

  #loadMetadata(topic: TopicQueues): void {
    topic.metadataRequestCount++;
    const refreshed = topic.refresh().finally(() => {
      topic.metadataRequestCount--;
    });
    refreshed.then(
      () => this.#admitWaiting(topic),
      (error: MillraceError) => {
        // Forget the topic so that the next record requests its metadata again.
        if (!topic.isKnown) this.#topics.delete(topic.name);
        this.#rejectWaiting(topic, error);
      },
    );
  }

  #deferRecord(
    topic: TopicQueues,
    record: AnyRecord,
    isDeliveryWanted: boolean,
    observer: DeliveryObserver | undefined,
  ): Promise<RecordMetadata | undefined> {
    const { partition } = record;
    const encoded = this.#encode(record);
    const append = () => this.#append(topic, partition, encoded, isDeliveryWanted, observer);
    return this.#defer(topic, { partition, count: 1, size: encoded.size + waitingRecordOverhead, isDeliveryWanted, append });
  }

  #defer(topic: TopicQueues, waiting: DeferredWrite): Promise<RecordMetadata | undefined> {
    // Until a topic's metadata is loaded, all its records wait even if the buffer is empty. The count limit applies only
    // once they would fill the buffer.
    const hasSpace = this.#bufferSize + this.#waitingSize < this.#settings.maxBufferedBytes;
    if (this.#waitingCount >= waitingMax && !hasSpace) {
      const hint = 'await send() or write() before sending more records';
      throw new LimitExceededError(
        'buffer-full',
        `the producer buffer is full and ${this.#waitingCount} records are already waiting`,
        true,
        hint,
      );
    }
    this.#waitingCount++;
    this.#waitingSize += waiting.size;
    const result = new Promise<RecordMetadata | undefined>((resolve, reject) => {
      topic.waiting.add({ ...waiting, resolve, reject });
    });
    topic.lastWaiting = result;
    return result;
  }

  #admitWaiting(topic: TopicQueues): void {
    if (topic.repartitioning !== undefined) return;
    const { waiting } = topic;
    const willAdmit = waiting.size > 0 && !this.#isFull;
    for (const item of waiting) {
      if (this.#isFull) break;
      // Remove the item first, because a failure callback may write more records.
      waiting.delete(item);
      this.#waitingCount--;
      this.#waitingSize -= item.size;
      try {
        item.resolve(item.append());
      } catch (error) {
        this.#rejectItem(topic, item, error);
      }
    }
    if (waiting.size === 0) topic.lastWaiting = undefined;
    if (willAdmit && this.#flushesCount > 0) this.#linger.closeAll();
    this.#stopTimerIfIdle();
  }

  #rejectWaiting(topic: TopicQueues, error: MillraceError): void {
    const waiting = [...topic.waiting];
    topic.waiting.clear();
    this.#waitingCount -= waiting.length;
    this.#waitingSize -= waiting.reduce((sum, { size }) => sum + size, 0);
    for (const item of waiting) this.#rejectItem(topic, item, error);
    this.#stopTimerIfIdle();
  }

  #rejectItem({ name: topic }: TopicQueues, { partition, count, isDeliveryWanted, reject }: PendingWrite, thrown: unknown): void {
    reject(thrown);
    if (isDeliveryWanted) return;
    const error = toMillraceError(thrown);
    this.#failure = moreSevere(this.#failure, error);
    invokeCallback(this.#callbacks.onError, { topic, partition, count, error });
  }

  #append(
    topic: TopicQueues,
    partition: number | undefined,
    record: EncodedRecord,
    isDeliveryWanted: boolean,
    observer: DeliveryObserver | undefined,
  ): Promise<RecordMetadata> | undefined {
    const { key, timestamp, isAlone } = record;
    const queue = this.#queueFor(topic, partition, key);
    if (isAlone && queue.open !== undefined) this.#closeBatch(queue);
    const batch = this.#appendTo(queue, topic, record);
    if (observer) batch.observeDelivery(timestamp, observer);
    const delivered = isDeliveryWanted ? batch.awaitDelivery(timestamp) : undefined;
    if (isAlone || batch.writer.size >= this.#settings.maxBatchSize || this.#isFull) this.#closeBatch(queue);
    return delivered;
  }

  #appendTo(queue: PartitionQueue, topic: TopicQueues, { key, value, headers, timestamp, size }: EncodedRecord): OpenBatch {
    const batch = this.#batchFor(queue, topic, size);
    const before = batch.writer.size;
    batch.writer.append(timestamp, key, value, headers);
    const added = batch.count === 1 ? batch.writer.size : batch.writer.size - before;
    batch.reserved += added;
    this.#bufferSize += added;
    return batch;
  }

  /** The largest batch that the server accepts and that fits in one message. */
  get batchSizeLimit(): number {
    const { limits } = this.#context.connection;
    return Math.min(limits?.batchSizeMax || Infinity, (limits?.messageSizeMax || Infinity) - messageOverhead);
  }

  #queueFor(topic: TopicQueues, requested: number | undefined, key: Uint8Array | null): PartitionQueue {
    const { partitionsCount } = topic;
    const { partitioner } = this.#settings;
    const chosen =
      requested ??
      partitioner?.({ topic: topic.name, key }, partitionsCount) ??
      this.#stickyPartitioner.choose(topic.name, key, partitionsCount);
    return topic.queues[checkedPartition(chosen, topic.name, partitionsCount)] as PartitionQueue;
  }

  #batchFor(queue: PartitionQueue, topic: TopicQueues, size: number): OpenBatch {
    const limit = this.#checkBatchSize(size, 'a record');
    const { open } = queue;
    const hasRoom = open !== undefined && open.writer.size + size <= Math.min(this.#settings.maxBatchSize, limit);
    if (hasRoom && open.count < (this.#context.connection.limits?.batchRecordsMax || Infinity)) return open;
    if (open !== undefined) this.#closeBatch(queue);
    const batch = this.#openBatch(queue, topic);
    this.#linger.onOpened(queue);
    return batch;
  }

  #checkBatchSize(size: number, what: string): number {
    const limit = this.batchSizeLimit;
    if (size <= limit) return limit;
    const remedy = this.#context.connection.welcome?.identity?.isVisitor ? '; raise limits.maxBatchSize in the token' : '';
    throw errorForName('batch-too-large', `${what} of ${size} bytes exceeds the maximum batch size of ${limit} bytes${remedy}`);
  }

  #openBatch(queue: PartitionQueue, topic: TopicQueues, records?: BatchWriter): OpenBatch {
    const now = this.#context.clock.monotonicMs();
    // A visitor learns of new partitions from a rejection. Otherwise new records could overtake those that are rejected.
    if (!this.#isVisitor) topic.refreshIfStale(now);
    const batch = new OpenBatch(now, now + this.#settings.deliveryTimeoutMs, records);
    batch.partitionsCount = topic.partitionsCount;
    queue.open = batch;
    this.#unsettled.add(batch);
    this.#watchExpiry();
    return batch;
  }

  #closeBatch(queue: PartitionQueue): void {
    this.#linger.onClosed(queue);
    this.#stickyPartitioner.onBatchClosed(queue.topic, queue.partition, this.#topics.get(queue.topic)?.partitionsCount ?? 1);
    queue.close(
      !this.#isVisitor,
      () => this.#dispatch.scheduleSend(queue),
      (settled) => this.#handleSettled(queue, settled),
    );
  }

  /** Starts or continues a `Repartitioning`, if one is needed. Returns the batches that are settled for good. */
  #takeBackMisplaced(queue: PartitionQueue, settled: readonly Settled<OpenBatch>[]): readonly Settled<OpenBatch>[] {
    const topic = this.#topics.get(queue.topic);
    if (topic === undefined || this.#terminalError !== undefined) return settled;
    const error = settled.find(isMisplaced)?.error;
    if (error !== undefined) {
      topic.repartitioning ??= { error, batches: new Map(), queues: new Set(), isLoading: false };
      topic.repartitioning.queues.add(queue);
      this.#linger.closeAll();
    }
    const state = topic.repartitioning;
    if (state === undefined) return settled;
    const all = state.queues.has(queue) ? [...settled, ...queue.sender.expire(Infinity, state.error)] : settled;
    for (const { batch } of all.filter(isMisplaced)) state.batches.set(batch, queue);
    if (!state.isLoading && !topic.queues.some(({ isBusy }) => isBusy)) void this.#repartition(topic, state);
    return all.filter((each) => !isMisplaced(each));
  }

  async #repartition(topic: TopicQueues, state: Repartitioning): Promise<void> {
    const { clock } = this.#context;
    const countBefore = topic.partitionsCount;
    state.isLoading = true;
    const failure = await topic.refresh().then(() => undefined, toMillraceError);
    if (failure === undefined && topic.partitionsCount === countBefore) await sleep(clock, repartitionPauseMs);
    this.#repartitionsCount++;
    for (const batch of this.#unsettled.oldestFirst()) {
      const queue = state.batches.get(batch);
      if (queue === undefined || this.#terminalError !== undefined) continue;
      state.batches.delete(batch);
      if (failure === undefined && batch.deadline > clock.monotonicMs()) this.#moveRecords(topic, queue, batch, state.error);
      else this.#handleSettled(queue, [{ batch, error: failure ?? state.error }]);
    }
    topic.repartitioning = undefined;
    this.#linger.closeAll();
    this.#notifySpaceAvailable();
    this.#stopTimerIfIdle();
  }

  /** Moves each record to its key's partition. One that the application itself sent to a wrong partition fails with `error`. */
  #moveRecords(topic: TopicQueues, from: PartitionQueue, batch: OpenBatch, error: MillraceError): void {
    const rejected = new OpenBatch(0, 0);
    batch.moveRecords(({ timestamp, key, value, headers }) => {
      const partitionAmong = (count: number) => (key === null ? from.partition : partitionOfKey(key, count));
      const queue = topic.queues[partitionAmong(topic.partitionsCount)] as PartitionQueue;
      // The limit may have been lowered since the record was accepted. The node then rejects it.
      const size = Math.min(recordSizeMax(key, value, headers), this.batchSizeLimit);
      if (queue === from || partitionAmong(batch.partitionsCount) === from.partition)
        return this.#appendTo(queue, topic, { timestamp, key, value, headers, size });
      rejected.writer.append(timestamp, key, value, headers);
      return rejected;
    });
    this.#bufferSize -= batch.reserved;
    this.#unsettled.settled(batch);
    if (rejected.count > 0) this.#handleFailed(from, rejected, error);
  }

  #handleSettled(queue: PartitionQueue, settled: readonly Settled<OpenBatch>[]): void {
    if (settled.length === 0) return;
    // Release the buffer space before running callbacks, because they may write more records.
    for (const { batch } of settled) {
      this.#bufferSize -= batch.reserved;
      this.#unsettled.settled(batch);
    }
    for (const one of settled) {
      if (one.error === undefined) this.#handleDelivered(queue, one.batch, one.result);
      else this.#handleFailed(queue, one.batch, one.error);
    }
    // The producer is shutting down, and the shutdown code fails the open and waiting records.
    if (this.#terminalError !== undefined) return;
    this.#linger.onResponse(queue);
    if (!this.#isFull) this.#notifySpaceAvailable();
    this.#stopTimerIfIdle();
  }

  #handleDelivered({ topic, partition }: PartitionQueue, batch: OpenBatch, result: ProduceResult | undefined): void {
    const hasOffset = result !== undefined && this.#settings.acks !== 'none';
    const delivery: BatchMetadata = {
      topic,
      partition,
      count: batch.count,
      baseOffset: hasOffset ? result.baseOffset : undefined,
      appendTimeMs: result?.appendTimeMs ?? undefined,
      durability: durabilityNameOf(result?.durability ?? 0) ?? 'none',
      isDuplicate: result === undefined || result.isDuplicate,
    };
    this.#context.observe('producer.batch', { topic, partition, records: batch.count, size: batch.bytes?.length ?? 0 });
    batch.settle(delivery);
    invokeCallback(this.#callbacks.onDelivery, delivery);
  }

  #handleFailed({ topic, partition }: PartitionQueue, batch: OpenBatch, error: MillraceError): void {
    if (batch.hasUnawaitedRecords) this.#failure = moreSevere(this.#failure, error);
    this.#context.observe('producer.failed', { topic, partition, records: batch.count, code: error.code });
    batch.fail(error);
    const index = error instanceof BatchRejectedError ? error.recordIndex : undefined;
    const record = index === undefined ? undefined : batch.recordAt(index, topic);
    invokeCallback(this.#callbacks.onError, { topic, partition, count: batch.count, error, ...(record && { record }) });
  }

  #waitForSpace(): Promise<void> {
    return new Promise((resolve) => this.#spaceWaiters.push(resolve));
  }

  #notifySpaceAvailable(): void {
    // Skip topics with a metadata request in flight, since they may have more partitions than are known.
    const ready = [...this.#topics.values()].filter(
      ({ waiting, isKnown, metadataRequestCount }) => waiting.size > 0 && isKnown && metadataRequestCount === 0,
    );
    for (const topic of ready) this.#admitWaiting(topic);
    while (!this.#isFull && this.#spaceWaiters.length > 0) this.#spaceWaiters.shift()?.();
  }

  #stopTimerIfIdle(): void {
    if (!this.#isIdle) return;
    this.#cancelExpiry?.();
    this.#cancelExpiry = undefined;
  }

  #watchExpiry(): void {
    const { clock } = this.#context;
    this.#cancelExpiry ??= clock.after(this.#settings.deliveryTimeoutMs / expiryChecks, () => {
      this.#cancelExpiry = undefined;
      const now = clock.monotonicMs();
      this.#dispatch.expire(now);
      for (const { queues } of this.#topics.values())
        for (const queue of queues) this.#handleSettled(queue, queue.expireCompressing(now));
      if (!this.#isIdle) this.#watchExpiry();
    });
  }

  #shutDown(error: MillraceError): void {
    if (this.#terminalError !== undefined) return;
    this.#terminalError = error;
    this.#onClosed();
    this.#stopListening();
    this.#dispatch.failAll(error);
    for (const topic of this.#topics.values()) {
      this.#rejectWaiting(topic, error);
      for (const [batch, queue] of topic.repartitioning?.batches ?? []) this.#handleSettled(queue, [{ batch, error }]);
      for (const queue of topic.queues) {
        this.#handleSettled(
          queue,
          queue.abandon().map((batch) => ({ batch, error })),
        );
      }
    }
    for (const resolve of this.#spaceWaiters.splice(0)) resolve();
    this.#linger.clear();
    this.#cancelExpiry?.();
  }
}

/**
 * Marks a promise as handled. Its failure is reported in other ways, and an unhandled rejection would terminate the
 * process.
 */
function markHandled(result: Promise<unknown>): Promise<void> {
  const accepted = result.then(() => undefined);
  accepted.catch(() => undefined);
  return accepted;
}

function unsentAtClose(waitedMs: number, why: string): ConnectionError {
  const message = `closed with unacknowledged records after ${waitedMs} ms without a connection: ${why}`;
  return new ConnectionError('connection-failed', message, true, 'reconnect and resend the records');
}
