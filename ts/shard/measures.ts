import { type Counter, type Gauge, type Histogram, type Page, PageWriter } from '../metrics/page.js';
import type { LogStore, TopicUsage } from '../native/log.js';
import { shardProbe } from './probe.js';

const counted = [
  'turns',
  'appendedBatches',
  'appendedSize',
  'commits',
  'commitTime',
  'journalSize',
  'journalEntries',
  'segmentWrites',
  'segmentSize',
  'stagedSize',
  'checkpoints',
  'fileSyncs',
  'scoutedSize',
  'systemCalls',
  'crossings',
  'takenSize',
] as const satisfies readonly (keyof typeof shardProbe)[];

const gauges = [
  'partitions',
  'commitBusy',
  'journalUsed',
  'dataSize',
  'segments',
  'unremoved',
  'isFenced',
] as const satisfies readonly (keyof typeof shardProbe)[];

/** Copies what the log has counted to where /metrics finds it. Now and then: it looks at every partition. */
export class Measures {
  readonly #store: LogStore;
  readonly #counters: readonly (readonly [(typeof counted)[number], Counter])[];
  readonly #gauges: Readonly<Record<(typeof gauges)[number], Gauge>>;
  readonly #commitLatency: Histogram;
  #usage: readonly TopicUsage[] = [];
  #lastLook = { atMs: 0, commitTime: 0 };

  constructor(store: LogStore, page: Page) {
    const writer = new PageWriter(page);
    this.#store = store;
    this.#counters = counted.map((name) => [name, writer.counter(name)]);
    const bound = gauges.map((name) => [name, writer.gauge(name)]);
    this.#gauges = Object.fromEntries(bound) as Record<(typeof gauges)[number], Gauge>;
    this.#commitLatency = writer.histogram('commitLatency');
    store.timeCommits(shardProbe.commitLatency.bounds);
  }

  /** As of the last look. */
  get usage(): readonly TopicUsage[] {
    return this.#usage;
  }

  fenced(): void {
    this.#gauges.isFenced.set(1);
  }

  /** Deleted partitions whose files are still there. */
  unremoved(count: number): void {
    this.#gauges.unremoved.set(count);
  }

  look(nowMs: number): void {
    const counters = this.#store.counters();
    this.#setCommitBusy(nowMs, counters.commitTime);
    for (const [name, counter] of this.#counters) counter.add(counters[name] - counter.value);
    this.#commitLatency.add(this.#store.takeCommitTimes());
    this.#gauges.journalUsed.set(counters.journalUsed);
    this.#usage = this.#store.topics();
    this.#gauges.partitions.set(sumOf(this.#usage, ({ partitionsCount }) => partitionsCount));
    this.#gauges.dataSize.set(sumOf(this.#usage, ({ size }) => size));
    this.#gauges.segments.set(sumOf(this.#usage, ({ segmentsCount }) => segmentsCount));
  }

  #setCommitBusy(atMs: number, commitTime: number): void {
    const { atMs: beforeMs, commitTime: before } = this.#lastLook;
    if (atMs > beforeMs) this.#gauges.commitBusy.set(((commitTime - before) * 1000) / (atMs - beforeMs));
    this.#lastLook = { atMs, commitTime };
  }
}

function sumOf(usage: readonly TopicUsage[], of: (usage: TopicUsage) => number): number {
  return usage.reduce((sum, each) => sum + of(each), 0);
}
