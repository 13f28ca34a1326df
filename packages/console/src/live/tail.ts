import type { Client, Consumer, ConsumerEvent, RawBatch, Skip } from '@millrace/client';
import { batch, type ReadonlySignal, signal } from '@preact/signals';
import { eventText } from '../tail/event-text.js';
import { type Filter, parseFilter } from '../tail/filter.js';
import type { From } from '../tail/jump.js';
import { initialState, mayRead, nextState, pageCapacity, type ReadEvent, type ReadState } from '../tail/reading.js';
import { type Row, rowOf, type SourceRecord, sourceOf } from '../tail/row.js';
import { RowBuffer } from '../tail/row-buffer.js';
import { Sampler } from '../tail/sampler.js';
import { nextRecord } from '../tail/scanned-records.js';
import { codeOf, messageOf } from './loaded.js';
import { readNewestRows } from './newest-rows.js';
import { nextFrame } from './polling.js';
import { RecordDecoder } from './schemas.js';
import { resolveStartPositions } from './start-positions.js';

export interface TailCounts {
  /** Records received since reading started. */
  readonly received: number;
  /** Received records that match the filter. */
  readonly matched: number;
  /** Matching records that were added to the list. */
  readonly shown: number;
  /** Consumer lag across the partitions being read, as of the last batch. */
  readonly behind: number;
}

export const rowLimits = { countMax: 5_000, sizeMax: 32 * 1024 * 1024 } as const;
/** At most 1,000 rows per second, which is more than anyone can read and still cheap to render. */
const sampling = { windowMs: 200, admittedMax: 200, indicatorMs: 2_000 } as const;
const bufferSizeMax = 4 * 1024 * 1024;
/** Maximum records to process before the page gets a chance to render. */
const chunkMax = 2_000;
const workMsMax = 8;
const corruptBatchesMax = 100;
const noCounts: TailCounts = { received: 0, matched: 0, shown: 0, behind: 0 };

/**
 * Tails a topic, live or from a position in the log. Memory is bounded: rows by the row buffer, and unprocessed records by
 * the consumer's credit. Observers are notified at most once per frame.
 */
export class Tail {
  readonly topic: string;
  readonly rows = new RowBuffer(rowLimits);
  readonly decoder = new RecordDecoder();
  readonly #client: Client;
  #sampler = new Sampler(sampling);
  readonly #reading = signal<ReadState>(initialState);
  readonly #counts = signal(noCounts);
  readonly #isSampling = signal(false);
  readonly #renderVersion = signal(0);
  readonly #from = signal<From>('end');
  readonly #partition = signal<number | undefined>(undefined);
  #pendingCounts = noCounts;
  readonly #behind = new Map<number, number>();
  #filter: Filter = parseFilter('');
  #generation = 0;
  #consumer: Consumer | undefined;
  /** Cancels the read of the newest existing records. */
  #newestRead: AbortController | undefined;
  #wake: (() => void) | undefined;
  #isRenderScheduled = false;
  #isIndicatorTimerArmed = false;
  #lastYieldAt = 0;

  constructor(client: Client, topic: string) {
    this.#client = client;
    this.topic = topic;
  }

  get reading(): ReadonlySignal<ReadState> {
    return this.#reading;
  }

  get counts(): ReadonlySignal<TailCounts> {
    return this.#counts;
  }

  /** Whether records are being skipped because they arrive faster than they can be shown. */
  get isSampling(): ReadonlySignal<boolean> {
    return this.#isSampling;
  }

  /** Incremented when the rows change, at most once per frame. */
  get renderVersion(): ReadonlySignal<number> {
    return this.#renderVersion;
  }

  /** The position where reading started. */
  get from(): ReadonlySignal<From> {
    return this.#from;
  }

  /** The single partition being read, or undefined for all. */
  get partition(): ReadonlySignal<number | undefined> {
    return this.#partition;
  }

