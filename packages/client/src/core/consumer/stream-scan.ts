import { sleep } from '@millrace/common/async';
import { topicIdOf } from '@millrace/protocol/ids';
import type { Context } from '../context.js';
import { fromTopicError, MillraceError, UnknownTopicError } from '../errors.js';
import { requestOffsets } from '../lookups.js';
import { type ConsumerRecord, rawRecord } from './batch.js';
import { BatchSource } from './batch-source.js';
import type { ConsumerEvent } from './events.js';
import { type HistoryPosition, readPage } from './history.js';
import type { ConsumerSettings, Selection } from './options.js';
import type { TopicReader } from './topic-reader.js';

/** The scan only prepares the deserializers. Its listener gets bytes. */
export type ScanOptions = Selection & Omit<ConsumerSettings, 'onEvent'>;

export interface ScanListener {
  onRecord(record: ConsumerRecord): void;
  /** Everything that was readable when the scan began, or at the last `onBehind`, has been read. */
  onCaughtUp(): void;
  /** The link, the node or a partition has failed, so records may be missing. */
  onBehind(): void;
  onRetry(error: MillraceError): void;
  /** The scan has failed, and a new one would fail too. The listener must close it. */
  onFailed(error: unknown): void;
}

const retryMs = 500;

/** Events after which the offsets that a check waits for may never be reached. */
const movingEvents: readonly ConsumerEvent['type'][] = ['truncated', 'topic-recreated', 'partition-removed'];

/**
 * Reads a topic for `useStream`, and reports when it has caught up or fallen behind. To find out, a check looks up the last stable
 * offsets and waits until they are reached.
 */
export class StreamScan {
  readonly #context: Context;
  readonly #topic: string;
  readonly #options: ScanOptions;
  readonly #listener: ScanListener;
  readonly #source: BatchSource;
  readonly #reader: TopicReader;
  readonly #stopListening: () => void;
  readonly #closing = new AbortController();
  #isClosed = false;
  #isRecreated = false;
  /** Counts the checks, so that a lookup is repeated if another check began meanwhile. */
  #checksCount = 0;
  #isLookingUp = false;
  /** The partitions that have not reached the offsets of the current check yet. */
  #pending: { readonly topicId: string | undefined; readonly ends: Map<number, number> } | undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(context: Context, options: ScanOptions, listener: ScanListener) {
    const { connection } = context;
    this.#context = context;
    this.#topic = options.topic;
    this.#options = options;
    this.#listener = listener;
    const onPushEnd = () => this.#advance();
    this.#source = new BatchSource(context, { ...options, onEvent: (event) => this.#handleEvent(event) }, { onPushEnd }, [
      options,
    ]);
    this.#reader = this.#source.readers[0] as TopicReader;
    this.#stopListening = connection.listen({ onStall: () => this.#fallBehind(), onLost: () => this.#fallBehind() });
    void this.#read();
    void this.#check();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#closing.abort();
    this.#stopListening();
    this.#cancelTimer();
    await this.#source.close();
  }

  /** Whether the topic may have records before the scan's start. */
  get mayHaveOlder(): boolean {
    return this.#reader.hasOlder ?? this.#options.from !== 'beginning';
  }

  /** The position before these records, which must be the last that the scan has delivered in their partitions. */
  positionBefore(records: readonly Pick<ConsumerRecord, 'partition' | 'offset'>[]): HistoryPosition | undefined {
    const { partitions } = this.#reader;
    const topicId = partitions.get(0)?.delivered?.topicId;
    const offsets = Array.from({ length: partitions.size }, (_, at) => partitions.get(at)?.delivered?.offset ?? 0);
    for (const { partition, offset } of records) offsets[partition] = Math.min(offset, offsets[partition] ?? 0);
    return topicId === undefined || this.#isRecreated ? undefined : { topicId, offsets };
  }

  async readBefore(position: HistoryPosition, limit: number) {
    const query = { topic: this.#topic, filter: this.#options.filter, limit, before: position };
    const { batches, before } = await readPage(this.#context, query, this.#options, this.#closing.signal);
    return { records: batches.flatMap((batch) => [...batch.raw()]), before };
  }

  #fallBehind(): void {
    this.#listener.onBehind();
    void this.#check();
  }

  async #check(): Promise<void> {
    this.#checksCount++;
    this.#pending = undefined;
    this.#cancelTimer();
    if (this.#isLookingUp) return;
    this.#isLookingUp = true;
    while (!this.#isClosed && this.#pending === undefined) {
      const checksCount = this.#checksCount;
      try {
        // A stream waits for a missing topic, whereas the lookup fails.
        await this.#source.ready();
        const { topicId, offsets } = await requestOffsets(this.#context, { topic: this.#topic });
        for (const { partition, error } of offsets) if (error !== null) throw fromTopicError(error, this.#topic, partition);
        const ends = new Map(offsets.map(({ partition, offset }) => [partition, offset]));
        // An isolated node may report an old end of the partition.
        if (this.#context.connection.isNodeIsolated) await sleep(this.#context.clock, retryMs);
        else if (checksCount === this.#checksCount) this.#pending = { topicId: topicIdOf(topicId), ends };
      } catch (error) {
        await this.#pauseOrFail(error);
      }
    }
    this.#isLookingUp = false;
    this.#requestProgress(this.#context.retryBackoff.initialMs);
    this.#advance();
  }

  /** A filtered subscription reports only as far as the node has read, so the request is repeated until the check completes. */
  #requestProgress(delayMs: number): void {
    const { clock, retryBackoff } = this.#context;
    if (this.#isClosed) return;
    this.#cancelTimer = clock.after(delayMs, () => {
      this.#reader.requestProgress();
      this.#requestProgress(Math.min(2 * delayMs, retryBackoff.maxMs));
    });
  }

  async #read(): Promise<void> {
    while (!this.#isClosed) {
      try {
        const batch = await this.#source.next();
        if (batch === undefined) return;
        batch.partition.delivered = batch.end;
        const read = batch.records.reader();
        for (let record = read(); record !== undefined && !this.#isClosed; record = read())
          this.#listener.onRecord(rawRecord(record, batch.partition));
      } catch (error) {
        this.#fallBehind();
        await this.#pauseOrFail(error);
      }
    }
  }

  async #pauseOrFail(error: unknown): Promise<void> {
    if (this.#isClosed) return;
    if (!(error instanceof MillraceError && error.retriable)) return this.#listener.onFailed(error);
    this.#listener.onRetry(error);
    await sleep(this.#context.clock, retryMs);
  }

  /** Completes the pending check if every partition has reached its offset. */
  #advance(): void {
    if (this.#pending === undefined) return;
    const { ends, topicId } = this.#pending;
    for (const [partition, end] of ends) {
      const position = this.#reader.partitions.get(partition)?.delivered;
      if (position !== undefined && position.topicId !== topicId) return void this.#check();
      if (position === undefined || position.offset < end) return;
      ends.delete(partition);
    }
    this.#pending = undefined;
    this.#cancelTimer();
    this.#listener.onCaughtUp();
  }

  #handleEvent({ type }: ConsumerEvent): void {
    this.#isRecreated ||= type === 'topic-recreated';
    if (type === 'topic-deleted')
      this.#listener.onFailed(new UnknownTopicError('topic-deleted', `topic '${this.#topic}' was deleted`));
    else if (type === 'partition-failed') this.#fallBehind();
    else if (movingEvents.includes(type)) void this.#check();
    else this.#advance();
  }
}
