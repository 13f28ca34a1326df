import type { Client, Consumer, ConsumerEvent, Skip } from '@millrace/client';
import type { SearchGap, SearchPage } from '@millrace/client/admin';
import { type RawBatch, rawBatches } from '@millrace/client/low-level';
import { parseQuery } from '@millrace/protocol/record-query';
import { batch, signal } from '@preact/signals';
import { count } from '../format/numbers.js';
import { eventText } from '../tail/event-text.js';
import { nextRecord, type Row, rowOf, rowOfFound, type SourceRecord, sizeOf, sourceOf } from '../tail/row.js';
import { RowBuffer } from '../tail/row-buffer.js';
import { Sampler } from '../tail/sampler.js';
import type { Counts, Phase, ReadState, SearchCounts } from '../tail/summary.js';
import { liveView, type RecordsView, searchOf } from '../tail/view.js';
import { codeOf, messageOf } from './loaded.js';
import { nextFrame } from './polling.js';
import { RecordDecoder } from './schemas.js';
import { type Direction, Search } from './search.js';

export interface TailCounts extends Counts {
  /** Consumer lag across the partitions being read, as of the last batch. */
  readonly behind: number;
}

export const rowLimits = { countMax: 5_000, sizeMax: 32 * 1024 * 1024 } as const;
/** How many stored records are listed before the user must ask for more. A live view starts with the `newest`. */
const pageCounts = { records: 1_000, versions: 100, newest: 200 } as const;
/** The most bytes in one page of records. It is half of the list's memory limit, so that a page always fits in the list. */
const pageSizeMax = rowLimits.sizeMax / 2;
const gapsMax = 100;
/** At most 1,000 rows per second, which is more than anyone can read and still cheap to render. */
const sampling = { windowMs: 200, admittedMax: 200, indicatorMs: 2_000 } as const;
const bufferSizeMax = 4 * 1024 * 1024;
/** Maximum records to process before the page gets a chance to render. */
const chunkMax = 2_000;
const workMsMax = 8;
const corruptBatchesMax = 100;
const noCounts: TailCounts = { received: 0, matched: 0, shown: 0, behind: 0 };

const noSearch: SearchCounts = { found: 0, undecoded: 0, progress: undefined };

/**
 * Fills the record list: with pages of stored records, which the node searches and merges by time, and with live records. Live
 * records are sampled if they arrive too fast. Memory is bounded: rows by the row buffer, and unprocessed records by the
 * consumer's credit. Observers of the rows are notified at most once per frame.
 */
export class Tail {
  readonly topic: string;
  readonly rows = new RowBuffer(rowLimits);
  readonly decoder = new RecordDecoder();
  readonly #client: Client;
  /**
   * The rows of a live view, including those that its query hides. A query that is being typed hides most of them for a moment.
   */
  readonly #liveRows = new RowBuffer(rowLimits);
  #sampler = new Sampler(sampling);
  readonly reading = signal<ReadState>({ phase: { name: 'opening' }, isPaused: false });
  readonly counts = signal(noCounts);
  /** Whether records are being skipped because they arrive faster than they can be shown. */
  readonly isSampling = signal(false);
  /** Incremented when the rows change, at most once per frame. */
  readonly renderVersion = signal(0);
  readonly view = signal(liveView);
  readonly searchCounts = signal(noSearch);
  /** The parts of the topic that the list lacks because they could not be read. */
  readonly gaps = signal<readonly SearchGap[]>([]);
  /** The searches that continue the list at each end, and the number of the row at that end after their last page. */
  #ends: { [D in Direction]?: { readonly search: Search; number: number } } = {};
  /** Whether live reading has stopped for an older page. No search continues after the live rows. */
  #hasLeftLive = false;
  /** The direction of the last page. */
  #direction: Direction = 'forward';
  #pendingCounts = noCounts;
  readonly #behind = new Map<number, number>();
  #filter = parseQuery('');
  #generation = 0;
  #consumer: Consumer | undefined;
  #wake: (() => void) | undefined;
  #isRenderScheduled = false;
  #isIndicatorTimerArmed = false;
  #lastYieldAt = 0;

  constructor(client: Client, topic: string) {
    this.#client = client;
    this.topic = topic;
  }

  get direction(): Direction {
    return this.#direction;
  }