  /** Restarts reading at a new position and discards the current rows. */
  jump(from: From, partition: number | undefined): void {
    this.#stop();
    this.rows.clear();
    this.#sampler = new Sampler(sampling);
    this.#behind.clear();
    this.#pendingCounts = noCounts;
    batch(() => {
      this.#from.value = from;
      this.#partition.value = partition;
      this.#reading.value = initialState;
    });
    this.#scheduleRender();
    const generation = this.#generation;
    this.#read(generation, from, partition).catch((error: unknown) => {
      if (generation === this.#generation) this.#dispatch({ type: 'failed', why: messageOf(error) });
    });
  }

  /** Applies a filter to the current rows and to future records. Records that an earlier filter excluded are not restored. */
  setFilter(query: string): void {
    const previousKeys = JSON.stringify(this.#filter.keys);
    this.#filter = parseFilter(query, this.decoder.textOf);
    if (JSON.stringify(this.#filter.keys) !== previousKeys) this.#consumer?.setFilter(this.#filter.keys);
    const received = this.rows.count;
    this.rows.retain((row) => this.#passesFilter(row));
    this.#pendingCounts = { ...noCounts, received, matched: this.rows.count, shown: this.rows.count };
    this.#scheduleRender();
  }

  pause(): void {
    this.#dispatch({ type: 'pause' });
  }

  /** Resumes after a pause, or loads the next page. */
  resume(): void {
    this.#dispatch({ type: 'continue' });
  }

  close(): void {
    this.#stop();
  }

  #stop(): void {
    this.#generation++;
    this.#newestRead?.abort();
    this.#wake?.();
    this.#consumer?.close().catch(() => undefined);
    this.#consumer = undefined;
  }

  #dispatch(event: ReadEvent): void {
    this.#reading.value = nextState(this.#reading.value, event);
    this.#wake?.();
    this.#scheduleRender();
  }

  async #read(generation: number, from: From, partition: number | undefined): Promise<void> {
    const places = await resolveStartPositions(this.#client.admin, this.topic, from, partition);
    if (generation !== this.#generation) return;
    for (const { partition: number, why } of places.notes) this.rows.push({ kind: 'event', partition: number, text: why });
    const partitions = places.partitions ?? (partition === undefined ? undefined : [partition]);
    const consumer = this.#client.consumer({
      topics: [{ topic: this.topic, from: places.from, ...(partitions === undefined ? {} : { partitions }) }],
      filter: this.#filter.keys,
      maxBufferedBytes: bufferSizeMax,
      onEvent: (event) => this.#handleEvent(generation, event),
      onSkip: (skip) => this.#handleSkip(generation, skip),
    });
    this.#consumer = consumer;
    await consumer.ready();
    if (generation !== this.#generation) return;
    if (from === 'end') await this.#showNewest(consumer);
    if (generation !== this.#generation) return;
    this.#dispatch({ type: 'opened', places: places.places });
    await this.#readAll(generation, consumer);
    if (generation === this.#generation) this.#dispatch({ type: 'ended', why: 'The topic was deleted.' });
  }

  /** Shows the last records before the position of a consumer that has just subscribed at the end. */
  async #showNewest(consumer: Consumer): Promise<void> {
    this.#newestRead = new AbortController();
    const { signal } = this.#newestRead;
    const rows = await readNewestRows(this.#client, this.topic, consumer.positions().get(this.topic) ?? new Map(), signal);
    const records = rows.filter((row) => row.kind === 'record');
    await this.#loadSchemas(records.map(sourceOf));
    if (signal.aborted) return;
    const kept = rows.filter((row) => this.#passesFilter(row));
    for (const row of kept) this.rows.push(row);
    const matched = kept.length - (rows.length - records.length);
    this.#pendingCounts = { ...noCounts, received: records.length, matched, shown: matched };
  }

  /** A filter needs the schemas before it tests the records. Without one, the list does not wait for the registry. */
  async #loadSchemas(records: readonly SourceRecord[]): Promise<void> {
    const loading = this.decoder.load(records);
    if (!this.#filter.isEmpty) await loading;
  }

  #passesFilter(row: Row): boolean {
    return row.kind === 'event' || this.#filter.matches(sourceOf(row));
  }

  /** Reads until the consumer ends. A corrupt batch is shown as an event and skipped, but too many of them fail the read. */
  async #readAll(generation: number, consumer: Consumer): Promise<void> {
    for (let corruptCount = 0; ; corruptCount++) {
      try {
        for await (const each of consumer.rawBatches()) {
          await this.#processBatch(generation, each);
          if (generation !== this.#generation) return;
        }
        return;
      } catch (error) {
        if (generation !== this.#generation) return;
        if (codeOf(error) !== 'corrupt-data' || corruptCount >= corruptBatchesMax) throw error;
        this.rows.push({ kind: 'event', partition: -1, text: messageOf(error) });
        this.#scheduleRender();
      }
    }
  }

  /** Decodes a batch in chunks, so that its size does not determine memory use. */
  async #processBatch(generation: number, raw: RawBatch): Promise<void> {
    for (let next = nextRecord(raw); next !== undefined && generation === this.#generation; ) {
      const records: SourceRecord[] = [];
      for (; next !== undefined && records.length < chunkMax; next = nextRecord(raw)) records.push(next);
      await this.#loadSchemas(records);
      await this.#processChunk(generation, raw, records, next?.offset ?? raw.nextOffset);
    }
  }

  async #processChunk(
    generation: number,
    { partition, highWatermark }: RawBatch,
    records: readonly SourceRecord[],
    nextOffset: number,
  ): Promise<void> {
    for (let from = 0; from < records.length; ) {
      while (!mayRead(this.#reading.value) && generation === this.#generation) await this.#waitForStateChange();
      if (generation !== this.#generation) return;
      const capacity = pageCapacity(this.#reading.value);
      const { end, shown } = this.#show(records, from, capacity);
      from = end;
      const next = records[end]?.offset ?? nextOffset;
      this.#behind.set(partition, Math.max(0, highWatermark - next));
      if (capacity !== undefined) this.#dispatch({ type: 'batch', partition, nextOffset: next, shown });
      this.#scheduleRender();
      await this.#yieldIfNeeded();
    }
  }

  /** Adds records starting at index `from` to the list: up to `capacity` of them, or a sample if `capacity` is undefined. */
  #show(records: readonly SourceRecord[], from: number, capacity: number | undefined) {
    const matching: number[] = [];
    let end = from;
    for (; end < records.length && matching.length < (capacity ?? chunkMax); end++) {
      const record = records[end];
      if (record !== undefined && this.#filter.matches(record)) matching.push(end);
    }
    const picked =
      capacity === undefined ? this.#sampler.pick(matching.length, performance.now()).map((at) => matching[at]) : matching;
    for (const index of picked) {
      const record = index === undefined ? undefined : records[index];
      if (record !== undefined) this.rows.push(rowOf(record));
    }
    const { received, matched, shown, behind } = this.#pendingCounts;
    this.#pendingCounts = {
      received: received + end - from,
      matched: matched + matching.length,
      shown: shown + picked.length,
      behind,
    };
    return { end, shown: picked.length };
  }

  /** Resolves on the next change of the reading state. */
  #waitForStateChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  /** Yields to the browser once the time slice is used up, so that the page stays responsive. */
  async #yieldIfNeeded(): Promise<void> {
    if (performance.now() - this.#lastYieldAt < workMsMax) return;
    await nextFrame();
    this.#lastYieldAt = performance.now();
  }

  #handleEvent(generation: number, event: ConsumerEvent): void {
    if (generation !== this.#generation) return;
    this.rows.push({ kind: 'event', partition: event.partition, text: eventText(event) });
    const nextOffset = offsetSkippedTo(event);
    if (nextOffset !== undefined) this.#dispatch({ type: 'batch', partition: event.partition, nextOffset, shown: 0 });
    this.#scheduleRender();
  }

  /** A partition can end with a transaction marker, or with records that were aborted or compacted away. */
  #handleSkip(generation: number, { partition, nextOffset, highWatermark }: Skip): void {
    if (generation !== this.#generation) return;
    this.#behind.set(partition, Math.max(0, highWatermark - nextOffset));
    this.#dispatch({ type: 'batch', partition, nextOffset, shown: 0 });
  }

  #scheduleIndicatorRefresh(): void {
    this.#isIndicatorTimerArmed = true;
    setTimeout(() => {
      this.#isIndicatorTimerArmed = false;
      this.#scheduleRender();
    }, sampling.indicatorMs);
  }

  #scheduleRender(): void {
    if (this.#isRenderScheduled) return;
    this.#isRenderScheduled = true;
    nextFrame().then(() => {
      this.#isRenderScheduled = false;
      const behind = [...this.#behind.values()].reduce((sum, each) => sum + each, 0);
      const isSampling = this.#sampler.isSampling(performance.now());
      batch(() => {
        this.#counts.value = { ...this.#pendingCounts, behind };
        this.#isSampling.value = isSampling;
        this.#renderVersion.value++;
      });
      // Schedule a refresh, because if the stream stops no record would arrive to clear the sampling indicator.
      if (isSampling && !this.#isIndicatorTimerArmed) this.#scheduleIndicatorRefresh();
    });
  }
}

/**
 * The offset that an event skips a partition to. The end that the partition had when reading started may never be reached,
 * because the records before it were removed or belong to a different log.
 */
function offsetSkippedTo(event: ConsumerEvent): number | undefined {
  switch (event.type) {
    case 'offset-out-of-range':
      return event.offset;
    case 'truncated':
    case 'topic-recreated':
    case 'partition-removed':
      return Number.POSITIVE_INFINITY;
    default:
      return undefined;
  }
}
