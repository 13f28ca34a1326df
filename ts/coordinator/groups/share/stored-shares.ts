// The coordinator's in-memory copy of how far one share group (KIP-932) has come in each partition. share-state.ts changes it,
// and the admin API and the lag metrics read it.
//
// A partition's state is the next offset to deliver, and the *unfinished* ranges below that. With a next offset of 100 and the
// unfinished range 40 to 42, the start offset is 40, and every other record below 100 is done. An unfinished record is
// *postponed* while it waits out a delay, and *archiving* until its dead letter is written. Postponed records can be *parked* in
// *pages*, which are stored separately so that the partition's own record stays small.

import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { countOf, partitionKeyOf, type SharedPartition } from '../../../model/groups/share-records.js';
import {
  type PageSummary,
  remainingDelayMs,
  type ShareState,
  summaryOf,
  type UnfinishedRange,
} from '../../../model/groups/share-requests.js';
import type { ShareStateRecord, StoredShare } from '../records/share-state.js';

/** How far a share group has come in one partition. The counts include the parked pages. */
export interface ShareProgress extends SharedPartition {
  readonly leaderEpoch: number;
  /** Kafka's share-partition start offset: every record below it is finished. */
  readonly startOffset: Offset;
  readonly nextOffset: Offset;
  /** Every record below it is finished, postponed or archiving. */
  readonly dueOffset: Offset;
  readonly unfinishedCount: number;
  readonly postponedCount: number;
  readonly archivingCount: number;
}

/** A parked page in 16 bytes a range, because a partition may have a million. */
class PackedPage {
  readonly summary: PageSummary;
  readonly first: Offset;
  readonly count: number;
  readonly #fields: Omit<ShareState, 'unfinished'>;
  /** For each range: its first offset above `first`, its length, its delivery count and its delay. */
  readonly #rows: Uint32Array;

