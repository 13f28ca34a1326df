import { type BoundMetrics, bindMetrics, type MetricsBuffer } from '@millrace/common/metrics/buffer';
import type { LogStore, TopicUsage } from '../native/log.js';
import type { KeyIndexes } from './key-indexes.js';
import { storeMetrics } from './metrics.js';

type Definitions = typeof storeMetrics;
type CounterName = { [Key in keyof Definitions]: Definitions[Key]['kind'] extends 'counter' ? Key : never }[keyof Definitions];

const counted = (Object.keys(storeMetrics) as CounterName[]).filter((name) => storeMetrics[name].kind === 'counter');

/** Copies the log's counters into the shard's metrics buffer. Sampling scans every partition, so it runs only periodically. */
export class MetricsSampler {
  readonly #store: LogStore;
  readonly #keyIndexes: KeyIndexes;
  readonly #metrics: BoundMetrics<typeof storeMetrics>;
  #oldestTransaction = { key: '', sinceMs: 0 };
  #usage: readonly TopicUsage[] = [];
  #lastSample = { atMs: 0, journalBusyTime: 0 };

  constructor(store: LogStore, buffer: MetricsBuffer, keyIndexes: KeyIndexes) {
    this.#keyIndexes = keyIndexes;

    this.#store = store;
    this.#metrics = bindMetrics(buffer, storeMetrics);
    store.binding.timeJournalWrites(storeMetrics.commitLatency.bounds);
  }

  /** Disk usage by topic, as of the last sample. */
  get usage(): readonly TopicUsage[] {
    return this.#usage;
  }

  setOffline(): void {
    this.#metrics.isOffline.set(1);
  }

  /** Sets the number of deleted partitions whose files still exist. */
  setUnremovedCount(count: number): void {
    this.#metrics.unremoved.set(count);
  }

  sample(nowMs: number): void {
    const { readSize: keyIndexRead, failuresCount: keyIndexFailures } = this.#store.keyIndexes.keyIndexCounters();
    const counters = { keyIndexRead, keyIndexFailures, ...this.#store.counters() };
    this.#setJournalBusy(nowMs, counters.journalBusyTime);
    for (const name of counted) this.#metrics[name].raiseTo(counters[name]);
    this.#metrics.commitLatency.add(this.#store.binding.takeJournalWriteTimes());
    this.#metrics.journalUsed.set(counters.journalUsed);
    this.#metrics.isBacklogged.set(Number(counters.isBacklogged));
    const indexSizes = this.#sampleKeyIndexes();
    this.#usage = this.#store.binding
      .topics()
      .map((topic) => ({ ...topic, size: topic.size + (indexSizes.get(topic.topicId) ?? 0) }));
    this.#metrics.partitions.set(sumOf(this.#usage, ({ partitionsCount }) => partitionsCount));
    this.#metrics.heldAcks.set(counters.heldAcks);
    this.#metrics.followerLagMax.set(this.#usage.reduce((most, { followerLagMax }) => Math.max(most, followerLagMax), 0));
    this.#metrics.openTransactions.set(sumOf(this.#usage, ({ openTransactions }) => openTransactions));
    this.#sampleOldestTransaction(nowMs);
    this.#metrics.lastStableLagMax.set(this.#usage.reduce((most, { lastStableLagMax }) => Math.max(most, lastStableLagMax), 0));
    this.#metrics.producerStateSize.set(sumOf(this.#usage, ({ producersSize }) => producersSize));
    this.#metrics.dataSize.set(sumOf(this.#usage, ({ size }) => size));
    this.#metrics.segments.set(sumOf(this.#usage, ({ segmentsCount }) => segmentsCount));
  }

  /**
   * Measures how long the same transaction has been the oldest open one. Its stored start time is not used, because that may come
   * from a client's clock. The first four numbers identify it: partition, producer id, epoch and first offset.
   */
  #sampleOldestTransaction(nowMs: number): void {
    const hasOpen = this.#usage.some(({ openTransactions }) => openTransactions > 0);
    const key = hasOpen ? this.#store.transactions.open(1).slice(0, 4).join() : '';
    if (key === '' || key !== this.#oldestTransaction.key) this.#oldestTransaction = { key, sinceMs: nowMs };
    this.#metrics.oldestTransactionAge.set((nowMs - this.#oldestTransaction.sinceMs) / 1000);
  }

  /** Sets the gauges of the key indexes, and returns the indexes' sizes by topic ID. */
  #sampleKeyIndexes(): ReadonlyMap<string, number> {
    const indexes = [...this.#keyIndexes.updateAll()];
    const sizes = new Map<string, number>();
    for (const [{ topicId }, { size }] of indexes) sizes.set(topicId, size + (sizes.get(topicId) ?? 0));
    this.#metrics.keyIndexSize.set(sumOf(indexes, ([, { size }]) => size));
    this.#metrics.keyIndexLag.set(sumOf(indexes, ([, { unindexedSize }]) => unindexedSize));
    return sizes;
  }

  #setJournalBusy(atMs: number, journalBusyTime: number): void {
    const { atMs: beforeMs, journalBusyTime: before } = this.#lastSample;
    if (atMs > beforeMs) this.#metrics.journalBusy.set(((journalBusyTime - before) * 1000) / (atMs - beforeMs));
    this.#lastSample = { atMs, journalBusyTime };
  }
}

function sumOf<T>(items: readonly T[], of: (item: T) => number): number {
  return items.reduce((sum, each) => sum + of(each), 0);
}
