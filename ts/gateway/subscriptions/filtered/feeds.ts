import type { Clock } from '@millrace/common/clock';
import type { ByteString } from '@millrace/protocol/record-filter';
import type { Crc32c } from '@millrace/protocol/records/crc32c';
import { headerTermsAt } from '@millrace/protocol/records/filter';
import type { Batches, RecordProcessor } from '../../../model/ports.js';
import type { Deadline, Deadlines } from '../../deadlines.js';
import type { ReaderFeed } from '../feed.js';
import type { Audience } from './audience.js';
import { FilterIndex } from './filter-index.js';
import { LatestValuesBudget } from './latest-values.js';
import { type ScannedRecord, Scanner } from './scanner.js';
import { runSteps, type Steps, type Turns } from './steps.js';

export interface FilteredFeedsOptions {
  readonly records: RecordProcessor;
  /** Runs the work that serves all subscribers of a partition. Only its matches are charged to clients, by `Audience`. */
  readonly turns: Turns;
  readonly latestValuesSizeMax: number;
  countScanned(size: number): void;
  countEvicted(size: number): void;
}

/** A `FilteredFeed`. Its sweep yields once for each reader. */
interface SweptFeed extends ReaderFeed {
  sweep(): Steps;
}

export interface FilteredFeedsPorts {
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly pushSizeMax: number;
  /** Closes the feed unless it is in use. */
  release(feed: SweptFeed): void;
  countPublished(size: number, deliveries: number, pushes: number): void;
}

/** The audiences of one selection, in the partitions of a topic. */
type Audiences = Map<SweptFeed, Audience>;

/** One index serves all partitions of a topic, so that a filter's keys are stored once. It has only selections with live readers. */
interface TopicIndex {
  readonly filters: FilterIndex<Audiences>;
  readonly bySelection: Map<string, Audiences>;
}

/** The period between progress reports is chosen so that a thread sends at most `perSecond` of them, within these bounds. */
const progress = { perSecond: 500, periodMsMin: 1000, periodMsMax: 30_000 };

/** What the filtered feeds of one gateway thread share. */
export class FilteredFeeds implements Deadline {
  readonly scanner: Scanner;
  readonly budget: LatestValuesBudget;
  readonly turns: Turns;
  readonly crc32c: Crc32c;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly pushSizeMax: number;
  readonly #ports: FilteredFeedsPorts;
  readonly #feeds = new Set<SweptFeed>();
  readonly #indexes = new Map<string, TopicIndex>();
  readonly #found: Audiences[] = [];
  #isSweepScheduled = false;

  constructor(options: FilteredFeedsOptions, ports: FilteredFeedsPorts) {
    this.scanner = new Scanner(options.records, options.countScanned);
    this.budget = new LatestValuesBudget(options.latestValuesSizeMax, options.countEvicted);
    this.turns = options.turns;
    this.crc32c = options.records.crc32c;
    this.clock = ports.clock;
    this.deadlines = ports.deadlines;
    this.pushSizeMax = ports.pushSizeMax;
    this.#ports = ports;
  }

  add(feed: SweptFeed): void {
    this.#feeds.add(feed);
    if (!this.#isSweepScheduled) this.#scheduleSweep(0);
  }

  release(feed: SweptFeed): void {
    this.#ports.release(feed);
  }

  onClosed(feed: SweptFeed): void {
    this.#feeds.delete(feed);
  }

  addAudience(feed: SweptFeed, audience: Audience): void {
    const { name } = feed.routed.topic;
    const { id, filter } = audience.selection;
    const index = this.#indexes.get(name) ?? { filters: new FilterIndex(), bySelection: new Map() };
    this.#indexes.set(name, index);
    const audiences = index.bySelection.get(id) ?? new Map();
    if (audiences.size === 0) index.filters.add(filter, audiences);
    index.bySelection.set(id, audiences.set(feed, audience));
  }

  removeAudience(feed: SweptFeed, { selection: { id, filter } }: Audience): void {
    const { name } = feed.routed.topic;
    const index = this.#indexes.get(name) as TopicIndex;
    const audiences = index.bySelection.get(id) as Audiences;
    audiences.delete(feed);
    if (audiences.size > 0) return;
    index.filters.remove(filter, audiences);
    index.bySelection.delete(id);
    if (index.bySelection.size === 0) this.#indexes.delete(name);
  }

  /** Appends the feed's audiences that match the record. Returns the cost of finding them. */
  findAudiences(feed: SweptFeed, key: ByteString | null, record: ScannedRecord, matches: Audience[]): number {
    const index = this.#indexes.get(feed.routed.topic.name);
    if (index === undefined) return 0;
    let terms: ReadonlySet<string> | undefined;
    const headers = () => {
      terms ??= headerTermsAt(record);
      return terms;
    };
    const cost = index.filters.find({ key, headers }, this.#found) + this.#found.length;
    for (let each = this.#found.pop(); each !== undefined; each = this.#found.pop()) {
      const audience = each.get(feed);
      if (audience !== undefined) matches.push(audience);
    }
    return cost;
  }

  countPushed(pushes: readonly Batches[], deliveries: number): void {
    for (const { size } of pushes) this.#ports.countPublished(size, deliveries, 1);
  }

  onDeadline(): void {
    runSteps(this.turns, this.#sweep(), () => this.#scheduleSweep(0));
  }

  *#sweep(): Steps {
    let readersCount = 0;
    for (const feed of [...this.#feeds]) {
      for (const step of feed.sweep()) {
        readersCount += 1;
        yield step;
      }
    }
    this.#scheduleSweep(readersCount + this.#feeds.size);
  }

  #scheduleSweep(readersCount: number): void {
    const { perSecond, periodMsMin, periodMsMax } = progress;
    this.#isSweepScheduled = this.#feeds.size > 0;
    const periodMs = Math.min(Math.max((readersCount * 1000) / perSecond, periodMsMin), periodMsMax);
    if (this.#isSweepScheduled) this.deadlines.add(periodMs, this);
  }
}
