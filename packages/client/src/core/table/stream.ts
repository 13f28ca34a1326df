// Reads the newest records of a topic and all later ones, for the React hook `useStream` (react/stream.ts), which is the
// listener.
//
// The node serves a stream with the same protocol as a table (subscription.ts). It first sends a *load*: the newest matching
// records that it has in memory. Then it sends each new record, and says whether the stream is *live*, which means up to date.
// After a reconnect, or if the client is too slow, it sends another load, which replaces everything that the listener has.
//
// The node's memory may not reach back far enough. Say the stream wants 50 records, and the load has 20, which start at offset
// 900. The client then *completes* the load: it reads the other 30 from the log below 900, while new records go on arriving. The
// stream is not live before it has them.
//
// A later load may also reach back too far. Say the stream was opened with `from: 'end'` at offset 1000, and reconnects at 1010.
// The new load has the newest 50 records, from 960 on. The stream remembers that it started at 1000, and drops the 40 before
// that.

import { sleep } from '@millrace/common/async';
import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { StreamLoad } from '@millrace/protocol/proto/generated/messages';
import { type ConsumerRecord, rawRecord } from '../consumer/batch.js';
import { BatchSource } from '../consumer/batch-source.js';
import { type HistoryPosition, readPage } from '../consumer/history.js';
import { wireIsolation } from '../consumer/isolation.js';
import { listOffsets } from '../consumer/lookups.js';
import type { ConsumerSettings, Selection } from '../consumer/options.js';
import { isLast } from '../consumer/positions.js';
import type { TopicReader } from '../consumer/topic-reader.js';
import { retryDelayMs } from '../context.js';
import { MillraceError, UnknownTopicError } from '../errors.js';
import type { TableLink } from './link.js';
import { Liveness, type TableStatus } from './liveness.js';
import { type RowRecord, TableSubscription, type Update } from './subscription.js';

/**
 * The listener gets records as bytes, and deserializes them itself. The stream only runs the deserializers' asynchronous
 * `prepare` step beforehand. With `sampleMs`, a load has one record for each key in each interval of that length.
 */
export interface StreamSettings extends Pick<Selection, 'topic' | 'from' | 'filter'>, ConsumerSettings {
  /** If set, a load has only the records of this many last milliseconds. */
  readonly windowMs: number | undefined;
  /** How many of the newest records the listener keeps at present. */
  limit(): number;
  /** The cluster's time. */
  nowMs(): number;
}

export interface StreamListener {
  /** A load begins, and its records replace all earlier ones. They come in any order until `onLoaded`. */
  onReset(): void;
  onRecord(record: ConsumerRecord | RowRecord): void;
  onLoaded(): void;
  onStatus(status: TableStatus): void;
  onRetry(error: MillraceError): void;
  /** The stream has failed, and a new one would fail too. The listener must close it. */
  onFailed(error: unknown): void;
}

const countMax = 2 ** 32 - 1;
/** How often `#consume` asks the node how far it has read. */
const progressMs = 200;

export class Stream {
  /** Whether the topic may have records before those of the last load. */
  mayHaveOlder = false;
  readonly #link: TableLink;
  readonly #settings: StreamSettings;
  readonly #listener: StreamListener;
  readonly #liveness: Liveness;
  readonly #closing = new AbortController();
  #status: TableStatus = 'loading';
  #topicId: TopicId | undefined;
  /**
   * For each partition, the offset at which the stream starts. Records before it are dropped from later loads. Empty if there is
   * no such limit, and undefined until `from` has been resolved, which for `end` and `last` takes the first load.
   */
  #starts: readonly number[] | undefined;
  /** The cluster's time at the end of the first load. */
  #loadedMs = Number.POSITIVE_INFINITY;
  /** For each partition, the offset after the last record that the node has sent, or else the start of the load. */
  #ends: number[] = [];
  /** Aborts the read from the log that completes the last load. Set only during that read. */
  #completing: AbortController | undefined;
  #failuresCount = 0;

  constructor(link: TableLink, settings: StreamSettings, listener: StreamListener) {
    this.#link = link;
    this.#settings = settings;
    this.#listener = listener;
    this.#liveness = new Liveness(link);
    if (settings.from === 'beginning' || settings.windowMs !== undefined) this.#starts = [];
    void this.#run();
  }

  close(): void {
    this.#closing.abort();
    this.#completing?.abort();
    this.#liveness.endHandover();
    this.#liveness.subscription?.stop();
  }

