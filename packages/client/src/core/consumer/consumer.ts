// The consumer that `client.consumer` returns when no group is given. It has the iterators, deserializes records, and tracks the
// position of each partition. Its batches come from a `BatchSource` (batch-source.ts), which has a `TopicReader` with the
// subscription for each topic. Group consumers and request servers also read through this class, and add and remove its
// partitions as the group assigns them.
//
// A seek increments its partition's *generation*. A batch remembers the generation under which it was received, so the rest of a
// batch is dropped if the application seeks while it iterates.

import type { BatchRecord } from '@millrace/protocol/records/iterate';
import { checkArgument, checkOptions, checkPartition, checkTopicName, partitionNumbers } from '../arguments.js';
import type { Context } from '../context.js';
import { resolveTopics, topicsOf, withDeserializers } from '../declaration.js';
import { closedError, invalidArgument } from '../errors.js';
import { type OnInvalid, unlessInvalid } from '../invalid-records.js';
import { deserializersOf } from '../serde.js';
import { type Topic, withNames } from '../topic.js';
import { type ConsumerBatch, type ConsumerRecord, deserializeRaw, rawRecord } from './batch.js';
import { BatchSource, type GroupHooks } from './batch-source.js';
import { type EncodedFilter, encodeFilter, type RecordFilter } from './filter.js';
import {
  type AssignOptions,
  assignShape,
  type ConsumerOptions,
  type ConsumerSettings,
  consumerSettings,
  type Selection,
  selectionsOf,
  type TopicSelection,
} from './options.js';
import type { PartitionReader } from './partition-reader.js';
import {
  type ConsumerStart,
  checkedStart,
  checkPosition,
  encodeToken,
  isLast,
  isPosition,
  type Position,
  type Positions,
  type StartPosition,
} from './positions.js';
import type { DecodedBatch } from './push-reader.js';
import type { TopicReader } from './topic-reader.js';

/** The client or group member that created a consumer. */
export interface ConsumerOwner {
  readonly group?: GroupHooks;
  /** Replaces the option `filter`, for conditions that the option cannot express. */
  readonly filter?: EncodedFilter;
  onClosed?(): void;
}

/**
 * Consumes topics. Use `for await` on the consumer to read records, or on `batches()` to read batches.
 *
 * A partition's position advances when a record is returned. A `resumeToken()` taken after processing a record therefore resumes
 * after that record, on any node and in any process.
 */
export class Consumer<Key = Uint8Array | null, Value = Uint8Array | null> {
  readonly #context: Context;
  readonly #options: ConsumerOptions<Key, Value, Topic>;
  readonly #settings: ConsumerSettings;
  readonly #onError: OnInvalid;
  readonly #owner: ConsumerOwner;
  readonly #source: BatchSource;
  /** The filter of the topics that do not have their own. */
  #filter: EncodedFilter | undefined;
  /** Resolves once the subscriptions of the previous assignment have ended. */
  #previousUnsubscribed: Promise<void> = Promise.resolve();
  #removeAbortListener: () => void = () => undefined;
  #isClosed = false;
  /** The batch currently being returned record by record, and the function that reads its next record. */
  #current: DecodedBatch | undefined;
  #read: () => BatchRecord | undefined = () => undefined;