  /** Discards the rows and shows a view. If only the query of a live view changes, the rows are filtered instead. */
  open(view: RecordsView): void {
    const { at, partition, query } = this.view.peek();
    const isSameStream =
      at === 'live' && view.at === 'live' && partition === view.partition && this.reading.peek().phase.name === 'live';
    this.view.value = view;
    if (isSameStream && query !== view.query) {
      this.#setFilter(view.query);
      return;
    }
    this.stop();
    this.rows.clear();
    this.#liveRows.clear();
    this.#filter = parseQuery(view.query);
    this.#sampler = new Sampler(sampling);
    this.#pendingCounts = noCounts;
    this.#ends = {};
    this.#hasLeftLive = false;
    batch(() => {
      this.searchCounts.value = noSearch;
      this.gaps.value = [];
      this.#enter({ name: 'opening' });
    });
    this.#run((generation) => (view.at === 'live' ? this.#readLive(generation) : this.#readFirstPage(generation, view)));
  }

  /** Whether more stored records may lie beyond that end of the list. */
  hasMore(direction: Direction): boolean {
    const { phase } = this.reading.value;
    const isLive = this.#consumer !== undefined;
    if (phase.name === 'opening' || (isLive && (direction === 'forward' || !this.#filter.isEmpty))) return false;
    return this.#hasLostRows(direction) || this.#ends[direction]?.search.isDone === false;
  }

  /** Adds a page at one end of the list. If the rows at that end were evicted, it returns the view to open instead. */
  loadMore(direction: Direction): RecordsView | undefined {
    if (this.#hasLostRows(direction)) {
      const records = this.rows.toArray().filter((row) => row.kind === 'record');
      // The median of the rows at that end is safe from a few records that were written late. The new list overlaps this one.
      const times = (direction === 'forward' ? records.slice(-101) : records.slice(0, 101)).map(({ timestamp }) => timestamp);
      const time = Math.max(0, times.sort((a, b) => a - b)[times.length >> 1] ?? 0);
      return { ...this.view.value, at: direction === 'forward' ? { time } : { before: time + 1 } };
    }
    if (this.#consumer !== undefined) this.#hasLeftLive = true;
    this.stop();
    this.#run((generation) => this.#readPage(generation, direction));
    return undefined;
  }

  #hasLostRows(direction: Direction): boolean {
    const end = this.#ends[direction];
    if (direction === 'forward' && this.#hasLeftLive) return true;
    return end !== undefined && end.number !== (direction === 'forward' ? this.rows.end : this.rows.first);
  }

  /** Stops a search. The node keeps no state, so it has nothing to cancel, and `loadMore` continues. */
  cancel(): void {
    this.stop();
    this.#enter({ name: 'cancelled' });
  }

  /** Applies a query to the current rows and to future records. Live records that an earlier query excluded are not restored. */
  #setFilter(query: string): void {
    const previousKeys = JSON.stringify(this.#filter.keys);
    this.#filter = parseQuery(query);
    if (JSON.stringify(this.#filter.keys) !== previousKeys) this.#consumer?.setFilter(this.#filter.keys);
    const received = this.#liveRows.count;
    this.rows.clear();
    for (const row of this.#liveRows.toArray()) if (this.#matchesFilter(row)) this.rows.push(row);
    this.#pendingCounts = { ...noCounts, received, matched: this.rows.count, shown: this.rows.count };
    this.#scheduleRender();
  }

  /** Pauses or resumes the live records. None is skipped. */
  togglePause(): void {
    const { phase, isPaused } = this.reading.value;
    this.#enter(phase, !isPaused);
  }

  /** Stops reading. `open` and `loadMore` start again. */
  stop(): void {
    this.#generation++;
    this.#behind.clear();
    this.#wake?.();
    this.#consumer?.close().catch(() => undefined);
    this.#consumer = undefined;
  }

  #enter(phase: Phase, isPaused = false): void {
    this.reading.value = { phase, isPaused };
    this.#wake?.();
    this.#scheduleRender();
  }

  #run(read: (generation: number) => Promise<void>): void {
    const generation = this.#generation;
    read(generation).catch((error: unknown) => {
      if (generation === this.#generation) this.#enter({ name: 'failed', why: messageOf(error) });
    });
  }

  async #readFirstPage(generation: number, view: RecordsView): Promise<void> {
    const { at, problem } = view;
    if (problem !== undefined) throw new Error(problem);
    const [topic] = typeof at === 'object' && 'offset' in at ? await this.#client.admin.listTopics([this.topic]) : [];
    if (generation !== this.#generation) return;
    for (const direction of ['forward', 'backward'] as const) {
      const search = new Search(this.topic, searchOf(view, direction, topic?.partitions.length ?? 1));
      this.#ends[direction] = { search, number: this.rows.first };
    }
    await this.#readPage(generation, at === 'end' || (typeof at === 'object' && 'before' in at) ? 'backward' : 'forward');
  }

  /** Reads a page of stored records. A plain list that reaches the end of the topic continues with live records. */
  async #readPage(generation: number, direction: Direction): Promise<void> {
    const { query, toMs, isHistory } = this.view.value;
    this.#direction = direction;
    this.#enter({ name: 'searching' });
    const last = await this.#fill(generation, direction, isHistory ? pageCounts.versions : pageCounts.records);
    if (generation !== this.#generation) return;
    if (last?.ends !== undefined && query === '' && toMs === undefined) await this.#readLive(generation, last.ends);
    else if (last?.cursor !== undefined) this.#enter({ name: 'held' });
    else this.#enter({ name: this.gaps.value.length === 0 ? 'done' : 'incomplete' });
  }

  /** Asks the node until the list has `countMax` more rows at one end, or the search is done. Returns the last response. */
  async #fill(generation: number, direction: Direction, countMax: number): Promise<SearchPage | undefined> {
    const end = this.#ends[direction];
    let last: SearchPage | undefined;
    for (let [left, size] = [countMax, 0]; end !== undefined && !end.search.isDone && left > 0 && size < pageSizeMax;) {
      const page = await end.search.fetch(left);
      const rows = page.records.map(rowOfFound);
      const isFiltered = this.#consumer !== undefined && !this.#filter.isEmpty;
      if (isFiltered) await this.#loadSchemas(rows.map(sourceOf));
      if (generation !== this.#generation) return undefined;
      end.search.accept(page);
      const kept = isFiltered ? rows.filter((row) => this.#matchesFilter(row)) : rows;
      if (this.#consumer !== undefined) for (const row of rows) this.#liveRows.unshift(row);
      if (direction === 'forward') this.#noteMissingOffset(page);
      for (const row of kept) this.rows[direction === 'forward' ? 'push' : 'unshift'](row);
      end.number = direction === 'forward' ? this.rows.end : this.rows.first;
      left -= rows.length;
      size += rows.reduce((sum, row) => sum + sizeOf(row), 0);
      this.#count(rows.length, kept.length, kept.length);
      const { found, undecoded } = this.searchCounts.value;
      const { gaps, undecodedCount, progress } = page;
      this.searchCounts.value = { found: found + rows.length, undecoded: undecoded + undecodedCount, progress };
      if (gaps.length > 0) this.gaps.value = [...this.gaps.value, ...gaps].slice(0, gapsMax);
      this.#scheduleRender();
      last = page;
    }
    return last;
  }

  /** Says so if a list that was opened at an offset does not start with a record at that offset. */
  #noteMissingOffset({ records: [first], ends = [] }: SearchPage): void {
    const { at, partition: chosen, query } = this.view.value;
    if (typeof at !== 'object' || !('offset' in at) || query !== '') return;
    const note = (partition: number, text: string) =>
      this.rows.push({ kind: 'event', partition, text: `Offset ${count(at.offset)} ${text}` });
    for (const { partition, offset } of ends.filter((end) => end.offset <= at.offset).slice(0, gapsMax))
      note(partition, `does not exist yet: partition ${partition} ends at ${count(offset)}. Waiting there for new records.`);
    if (chosen !== undefined && this.rows.count === 0 && (first === undefined ? ends.length > 0 : first.offset !== at.offset))
      note(chosen, 'has no record: it is a transaction marker, or was aborted or removed. The list starts after it.');
  }

  /** Subscribes at `starts`. Without them, it subscribes at the end and first lists the newest records before that. */
  async #readLive(generation: number, starts?: SearchPage['ends']): Promise<void> {
    const { partition } = this.view.value;
    const consumer = this.#client.consumer({
      topics: [{ topic: this.topic, from: 'end', ...(partition === undefined ? {} : { partitions: [partition] }) }],
      filter: this.#filter.keys,
      maxBufferedBytes: bufferSizeMax,
      onEvent: (event) => this.#handleEvent(generation, event),
      onSkip: (skip) => this.#handleSkip(generation, skip),
    });
    this.#consumer = consumer;
    for (const start of starts ?? []) consumer.seek(this.topic, start.partition, { offset: start.offset });
    await consumer.ready();
    if (generation !== this.#generation) return;
    if (starts === undefined) await this.#listNewest(generation, consumer);
    if (generation !== this.#generation) return;
    this.#enter({ name: 'live' }, this.reading.value.isPaused);
    await this.#readAll(generation, consumer);
    if (generation === this.#generation) this.#enter({ name: 'ended', why: 'The topic was deleted.' });
  }

  async #listNewest(generation: number, consumer: Consumer): Promise<void> {
    const positions = [...(consumer.positions().get(this.topic) ?? [])].filter(([, { offset }]) => offset > 0);
    const partitions = positions.map(([partition, { offset }]) => ({ partition, endOffset: offset }));
    const search = new Search(this.topic, partitions.length === 0 ? undefined : { partitions, direction: 'backward' });
    this.#ends.backward = { search, number: this.rows.first };
    await this.#fill(generation, 'backward', pageCounts.newest).catch((error: unknown) => {
      const text = `Failed to read the newest records: ${messageOf(error)}`;
      if (generation === this.#generation) this.#pushLive({ kind: 'event', partition: -1, text });
    });
  }

  #pushLive(row: Row): void {
    this.rows.push(row);
    this.#liveRows.push(row);
  }

  #count(received: number, matched: number, shown: number): void {
    const before = this.#pendingCounts;
    this.#pendingCounts = {
      ...before,
      received: before.received + received,
      matched: before.matched + matched,
      shown: before.shown + shown,
    };
  }

  /** A filter needs the schemas before it tests the records. Without one, the list does not wait for the registry. */
  async #loadSchemas(records: readonly SourceRecord[]): Promise<void> {
    const loading = this.decoder.load(records);
    if (!this.#filter.isEmpty) await loading;
  }

  #matchesFilter(row: Row): boolean {
    return row.kind === 'event' || this.#filter.matches(sourceOf(row), this.decoder);
  }

  /** Reads until the consumer ends. A corrupt batch is shown as an event and skipped, but too many of them fail the read. */
  async #readAll(generation: number, consumer: Consumer): Promise<void> {
    for (let corruptCount = 0; ; corruptCount++) {
      try {
        for await (const each of rawBatches(consumer)) {
          await this.#processBatch(generation, each);
          if (generation !== this.#generation) return;
        }
        return;
      } catch (error) {
        if (generation !== this.#generation) return;
        if (codeOf(error) !== 'corrupt-data' || corruptCount >= corruptBatchesMax) throw error;
        this.#pushLive({ kind: 'event', partition: -1, text: messageOf(error) });
        this.#scheduleRender();
      }
    }
  }

  /** Decodes a batch in chunks, so that its size does not determine memory use. */
  async #processBatch(generation: number, raw: RawBatch): Promise<void> {
    for (let next = nextRecord(raw); next !== undefined && generation === this.#generation;) {
      const records: SourceRecord[] = [];
      for (; next !== undefined && records.length < chunkMax; next = nextRecord(raw)) records.push(next);
      await this.#loadSchemas(records);
      while (this.reading.value.isPaused && generation === this.#generation) await this.#waitForStateChange();
      if (generation !== this.#generation) return;
      this.#showSample(records);
      this.#behind.set(raw.partition, Math.max(0, raw.highWatermark - (next?.offset ?? raw.nextOffset)));
      this.#scheduleRender();
      await this.#yieldIfNeeded();
    }
  }

  #showSample(records: readonly SourceRecord[]): void {
    const matching = this.#filter.isEmpty ? records : records.filter((record) => this.#filter.matches(record, this.decoder));
    const picked = this.#sampler.pick(matching.length, performance.now());
    for (const index of picked) this.#pushLive(rowOf(matching[index] as SourceRecord));
    this.#count(records.length, matching.length, picked.length);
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
    this.#pushLive({ kind: 'event', partition: event.partition, text: eventText(event) });
    this.#scheduleRender();
  }

  /** A partition can end with a transaction marker, or with records that were aborted or compacted away. */
  #handleSkip(generation: number, { partition, nextOffset, highWatermark }: Skip): void {
    if (generation !== this.#generation) return;
    this.#behind.set(partition, Math.max(0, highWatermark - nextOffset));
    this.#scheduleRender();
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
        this.counts.value = { ...this.#pendingCounts, behind };
        this.isSampling.value = isSampling;
        this.renderVersion.value++;
      });
      // Schedule a refresh, because if the stream stops no record would arrive to clear the sampling indicator.
      if (isSampling && !this.#isIndicatorTimerArmed) this.#scheduleIndicatorRefresh();
    });
  }
}
