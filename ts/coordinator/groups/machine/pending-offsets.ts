// Holds the offsets from TxnOffsetCommit until their transactions commit or abort. Each group's `StoredGroup` has one instance.
//
// The order of the records decides, and not that of the markers. Say producer A writes offset 10 for a partition, and producer B
// then writes 20. If B commits first, the offset becomes 20, and A's 10 is dropped, so A's later commit changes nothing.

import type { OffsetRecord } from '../records/record.js';

interface PendingOffset {
  readonly producerId: number;
  readonly record: OffsetRecord;
  /** False while its append is in flight. A marker that is reported meanwhile precedes the record in the log. */
  isStored: boolean;
}

const entrySize = 384;

/**
 * A group's offsets in transactions that have no marker yet.
 *
 * A partition's offset is that of its last committed record in the log, in whatever order the markers are. Compaction keeps that
 * same record, so a replay gives the same result before and after it. Each partition's pending offsets are therefore kept in log
 * order, and one that can no longer win is dropped at once.
 */
export class PendingOffsets {
  readonly #byPartition = new Map<string, readonly PendingOffset[]>();
  readonly #byProducer = new Map<number, Set<PendingOffset>>();
  #count = 0;
  #size = 0;

  get count(): number {
    return this.#count;
  }

  /** Approximate memory use in bytes. */
  get size(): number {
    return this.#size;
  }

  has(topic: string, partition: number): boolean {
    return this.#of({ topic, partition }).length > 0;
  }

  hasProducer(producerId: number): boolean {
    return this.#byProducer.has(producerId);
  }

  *records(): Generator<OffsetRecord> {
    for (const offsets of this.#byPartition.values()) for (const { record } of offsets) yield record;
  }

  /** Adds a record that is being appended. `settle` must follow. */
  add(producerId: number, record: OffsetRecord): void {
    const added = { producerId, record, isStored: false };
    this.#byPartition.set(offsetKey(record), [...this.#of(record), added]);
    this.#byProducer.set(producerId, (this.#byProducer.get(producerId) ?? new Set<PendingOffset>()).add(added));
    this.#count += 1;
    this.#size += sizeOf(added);
  }

  /** Applies the result of a record's append. A stored record replaces the earlier one of its transaction. */
  settle(record: OffsetRecord, isStored: boolean): void {
    const offsets = this.#of(record);
    const settled = offsets.find((each) => each.record === record);
    if (settled === undefined) return;
    const replaced = offsets.find((each) => each.isStored && each.producerId === settled.producerId);
    settled.isStored = isStored;
    if (!isStored) this.#remove(settled);
    else if (replaced !== undefined) this.#remove(replaced);
  }

  /** Called for a record outside any transaction, which follows all pending ones in the log. */
  supersede(record: OffsetRecord): void {
    for (const each of this.#of(record)) this.#remove(each);
  }

  /** Applies a marker. Returns the records that take effect. */
  end(producerId: number, isCommit: boolean): readonly OffsetRecord[] {
    const ended = [...(this.#byProducer.get(producerId) ?? [])].filter(({ isStored }) => isStored);
    for (const each of ended) {
      const offsets = this.#of(each.record);
      if (isCommit) for (const earlier of offsets.slice(0, offsets.indexOf(each))) this.#remove(earlier);
      this.#remove(each);
    }
    return isCommit ? ended.map(({ record }) => record) : [];
  }

  #of(partition: Pick<OffsetRecord, 'topic' | 'partition'>): readonly PendingOffset[] {
    return this.#count === 0 ? none : (this.#byPartition.get(offsetKey(partition)) ?? none);
  }

  #remove(removed: PendingOffset): void {
    const { producerId, record } = removed;
    const rest = this.#of(record).filter((each) => each !== removed);
    if (rest.length > 0) this.#byPartition.set(offsetKey(record), rest);
    else this.#byPartition.delete(offsetKey(record));
    const ofProducer = this.#byProducer.get(producerId);
    ofProducer?.delete(removed);
    if (ofProducer?.size === 0) this.#byProducer.delete(producerId);
    this.#count -= 1;
    this.#size -= sizeOf(removed);
  }
}

const none: readonly PendingOffset[] = [];

function offsetKey({ topic, partition }: Pick<OffsetRecord, 'topic' | 'partition'>): string {
  return `${partition}/${topic}`;
}

function sizeOf({ record }: PendingOffset): number {
  return entrySize + record.topic.length + (record.committed?.metadata.length ?? 0);
}