  /**
   * Returns the position from which `readOlder` reads what precedes `records`. In each partition, they must be the newest records
   * that the stream has delivered.
   */
  positionBefore(records: readonly Pick<ConsumerRecord, 'partition' | 'offset'>[]): HistoryPosition {
    const offsets = Array.from(this.#ends, (end) => end ?? 0);
    for (const { partition, offset } of records) offsets[partition] = Math.min(offset, offsets[partition] ?? 0);
    return { topicId: this.#topicId as TopicId, offsets };
  }

  /** Reads a page of older records. It moves the stream's start back, so that later loads do not drop them. */
  async readOlder(position: HistoryPosition, limit: number) {
    const page = await this.#readPage(position, limit, this.#closing.signal);
    this.#starts = this.#starts?.map((start, partition) => Math.min(start, page.before?.offsets[partition] ?? 0));
    return page;
  }

  async #readPage(position: HistoryPosition, limit: number, signal: AbortSignal) {
    const { topic, filter } = this.#settings;
    const { batches, before } = await readPage(
      this.#link.context,
      { topic, filter, limit, before: position },
      this.#settings,
      signal,
    );
    return { records: batches.flatMap((batch) => [...batch.raw()]), before };
  }

  /** How many records a load should have. */
  #countOf(isFirst: boolean): number {
    const { from, sampleMs, limit } = this.#settings;
    if (isFirst) return isLast(from) ? Math.min(from.last, countMax) : 0;
    return sampleMs === undefined ? Math.min(limit(), countMax) : countMax;
  }