  constructor(context: Context, given: ConsumerOptions<Key, Value, Topic>, owner: ConsumerOwner) {
    const options = resolveTopics<ConsumerOptions<Key, Value>>(given);
    this.#options = given;
    this.#context = context;
    this.#owner = owner;
    this.#settings = consumerSettings(options);
    this.#onError = options.onError ?? context.errorLog.onInvalid;
    this.#filter = owner.filter ?? encodeFilter('consumer', options.filter);
    const selections = owner.group ? [] : selectionsOf(options.topics, options, this.#filter);
    const { signal } = options;
    if (signal !== undefined) {
      signal.addEventListener('abort', this.#stop, { once: true });
      this.#removeAbortListener = () => signal.removeEventListener('abort', this.#stop);
      // Defer the close so that the caller has the consumer before the close callback runs.
      if (signal.aborted) queueMicrotask(this.#stop);
    }
    this.#source = new BatchSource(context, this.#settings, owner, selections);
  }

  /**
   * Resolves once every topic has been subscribed for the first time. From then on, a start position of `end` refers to a
   * fixed offset. Rejects if a topic may not be read, or has not appeared after 15 s. Another call then tries again.
   */
  ready(): Promise<void> {
    return this.#source.ready();
  }

  /**
   * Replaces the assigned topics. All partitions, including those already being read, start at the position given by the
   * arguments. Buffered records are discarded.
   */
  assign(topics: readonly (Topic | TopicSelection<Topic>)[], options: AssignOptions = {}): void {
    checkOptions('assign', options, assignShape);
    const selections = selectionsOf(withNames(topics), options, this.#filter);
    if (this.#isClosed) throw closedError('the consumer');
    // A topic that the consumer was created with keeps its declaration, even if only its name is given now.
    const known = [...topicsOf(this.#options), ...topicsOf({ topics })];
    Object.assign(this.#settings, deserializersOf(withDeserializers(this.#options, known)));
    this.#unsubscribe(this.#source.readers);
    this.#current = undefined;
    this.#source.select(selections);
    const { readers } = this.#source;
    this.#previousUnsubscribed.then(() => {
      for (const reader of readers) reader.start();
    });
  }

  /**
   * Replaces the filter of one topic, or of all. Each partition continues after the last record that was returned, so the old
   * filter applies before that position and the new one after it.
   */
  setFilter(filter: RecordFilter | undefined, topic?: Topic): void {
    const encoded = encodeFilter('setFilter', filter);
    if (this.#isClosed) throw closedError('the consumer');
    if (topic === undefined) this.#filter = encoded;
    const readers = topic === undefined ? this.#source.readers : [this.#getReader(checkTopicName('setFilter', topic))];
    for (const reader of readers) reader.setFilter(encoded);
  }

  /**
   * Asks the node to report how far it has read without finding a match, and to push without waiting for `intervalMs`. Otherwise
   * positions may lag by 30 s. The node may not have seen the newest records yet, so repeat the call while you wait for an
   * offset.
   */
  requestProgress(): void {
    for (const reader of this.#source.readers) reader.requestProgress();
  }

  /** @internal Only a member of a group has `run`. This explains that to callers without a compiler. */
  async run(): Promise<never> {
    throw invalidArgument('run: the consumer needs the option group; without one, iterate over it with for await');
  }

  /** @internal Starts reading a partition for a group member. */
  addPartition(topic: string, partition: number, from: StartPosition | Position, isPaused: boolean): PartitionReader {
    const reader = this.#findReader(topic) ?? this.#addReader(topic);
    reader.setPaused([partition], isPaused);
    return reader.seek(partition, from);
  }

  /** @internal Stops reading a partition. None of its records is returned after this call. */
  removePartition(partition: PartitionReader): void {
    const reader = this.#getReader(partition.topic);
    reader.remove(partition);
    if ([...reader.partitions.values()].some(({ isRemoved }) => !isRemoved)) return;
    this.#source.setReaders(this.#source.readers.filter((other) => other !== reader));
    this.#unsubscribe([reader]);
  }

  #addReader(topic: string): TopicReader {
    const { readers } = this.#source;
    const selection: Selection = { topic, partitions: new Map(), from: 'beginning', positions: new Map() };
    const reader = this.#source.createReader(selection, this.#owner.group?.topics?.length ?? readers.length + 1);
    this.#source.setReaders([...readers, reader]);
    this.#previousUnsubscribed.then(() => reader.start());
    return reader;
  }

  #unsubscribe(readers: readonly TopicReader[]): void {
    const closing = readers.map((reader) => reader.close());
    this.#previousUnsubscribed = Promise.all([this.#previousUnsubscribed, ...closing]).then(() => undefined);
  }

  /** Moves a partition to a new position and discards its buffered records. */
  seek(topic: Topic, partition: number, from: ConsumerStart | Position): void {
    const name = checkPartition('seek', topic, partition);
    if (!isLast(from)) checkPosition('seek', from);
    this.#getReader(name).seek(partition, isPosition(from) ? from : checkedStart(from));
  }

  /**
   * Stops the server from pushing the given partitions. Without `partitions`, pauses the whole topic, including partitions
   * added later. Records already buffered are still returned.
   */
  pause(topic: Topic, partitions?: readonly number[]): void {
    this.#setPaused('pause', topic, partitions);
  }

  resume(topic: Topic, partitions?: readonly number[]): void {
    this.#setPaused('resume', topic, partitions);
  }

  #setPaused(method: 'pause' | 'resume', topic: Topic, partitions: readonly number[] | undefined): void {
    const name = checkTopicName(method, topic);
    checkArgument(method, 'partitions', partitions ?? [], partitionNumbers);
    this.#getReader(name).setPaused(partitions, method === 'pause');
  }

  /**
   * The position after the last returned record. Undefined until the partition is subscribed, and while a seek is being
   * resolved.
   */
  position(topic: Topic, partition: number): Position | undefined {
    const name = checkPartition('position', topic, partition);
    return this.#findReader(name)?.partitions.get(partition)?.delivered;
  }

  positions(): Positions {
    return this.#mapPartitions(({ delivered }) => delivered);
  }

  /**
   * Encodes all positions as a resume token, including seeks that are not yet resolved. Pass it as the `resumeToken` option of a
   * later consumer.
   */
  resumeToken(): string {
    // A start at `{ last: 100 }` for the whole topic is left out, because the token would ask for 100 in each partition.
    const isShared = ({ topic, from }: PartitionReader) => isLast(from) && from === this.#findReader(topic)?.selection.from;
    return encodeToken(this.#mapPartitions((each) => each.delivered ?? (isShared(each) ? undefined : each.from)));
  }

  #mapPartitions<T>(read: (partition: PartitionReader) => T | undefined): ReadonlyMap<string, ReadonlyMap<number, T>> {
    const rows = this.#source.readers.map(({ selection, partitions }) => {
      const values = [...partitions.values()].flatMap((partition) => {
        const value = read(partition);
        return value === undefined ? [] : [[partition.partition, value] as const];
      });
      return [selection.topic, new Map(values)] as const;
    });
    return new Map(rows);
  }

  /** Closes the consumer. Loops iterating over it finish. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#owner.onClosed?.();
    this.#removeAbortListener();
    this.#current = undefined;
    await Promise.all([this.#previousUnsubscribed, this.#source.close()]);
  }

  /**
   * Iterates over batches as they are stored, skipping empty ones. This is faster than per-record iteration when records
   * are small.
   */
  batches(): AsyncIterableIterator<ConsumerBatch<Key, Value>> {
    return this.batchesAs(({ partition: { topic, partition }, end, highWatermark, records: stored }) => {
      const { offset: nextOffset, leaderEpoch = -1 } = end;
      const records = stored.deserialized(this.#settings, this.#onError);
      const batch = { topic, partition, nextOffset, leaderEpoch, highWatermark, records };
      return batch as ConsumerBatch<Key, Value>;
    });
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord<Key, Value>> {
    const records = this.#iterator(() => this.#next());
    // A group member creates its own spans.
    return this.#owner.group ? records : (this.#context.tracing?.receiving(records) ?? records);
  }

  /** @internal Iterates over what `read` makes of each batch. */
  batchesAs<T>(read: (current: DecodedBatch) => T): AsyncIterableIterator<T> {
    return this.#iterator(async () => {
      let current = this.#takeRemainder();
      while (current === undefined || current.partition.generation !== current.generation) {
        current = await this.#source.next();
        if (current === undefined) return { done: true, value: undefined };
      }
      this.#owner.group?.onDelivery(current.partition, current.records);
      current.partition.delivered = current.end;
      return { done: false, value: read(current) };
    });
  }

  #iterator<T>(next: () => Promise<IteratorResult<T, undefined>>): AsyncIterableIterator<T> {
    const iterator: AsyncIterableIterator<T> = {
      next,
      // Breaking out of a loop keeps the position, so the next loop continues with the following record.
      return: () => Promise.resolve({ done: true, value: undefined }),
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  #next(): Promise<IteratorResult<ConsumerRecord<Key, Value>, undefined>> {
    try {
      const record = this.#nextFromCurrentBatch();
      return record === undefined ? this.#nextLater() : Promise.resolve({ done: false, value: record });
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Continues after the end of a batch, or after an invalid record. */
  async #nextLater(): Promise<IteratorResult<ConsumerRecord<Key, Value>, undefined>> {
    for (;;) {
      if (this.#current === undefined) {
        const current = await this.#source.next();
        if (current === undefined) return { done: true, value: undefined };
        this.#current = current;
        this.#read = current.records.reader();
      } else await this.#owner.group?.afterInvalid?.();
      const record = this.#nextFromCurrentBatch();
      if (record !== undefined) return { done: false, value: record };
    }
  }

  /** Moves past the next record of the current batch, and returns it unless it is invalid. */
  #nextFromCurrentBatch(): ConsumerRecord<Key, Value> | undefined {
    const current = this.#current;
    if (current === undefined) return undefined;
    const { partition, end, generation, highWatermark } = current;
    const stored = partition.generation === generation ? this.#read() : undefined;
    if (stored === undefined) {
      this.#current = undefined;
      if (partition.generation === generation) partition.delivered = end;
      return undefined;
    }
    const record = this.#deserialize(stored, current);
    // `onError` may have moved the partition.
    if (partition.generation !== generation) return undefined;
    if (record !== undefined) this.#owner.group?.onDelivery(partition, stored);
    const nextOffset = stored.offset + 1;
    partition.delivered = { topicId: end.topicId, offset: nextOffset, leaderEpoch: end.leaderEpoch };
    if (record === undefined)
      this.#settings.onSkip?.({ topic: partition.topic, partition: partition.partition, nextOffset, highWatermark });
    return record as ConsumerRecord<Key, Value> | undefined;
  }

  /** If `onError` throws, the consumer stays at the record, so the next loop meets it again. */
  #deserialize(stored: BatchRecord, { partition, records }: DecodedBatch): ConsumerRecord<unknown, unknown> | undefined {
    try {
      return unlessInvalid(() => deserializeRaw(rawRecord(stored, partition), this.#settings), this.#onError);
    } catch (error) {
      this.#read = records.startingAt(stored.offset).reader();
      throw error;
    }
  }

  /**
   * Takes the unread remainder of a batch that was being iterated record by record. The batch is cleared first, so a
   * decoding error is thrown only once.
   */
  #takeRemainder(): DecodedBatch | undefined {
    const current = this.#current;
    this.#current = undefined;
    if (current === undefined || current.partition.generation !== current.generation) return undefined;
    const records = current.records.startingAt(current.partition.delivered?.offset ?? 0);
    return records.isEmpty ? undefined : { ...current, records };
  }

  #findReader(topic: string): TopicReader | undefined {
    return this.#source.readers.find(({ selection }) => selection.topic === topic);
  }

  #getReader(topic: string): TopicReader {
    const reader = this.#findReader(topic);
    if (reader === undefined) throw invalidArgument(`topic '${topic}' is not assigned to this consumer`);
    if (this.#isClosed) throw closedError('the consumer');
    return reader;
  }

  readonly #stop = (): void => void this.close();
}
