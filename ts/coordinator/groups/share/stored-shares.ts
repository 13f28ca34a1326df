import type { TopicId } from '@millrace/protocol/ids';
import { countOf, partitionKeyOf, type SharedPartition } from '../../../model/groups/share-records.js';
import { postponedCountOf, startOffsetOf } from '../../../model/groups/share-requests.js';
import type { ShareStateRecord, StoredShare } from '../records/share-state.js';

/** The durable state of one share group's partitions. Like the rest of a `StoredGroup`, it changes only by records. */
export class StoredShares {
  /** The latest record of each partition. None is a tombstone. */
  readonly #records = new Map<string, ShareStateRecord>();
  #size = 0;

  get count(): number {
    return this.#records.size;
  }

  /** Approximate memory use in bytes. */
  get size(): number {
    return this.#size;
  }

  get records(): readonly ShareStateRecord[] {
    return [...this.#records.values()];
  }

  get(partition: SharedPartition): StoredShare | undefined {
    return this.#records.get(partitionKeyOf(partition))?.stored;
  }

  /**
   * The offset from which each partition's lag counts, as flat pairs of partition and offset for each topic. Unfinished
   * records are part of the lag, so it lies that many records below the next offset. `starts` has each partition's start offset.
   */
  lagOffsets(wallMs: number): ReadonlyMap<TopicId, Readonly<Record<'pairs' | 'starts' | 'postponed', readonly number[]>>> {
    const topics = new Map<TopicId, Record<'pairs' | 'starts' | 'postponed', number[]>>();
    for (const { topicId, partition, stored } of this.#records.values()) {
      if (stored?.state === undefined) continue;
      const { nextOffset, unfinished } = stored.state;
      const { pairs = [], starts = [], postponed = [] } = topics.get(topicId) ?? {};
      pairs.push(partition, nextOffset - countOf(unfinished));
      starts.push(startOffsetOf(stored.state));
      postponed.push(postponedCountOf(stored.state, wallMs));
      topics.set(topicId, { pairs, starts, postponed });
    }
    return topics;
  }

  apply(record: ShareStateRecord): void {
    this.#size += sizeOf(record.stored) - sizeOf(this.get(record));
    if (record.stored === undefined) this.#records.delete(partitionKeyOf(record));
    else this.#records.set(partitionKeyOf(record), record);
  }

  /** Returns the tombstones that delete the share state of these topics, or of all topics if none are given. */
  tombstones(topicIds?: ReadonlySet<TopicId>): readonly ShareStateRecord[] {
    return this.records
      .filter(({ topicId }) => topicIds?.has(topicId) ?? true)
      .map((record) => ({ ...record, stored: undefined }));
  }
}

function sizeOf(stored: StoredShare | undefined): number {
  return stored === undefined
    ? 0
    : (stored.state?.unfinished ?? []).reduce((size, { error = '' }) => size + 64 + 2 * error.length, 320);
}
