// A key index is a replica's set of files that list where each key's records are, so that a read of a few keys need not scan the
// log. An index does not follow its log by itself. A survey, at most once a second, tells the indexes that have changed lately to
// catch up. The others are told when they are read, and when the shard samples its metrics, which it does every five seconds.

import type { Clock } from '@millrace/common/clock';
import type { KeyIndexSetting } from '../model/config/topic-settings.js';
import type { KeyIndexStatus, StoreKeyIndexes } from '../native/key-index.js';
import type { Partition } from './partition.js';

const surveyIntervalMs = 1000;
/**
 * While this many bytes wait to be indexed, a timer wakes the thread for each survey. Otherwise surveys run when it is awake
 * anyway.
 */
const busySizeMin = 4 << 20;
/**
 * An index is in this many surveys after its last change, and the timer runs for as many after `busySizeMin` bytes were waiting.
 * The index needs them to write its last records, and to see that the log has gone quiet.
 */
const settlingCount = 3;

const unopened: KeyIndexStatus = { id: 0, size: 0, unindexedSize: 0 };

/** Decides which of a shard's replicas have a key index (native/src/key_index), and lets those follow their logs. */
export class KeyIndexes {
  readonly #store: StoreKeyIndexes;
  readonly #clock: Clock;
  readonly #open = new Map<Partition, KeyIndexStatus>();
  /** The indexes that have changed lately, each with the number of surveys that it is still in. */
  readonly #surveyed = new Map<Partition, number>();
  #surveyDueMs = 0;
  #timedSurveysCount = 0;

  constructor(store: StoreKeyIndexes, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Lets all open indexes catch up, and returns them. */
  updateAll(): ReadonlyMap<Partition, KeyIndexStatus> {
    for (const partition of this.#open.keys()) this.update(partition);
    return this.#open;
  }

  configure(partition: Partition, setting: KeyIndexSetting | undefined): void {
    if (setting === partition.keyIndex) return;
    partition.keyIndex = setting;
    if (setting === 'on') this.update(partition);
    else this.close(partition, true);
  }

  close(partition: Partition, deletesFiles = false): void {
    this.#surveyed.delete(partition);
    if (this.#open.delete(partition) || deletesFiles) this.#store.closeKeyIndex(partition.handle, deletesFiles);
  }

  /**
   * Opens the index if necessary, and lets it catch up. Returns its id, or 0 if there is none. A read by key calls this too, and
   * so opens the index before the topic's setting says `on`. Changing the setting needs a controller, which the read must not
   * wait for.
   */
  update(partition: Partition): number {
    if (partition.keyIndex === 'off') return 0;
    const status = this.#store.updateKeyIndex(partition.handle, this.#clock.monotonicMs()) ?? unopened;
    const [{ size, unindexedSize }, isBusy] = [this.#open.get(partition) ?? unopened, status.unindexedSize >= busySizeMin];
    if (isBusy || status.size !== size || status.unindexedSize !== unindexedSize) this.#surveyed.set(partition, settlingCount);
    if (isBusy) this.#timedSurveysCount = settlingCount;
    this.#open.set(partition, status);
    return status.id;
  }

  /** The size of the index's files, if the replica has an index. */
  sizeOf(partition: Partition): number | undefined {
    if (this.#open.has(partition)) this.update(partition);
    return this.#open.get(partition)?.size;
  }

  surveyIfDue(): void {
    if (this.#surveyed.size + this.#timedSurveysCount === 0 || this.#clock.monotonicMs() < this.#surveyDueMs) return;
    this.#timedSurveysCount = Math.max(0, this.#timedSurveysCount - 1);
    for (const [partition, count] of [...this.#surveyed]) {
      if (count > 1) this.#surveyed.set(partition, count - 1);
      else this.#surveyed.delete(partition);
      this.update(partition);
    }
    this.#surveyDueMs = this.#clock.monotonicMs() + surveyIntervalMs;
  }

  deadlineMs(): number {
    return this.#timedSurveysCount > 0 ? this.#surveyDueMs : Number.POSITIVE_INFINITY;
  }
}
