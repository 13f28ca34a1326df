// A key index is a replica's set of files that list where each key's records are, so that a read of a few keys need not scan the
// log. An index does not follow its log by itself. A survey, at most once a second, tells each open index to catch up.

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
 * The timer runs for this many surveys after the last one that found `busySizeMin` bytes waiting. The index needs them to write
 * its last records, and to see that the log has gone quiet.
 */
const settlingCount = 3;

const unopened: KeyIndexStatus = { id: 0, size: 0, unindexedSize: 0 };

/** Decides which of a shard's replicas have a key index (native/src/key_index), and lets those follow their logs. */
export class KeyIndexes {
  readonly #store: StoreKeyIndexes;
  readonly #clock: Clock;
  readonly #open = new Map<Partition, KeyIndexStatus>();
  #surveyDueMs = 0;
  #timedSurveysCount = 0;

  constructor(store: StoreKeyIndexes, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** The open indexes, as of their last read or survey. */
  get statuses(): ReadonlyMap<Partition, KeyIndexStatus> {
    return this.#open;
  }

  configure(partition: Partition, setting: KeyIndexSetting | undefined): void {
    if (setting === partition.keyIndex) return;
    partition.keyIndex = setting;
    if (setting === 'on') this.update(partition);
    else this.close(partition, true);
  }

  close(partition: Partition, deletesFiles = false): void {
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
    this.#open.set(partition, status);
    if (status.unindexedSize >= busySizeMin) this.#timedSurveysCount = settlingCount;
    return status.id;
  }

  /** The size of the index's files within the last second, if the replica has an index. */
  sizeOf(partition: Partition): number | undefined {
    this.surveyIfDue();
    return this.#open.get(partition)?.size;
  }

  surveyIfDue(): void {
    if (this.#open.size + this.#timedSurveysCount === 0 || this.#clock.monotonicMs() < this.#surveyDueMs) return;
    this.#timedSurveysCount = Math.max(0, this.#timedSurveysCount - 1);
    for (const partition of this.#open.keys()) this.update(partition);
    this.#surveyDueMs = this.#clock.monotonicMs() + surveyIntervalMs;
  }

  deadlineMs(): number {
    return this.#timedSurveysCount > 0 ? this.#surveyDueMs : Number.POSITIVE_INFINITY;
  }
}