  /** Opens the stream on the node, and again after each temporary failure. It also waits for a topic that does not exist yet. */
  async #run(): Promise<void> {
    const [{ signal }, { context }] = [this.#closing, this.#link];
    while (!signal.aborted) {
      try {
        await this.#subscribe();
      } catch (error) {
        if (signal.aborted) return;
        const isMissing = error instanceof UnknownTopicError && error.code === 'unknown-topic';
        if (isMissing && this.#status !== 'loading')
          return this.#listener.onFailed(new UnknownTopicError('topic-deleted', `topic '${this.#settings.topic}' was deleted`));
        if (!(error instanceof MillraceError) || !(error.retriable || isMissing)) return this.#listener.onFailed(error);
        if (error.code === 'connection-lost') continue;
        this.#interrupt();
        this.#listener.onRetry(error);
        await sleep(context.clock, retryDelayMs(context, error, this.#failuresCount++), signal);
      }
    }
  }

  async #subscribe(): Promise<void> {
    const { topic, from, filter, windowMs, sampleMs } = this.#settings;
    if (this.#starts === undefined && from !== 'end' && !isLast(from)) {
      const listed = await listOffsets(this.#link.context, topic, from, [], this.#settings);
      this.#closing.signal.throwIfAborted();
      for (const { error } of listed) if (error !== undefined) throw error;
      this.#starts = listed.toSorted((one, other) => one.partition - other.partition).map(({ offset }) => offset);
    }
    const subscription = new TableSubscription(this.#link, this.#settings, {
      onOpened: ({ topicId }) => {
        // All records of a recreated topic are new.
        if ((this.#topicId ?? topicIdOf(topicId)) !== topicIdOf(topicId)) this.#starts = [];
        this.#topicId = topicIdOf(topicId);
      },
      onUpdate: (update) => this.#apply(update),
      onLinkChanged: () => this.#updateStatus(),
      onLost: (isHandover) => (isHandover ? this.#liveness.startHandover(() => this.#interrupt()) : this.#interrupt()),
    });
    this.#liveness.subscription = subscription;
    const counts = { firstCount: this.#countOf(this.#starts === undefined), laterCount: this.#countOf(false) };
    const stream = { ...counts, windowMs, sampleMs, headers: filter?.headers, isolation: wireIsolation(this.#settings) };
    await subscription.run({ topic, keys: filter?.keys, stream }).finally(() => this.#completing?.abort());
  }

  #interrupt(): void {
    this.#liveness.interrupt();
    this.#updateStatus();
  }

  #apply(update: Update): void {
    const { message, records, streamLoad } = update;
    if (streamLoad !== null) {
      this.#ends = [...streamLoad.starts];
      this.mayHaveOlder = streamLoad.hasOlder;
      this.#listener.onReset();
    }
    for (const record of records) {
      this.#ends[record.partition] = record.offset + 1;
      this.#deliver(record);
    }
    if (streamLoad !== null) this.#complete(streamLoad, records.length);
    if (this.#liveness.onUpdate(update) && !(message.isPartial && this.#status === 'loading')) this.#updateStatus(true);
  }

  #deliver(record: ConsumerRecord | RowRecord): void {
    // Drops a record from before the stream's start, unless it was written after the first load. A log that was truncated, as
    // after an unclean election, reuses those offsets for new records.
    if (record.offset < (this.#starts?.[record.partition] ?? 0) && record.timestamp <= this.#loadedMs) this.mayHaveOlder = true;
    else this.#listener.onRecord(record);
  }

  /**
   * Reads the records that a load lacks from the log, if there are any, and then calls `onLoaded`. The load has `count` records.
   */
  #complete({ starts, hasOlder }: StreamLoad, count: number): void {
    const lowest = [...starts];
    const completing = new AbortController();
    const onRecord = (record: ConsumerRecord) => {
      if (completing.signal.aborted || record.offset >= (starts[record.partition] ?? 0)) return;
      lowest[record.partition] = Math.min(record.offset, lowest[record.partition] as number);
      this.#deliver(record);
    };
    const finish = () => {
      if (completing.signal.aborted) return;
      [this.#completing, this.#failuresCount] = [undefined, 0];
      this.#starts = (this.#starts ?? lowest).map((start, partition) => Math.min(start, this.#ends[partition] ?? start));
      this.#loadedMs = Math.min(this.#loadedMs, this.#settings.nowMs());
      this.#listener.onLoaded();
    };
    this.#completing?.abort();
    this.#completing = completing;
    const missingCount = this.#countOf(this.#starts === undefined) - count;
    const isAfterStart = starts.some((start, partition) => start > (this.#starts?.[partition] ?? 0));
    if (!hasOlder || missingCount <= 0 || !isAfterStart) return void finish();
    this.#readMissing(starts, missingCount, onRecord, completing.signal)
      .then(finish)
      .then(
        () => this.#updateStatus(true),
        (error: unknown) => completing.signal.aborted || this.#liveness.subscription?.stop(error),
      );
  }

  async #readMissing(ends: readonly number[], count: number, onRecord: (record: ConsumerRecord) => void, signal: AbortSignal) {
    const { windowMs, sampleMs, isolation } = this.#settings;
    // One backward read (a page of history) is enough in most cases. But it cannot sample, return uncommitted records or stop at
    // a timestamp, so those options need a temporary consumer that reads forward.
    if ((windowMs ?? sampleMs) !== undefined || isolation === 'read_uncommitted') return this.#consume(ends, onRecord, signal);
    const { records, before } = await this.#readPage({ topicId: this.#topicId as TopicId, offsets: ends }, count, signal);
    if (!signal.aborted) this.mayHaveOlder = before !== undefined;
    for (const record of records) onRecord(record);
  }

  #consumerStart(): Pick<Selection, 'from' | 'positions'> {
    const { from, windowMs, sampleMs, nowMs } = this.#settings;
    const positions = new Map();
    if (windowMs !== undefined) return { from: { time: Math.max(0, nowMs() - windowMs) }, positions };
    if (this.#starts === undefined) return { from, positions };
    if (sampleMs === undefined) return { from: { last: this.#countOf(false) }, positions };
    return { from: 'beginning', positions: new Map(this.#starts.map((offset, partition) => [partition, { offset }])) };
  }

  /** Runs a temporary consumer until every partition has reached its offset in `ends`. */
  async #consume(ends: readonly number[], onRecord: (record: ConsumerRecord) => void, signal: AbortSignal): Promise<void> {
    const { context } = this.#link;
    const closeAtEnd = () => {
      const isAtEnd = ends.every((end, partition) => (reader.partitions.get(partition)?.delivered?.offset ?? 0) >= end);
      if (isAtEnd || signal.aborted) void source.close();
    };
    const selection = { ...this.#settings, ...this.#consumerStart() };
    const source = new BatchSource(context, selection, { onPushEnd: closeAtEnd }, [selection]);
    const reader = source.readers[0] as TopicReader;
    // With a filter, the last records before `ends` may not match, so nothing arrives to show that the consumer has passed them.
    // The node reports its position only when asked.
    const poll = () => {
      cancelPoll = context.clock.after(progressMs, poll);
      reader.requestProgress();
      closeAtEnd();
    };
    let cancelPoll = context.clock.after(progressMs, poll);
    void reader.started.then(closeAtEnd);
    try {
      for (let batch = await source.next(); batch !== undefined; batch = await source.next()) {
        batch.partition.delivered = batch.end;
        const read = batch.records.reader();
        for (let record = read(); record !== undefined; record = read()) onRecord(rawRecord(record, batch.partition));
      }
    } finally {
      cancelPoll();
      void source.close();
    }
  }

  #updateStatus(hasLoad = this.#status !== 'loading'): void {
    if (!hasLoad || (this.#status === 'loading' && this.#completing !== undefined)) return;
    const status = this.#completing === undefined ? this.#liveness.statusAfter(this.#status) : 'stale';
    if (status === this.#status) return;
    this.#status = status;
    this.#listener.onStatus(status);
  }
}
