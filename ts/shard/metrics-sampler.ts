import { type Counter, type Gauge, type Histogram, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { LogStore, TopicUsage } from '../native/log.js';
import type { KeyIndexes } from './key-indexes.js';
import { shardMetrics } from './metrics.js';

const counted = [
  'ticks',
  'appendedBatches',
  'appendedSize',
  'journalWrites',
  'journalBusyTime',
  'journalSize',
  'directAppendSize',
  'journalEntries',
  'segmentWrites',
  'segmentSize',
  'bouncedSize',
  'checkpoints',
  'fileSyncs',
  'readAheadSize',
  'systemCalls',
  'nativeCalls',
  'readCopiedSize',
  'isrShrinks',
  'isrStallShrinks',
  'isrExpands',
  'keyIndexRead',
  'keyIndexFailures',
] as const satisfies readonly (keyof typeof shardMetrics)[];

const gauges = [
  'partitions',
  'heldAcks',
  'followerLagMax',
  'openTransactions',
  'oldestTransactionAge',
  'lastStableLagMax',
  'journalBusy',
  'journalUsed',
  'isBacklogged',
  'producerStateSize',
  'dataSize',
  'keyIndexSize',
  'keyIndexLag',
  'segments',
  'unremoved',
  'isOffline',
] as const satisfies readonly (keyof typeof shardMetrics)[];

/** Copies the log's counters into the shard's metrics buffer. Sampling scans every partition, so it runs only periodically. */
export class MetricsSampler {
  readonly #store: LogStore;
  readonly #keyIndexes: KeyIndexes;
  readonly #counters: readonly (readonly [(typeof counted)[number], Counter])[];
  readonly #gauges: Readonly<Record<(typeof gauges)[number], Gauge>>;
  readonly #commitLatency: Histogram;
  #oldestTransaction = { key: '', sinceMs: 0 };
  #usage: readonly TopicUsage[] = [];
  #lastSample = { atMs: 0, journalBusyTime: 0 };

  constructor(store: LogStore, buffer: MetricsBuffer, keyIndexes: KeyIndexes) {
    this.#keyIndexes = keyIndexes;
    const writer = new MetricsWriter(buffer);
    this.#store = store;
    this.#counters = counted.map((name) => [name, writer.counter(name)]);
    const bound = gauges.map((name) => [name, writer.gauge(name)]);
    this.#gauges = Object.fromEntries(bound) as Record<(typeof gauges)[number], Gauge>;
    this.#commitLatency = writer.histogram('commitLatency');
    store.binding.timeJournalWrites(shardMetrics.commitLatency.bounds);
  }

  /** Disk usage by topic, as of the last sample. */
  get usage(): readonly TopicUsage[] {
    return this.#usage;
  }

  setOffline(): void {
    this.#gauges.isOffline.set(1);
  }

  /** Sets the number of deleted partitions whose files still exist. */
  setUnremovedCount(count: number): void {
    this.#gauges.unremoved.set(count);
  }

  sample(nowMs: number): void {
    const { readSize: keyIndexRead, failuresCount: keyIndexFailures } = this.#store.keyIndexes.keyIndexCounters();
    const counters = { keyIndexRead, keyIndexFailures, ...this.#store.counters() };
    this.#setJournalBusy(nowMs, counters.journalBusyTime);
    for (const [name, counter] of this.#counters) counter.add(counters[name] - counter.value);
    this.#commitLatency.add(this.#store.binding.takeJournalWriteTimes());
    this.#gauges.journalUsed.set(counters.journalUsed);
    this.#gauges.isBacklogged.set(Number(counters.isBacklogged));
    const indexSizes = this.#sampleKeyIndexes();
    this.#usage = this.#store.binding
      .topics()
      .map((topic) => ({ ...topic, size: topic.size + (indexSizes.get(topic.topicId) ?? 0) }));
    this.#gauges.partitions.set(sumOf(this.#usage, ({ partitionsCount }) => partitionsCount));
    this.#gauges.heldAcks.set(counters.heldAcks);
    this.#gauges.followerLagMax.set(this.#usage.reduce((most, { followerLagMax }) => Math.max(most, followerLagMax), 0));
    this.#gauges.openTransactions.set(sumOf(this.#usage, ({ openTransactions }) => openTransactions));
    this.#sampleOldestTransaction(nowMs);
    this.#gauges.lastStableLagMax.set(this.#usage.reduce((most, { lastStableLagMax }) => Math.max(most, lastStableLagMax), 0));
    this.#gauges.producerStateSize.set(sumOf(this.#usage, ({ producersSize }) => producersSize));
    this.#gauges.dataSize.set(sumOf(this.#usage, ({ size }) => size));
    this.#gauges.segments.set(sumOf(this.#usage, ({ segmentsCount }) => segmentsCount));
  }

  /** A transaction is identified by its partition, producer and first offset. Its start time may come from a client's clock. */
  #sampleOldestTransaction(nowMs: number): void {
    const hasOpen = this.#usage.some(({ openTransactions }) => openTransactions > 0);
    const key = hasOpen ? this.#store.transactions.open(1).slice(0, 4).join() : '';
    if (key === '' || key !== this.#oldestTransaction.key) this.#oldestTransaction = { key, sinceMs: nowMs };
    this.#gauges.oldestTransactionAge.set((nowMs - this.#oldestTransaction.sinceMs) / 1000);
  }

  /** Returns their sizes by topic ID. */
  #sampleKeyIndexes(): ReadonlyMap<string, number> {
    this.#keyIndexes.surveyIfDue();
    const indexes = [...this.#keyIndexes.statuses];
    const sizes = new Map<string, number>();
    for (const [{ topicId }, { size }] of indexes) sizes.set(topicId, size + (sizes.get(topicId) ?? 0));
    this.#gauges.keyIndexSize.set(sumOf(indexes, ([, { size }]) => size));
    this.#gauges.keyIndexLag.set(sumOf(indexes, ([, { unindexedSize }]) => unindexedSize));
    return sizes;
  }

  #setJournalBusy(atMs: number, journalBusyTime: number): void {
    const { atMs: beforeMs, journalBusyTime: before } = this.#lastSample;
    if (atMs > beforeMs) this.#gauges.journalBusy.set(((journalBusyTime - before) * 1000) / (atMs - beforeMs));
    this.#lastSample = { atMs, journalBusyTime };
  }
}

function sumOf<T>(items: readonly T[], of: (item: T) => number): number {
  return items.reduce((sum, each) => sum + of(each), 0);
}