  constructor(id: number, state: ShareState) {
    const { unfinished, ...fields } = state;
    const base = unfinished[0]?.first ?? state.nextOffset;
    this.summary = summaryOf({ id, state });
    this.first = base;
    this.count = countOf(unfinished);
    this.#fields = fields;
    this.#rows = new Uint32Array(
      unfinished.flatMap(({ first, last, deliveryCount, delayMs = 0 }) => [
        first - base,
        last - first + 1,
        deliveryCount,
        delayMs,
      ]),
    );
  }

  get size(): number {
    return 400 + this.#rows.byteLength;
  }

  get state(): ShareState {
    const unfinished = Array.from({ length: this.#rows.length / 4 }, (_, index) => {
      const [above = 0, length = 0, deliveryCount = 0, delayMs] = this.#rows.subarray(4 * index, 4 * index + 4);
      return { first: (this.first + above) as Offset, last: (this.first + above + length - 1) as Offset, deliveryCount, delayMs };
    });
    return { ...this.#fields, unfinished };
  }

  postponedCountAt(wallMs: number): number {
    const [, writtenAtMs, delayMs] = this.summary;
    const elapsedMs = wallMs - writtenAtMs;
    if (elapsedMs < delayMs) return this.count;
    let count = 0;
    for (let at = 0; at < this.#rows.length; at += 4) if ((this.#rows[at + 3] ?? 0) > elapsedMs) count += this.#rows[at + 1] ?? 0;
    return count;
  }
}

/** The durable state of one share group's partitions. Like the rest of a `StoredGroup`, it changes only by records. */
export class StoredShares {
  /** The latest record of each partition's own state. None is a tombstone. */
  readonly #records = new Map<string, ShareStateRecord>();
  /** By partition, and then by page ID. */
  readonly #pages = new Map<string, Map<number, PackedPage>>();
  #size = 0;

  get count(): number {
    return this.#records.size;
  }

  /** Approximate memory use in bytes. */
  get size(): number {
    return this.#size;
  }

  get(partition: SharedPartition): StoredShare | undefined {
    return this.#records.get(partitionKeyOf(partition))?.stored;
  }

  hasTopic(topicId: TopicId | undefined): boolean {
    return [...this.#records.values()].some((record) => record.topicId === topicId);
  }

  hasPages(partition: SharedPartition): boolean {
    return this.#pages.has(partitionKeyOf(partition));
  }

  page(partition: SharedPartition, id: number): ShareState | undefined {
    return this.#pages.get(partitionKeyOf(partition))?.get(id)?.state;
  }

  pageSummaries(partition: SharedPartition): readonly PageSummary[] {
    return this.#pagesOf(partition).map(({ summary }) => summary);
  }

  /** Lists the partitions that have a start offset. */
  progress(wallMs: number): readonly ShareProgress[] {
    return [...this.#records.values()].flatMap(({ topicId, partition, stored }) => {
      if (stored?.state === undefined) return [];
      const { state, leaderEpoch } = stored;
      const { nextOffset, unfinished } = state;
      let startOffset = unfinished[0]?.first ?? nextOffset;
      let unfinishedCount = countOf(unfinished);
      const isPostponed = (range: UnfinishedRange) => remainingDelayMs(state, range, wallMs) > 0;
      let postponedCount = countOf(unfinished.filter(isPostponed));
      let dueOffset = unfinished.find((range) => !isPostponed(range) && range.archiveCause === undefined)?.first ?? nextOffset;
      for (const page of this.#pagesOf({ topicId, partition })) {
        startOffset = Math.min(startOffset, page.first) as Offset;
        unfinishedCount += page.count;
        const postponed = page.postponedCountAt(wallMs);
        postponedCount += postponed;
        if (postponed < page.count) dueOffset = Math.min(dueOffset, page.first) as Offset;
      }
      // After an unclean election, a page may still count offsets that the log has lost.
      unfinishedCount = Math.min(unfinishedCount, nextOffset - startOffset);
      const archivingCount = countOf(unfinished.filter(({ archiveCause }) => archiveCause !== undefined));
      return [
        { topicId, partition, leaderEpoch, startOffset, nextOffset, dueOffset, unfinishedCount, postponedCount, archivingCount },
      ];
    });
  }

  /**
   * The offset from which each partition's lag counts, as flat pairs of partition and offset for each topic. Unfinished
   * records are part of the lag, so it lies that many records below the next offset. `dues` has each `dueOffset`.
   */
  lagOffsets(wallMs: number): ReadonlyMap<TopicId, Readonly<Record<'pairs' | 'dues', readonly number[]>>> {
    const topics = new Map<TopicId, Record<'pairs' | 'dues', number[]>>();
    for (const { topicId, partition, dueOffset, nextOffset, unfinishedCount } of this.progress(wallMs)) {
      const { pairs = [], dues = [] } = topics.get(topicId) ?? {};
      pairs.push(partition, nextOffset - unfinishedCount);
      dues.push(dueOffset);
      topics.set(topicId, { pairs, dues });
    }
    return topics;
  }

  apply(record: ShareStateRecord): void {
    const key = partitionKeyOf(record);
    if (record.page !== 0) {
      this.#applyPage(key, record.page, record.stored?.state);
      return;
    }
    this.#size += sizeOf(record.stored) - sizeOf(this.get(record));
    if (record.stored === undefined) this.#records.delete(key);
    else this.#records.set(key, record);
  }

  /** Returns the tombstones that delete the share state of these topics, or of all topics if none are given. */
  tombstones(topicIds?: ReadonlySet<TopicId>): readonly ShareStateRecord[] {
    return [...this.#records.values()]
      .filter(({ topicId }) => topicIds?.has(topicId) ?? true)
      .flatMap((record) =>
        [...this.pageSummaries(record).map(([id]) => id), 0].map((page) => ({ ...record, page, stored: undefined })),
      );
  }

  #pagesOf(partition: SharedPartition): readonly PackedPage[] {
    return [...(this.#pages.get(partitionKeyOf(partition))?.values() ?? [])];
  }

  #applyPage(key: string, id: number, state: ShareState | undefined): void {
    const pages = this.#pages.get(key) ?? new Map<number, PackedPage>();
    const page = state && new PackedPage(id, state);
    this.#size += (page?.size ?? 0) - (pages.get(id)?.size ?? 0);
    if (page === undefined) pages.delete(id);
    else pages.set(id, page);
    if (pages.size === 0) this.#pages.delete(key);
    else this.#pages.set(key, pages);
  }
}

function sizeOf(stored: StoredShare | undefined): number {
  return stored === undefined
    ? 0
    : (stored.state?.unfinished ?? []).reduce((size, { error = '' }) => size + 64 + 2 * error.length, 320);
}
