// The layer between a consumer's subscriptions and its iterators. `Consumer` (consumer.ts) and streams call `next` for each
// batch.
//
// The node sends *pushes*: messages with record batches of one partition. A `TopicReader` for each topic queues them, with events
// and errors, in one shared *inbox*. `next` takes the inbox's items in order, and has a `PushReader` decode each push batch by
// batch. A reader's *window* is its share of `maxBufferedBytes`.
//
// A seek increments its partition's *generation*. Items that were queued under an older generation are dropped.

import { sleep } from '@millrace/common/async';
import type { BatchRecord } from '@millrace/protocol/records/iterate';
import type { Context } from '../context.js';
import type { MillraceError } from '../errors.js';
import { prepareFor } from '../serde.js';
import { prepareRetryMs, type StoredRecords } from './batch.js';
import { Inbox } from './inbox.js';
import type { ConsumerSettings, Selection } from './options.js';
import type { PartitionReader } from './partition-reader.js';
import { type DecodedBatch, PushReader } from './push-reader.js';
import { TopicReader } from './topic-reader.js';

const windowMin = 64 * 1024;

interface Hooks {
  readonly group?: GroupHooks;
  /** Called when the loop has finished with the last batch of a push. */
  readonly onPushEnd?: () => void;
}

/** Makes a consumer read for a group member. It starts without partitions, and the member adds and removes them. */
export interface GroupHooks {
  /** The topics that may be added. Undefined if any may. */
  readonly topics: readonly string[] | undefined;
  /** Awaited before a batch is returned, whole or record by record. If it removes the partition, the batch is dropped. */
  admit(batch: DecodedBatch): Promise<void>;
  /** Called just before the partition's position moves past a returned record, or past a batch. */
  onDelivery(partition: PartitionReader, content: BatchRecord | StoredRecords): void;
  /** Awaited after an invalid record has been skipped, so that a long run of them does not delay heartbeats. */
  afterInvalid?(): Promise<void> | undefined;
  /** Called when the consumer has had to wait for the node, which has let the event loop run. */
  onWaited(): void;
  /** Receives the retriable errors that would otherwise be thrown from the loop. */
  onError(error: MillraceError): void;
}

/**
 * Subscribes to topics, and turns what the node pushes into one sequence of batches, events and errors. Consumers and streams both
 * read through it. They move a partition's `delivered` position themselves, as they hand on a batch's records.
 */
export class BatchSource {
  readonly #context: Context;
  readonly #settings: ConsumerSettings;
  readonly #hooks: Hooks;
  readonly #inbox = new Inbox();
  readonly #closing = new AbortController();
  readonly #stopListening: () => void;
  #readers: readonly TopicReader[] = [];
  #pushReader: PushReader | undefined;
  #isClosed = false;
  #isStarted = false;
  #connectionError: Error | undefined;

  constructor(context: Context, settings: ConsumerSettings, hooks: Hooks, selections: readonly Selection[]) {
    this.#context = context;
    this.#settings = settings;
    this.#hooks = hooks;
    this.select(selections);
    this.#stopListening = context.connection.listen({
      onOpen: () => {
        for (const reader of this.#readers) reader.sync();
      },
      onLost: () => {
        for (const reader of this.#readers) reader.handleConnectionLost();
      },
      onEnd: (error) => {
        this.#connectionError = error;
        for (const reader of this.#readers) reader.close();
        this.#inbox.notify();
      },
    });
    for (const reader of this.#readers) reader.start();
  }

  get readers(): readonly TopicReader[] {
    return this.#readers;
  }

  /** Replaces all readers. The caller closes the old ones, and then starts the new ones. */
  select(selections: readonly Selection[]): void {
    this.#pushReader = undefined;
    this.#readers = selections.map((selection) => this.createReader(selection, selections.length));
    this.#isStarted = selections.length === 0;
  }

  /** Adds or removes readers, and keeps the buffered records of the others. */
  setReaders(readers: readonly TopicReader[]): void {
    this.#readers = readers;
  }

  createReader(selection: Selection, topicsCount: number): TopicReader {
    const window = Math.max(windowMin, Math.floor(this.#settings.maxBufferedBytes / topicsCount));
    return new TopicReader({ ...selection, ...this.#settings }, window, this.#context, this.#inbox);
  }

  async ready(): Promise<void> {
    await Promise.all(this.#readers.map((reader) => reader.ready()));
    if (this.#connectionError !== undefined) throw this.#connectionError;
  }

  /** Resolves once the server has ended all subscriptions. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#closing.abort();
    this.#stopListening();
    this.#pushReader = undefined;
    this.#inbox.notify();
    await Promise.all(this.#readers.map((reader) => reader.close()));
  }

  /** Returns the next non-empty batch, or undefined when consumption has ended. */
  async next(): Promise<DecodedBatch | undefined> {
    for (;;) {
      if (this.#isClosed) return undefined;
      const pushReader = this.#pushReader;
      // Wait for all subscriptions before the first record, so that positions taken after it cover all partitions.
      if (!this.#isStarted) {
        await Promise.all(this.#readers.map(({ started }) => started));
        this.#isStarted = true;
      } else if (pushReader === undefined) {
        if (!(await this.#advance())) return undefined;
      } else if (pushReader.isExhausted) {
        this.#pushReader = undefined;
        pushReader.release();
        this.#hooks.onPushEnd?.();
      } else {
        const current = await pushReader.next(this.#settings.onSkip, this.#prepare).catch(this.#handleReadError);
        if (current === undefined) continue;
        if (this.#hooks.group) await this.#hooks.group.admit(current);
        // The consumer may have been closed or reassigned meanwhile.
        if (this.#pushReader === pushReader) return current;
      }
    }
  }

  readonly #prepare = (records: StoredRecords) => prepareFor(records.raw(), this.#settings, this.#closing.signal);

  /**
   * Handles a batch that could not be read, for example because its schema could not be fetched. Unless the batch is corrupt, the
   * `PushReader` keeps it for the next call. A group member reports a retriable error and tries again after a pause. Any other
   * error is thrown to the application.
   */
  readonly #handleReadError = async (error: MillraceError): Promise<undefined> => {
    const { group } = this.#hooks;
    if (this.#isClosed) return;
    if (!group || !error.retriable) throw error;
    group.onError(error);
    await sleep(this.#context.clock, prepareRetryMs);
  };

  /** Processes the next inbox item, or waits for one. Returns false if nothing more will arrive. */
  async #advance(): Promise<boolean> {
    for (const reader of this.#readers) reader.resumeAfterError();
    const { group } = this.#hooks;
    const item = this.#inbox.take();
    if (item === undefined) {
      if (this.#connectionError !== undefined) throw this.#connectionError;
      if (!group && this.#readers.every(({ isFinished }) => isFinished)) return false;
      await this.#inbox.waitForItem();
      group?.onWaited();
    } else if (item.kind === 'push') {
      this.#pushReader = new PushReader(item, this.#context);
    } else if (item.kind === 'skip') {
      // The offsets up to `end` hold no records for this consumer, so only its position moves.
      const { partition: reader, generation, end } = item;
      if (reader.generation !== generation) return true;
      reader.delivered = end;
      const { topic, partition } = reader;
      this.#settings.onSkip?.({ topic, partition, nextOffset: end.offset, highWatermark: end.offset });
      this.#hooks.onPushEnd?.();
    } else if (item.onReached()) {
      if (item.kind === 'event') this.#settings.onEvent(item.event);
      else if (group && item.error.retriable) group.onError(item.error);
      else throw item.error;
    }
    return true;
  }
}
