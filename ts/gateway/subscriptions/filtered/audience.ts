import type { Clock } from '@millrace/common/clock';
import type { Offset } from '@millrace/protocol/offset';
import type { SparseRecord } from '@millrace/protocol/records/sparse';
import type { Batches } from '../../../model/ports.js';
import type { Deadline, Deadlines } from '../../deadlines.js';
import type { FeedMember } from '../feed.js';
import type { Entry } from './latest-values.js';
import { bytesPerCost } from './scanner.js';
import { SelectedRecords, type Selection } from './selection.js';

/** What an audience needs from its feed. */
export interface AudienceFeed {
  readonly shared: {
    readonly clock: Clock;
    readonly deadlines: Deadlines;
    readonly pushSizeMax: number;
    countPushed(pushes: readonly Batches[], deliveries: number): void;
  };
  readonly next: Offset;
  /** Entries below this offset may have been evicted from the latest values, which leaves them without a body. */
  readonly evictedBelow: Offset;
  encode(records: SelectedRecords, next: Offset): readonly Batches[];
  /** The feed must call the audience's `push` soon. */
  onDue(audience: Audience): void;
  /** The audience needs no further records. Called once, before `onEmpty`. */
  stopMatching(audience: Audience): void;
  onEmpty(audience: Audience): void;
}

interface Selected {
  readonly records: SelectedRecords;
  pushes?: readonly Batches[];
}

/** An audience stops collecting when it has more than this many pending latest values per reader. */
const pendingPerReaderMax = 256;

/** The work of matching and encoding is estimated in units of 100 ns, as in `ScanOptions.visit`. */
const costPerMs = 10_000;
/** Readers are charged once each of them owes this much, so that charging costs far less than matching. */
const chargedCostMin = 500;

const isPresent = (record: SparseRecord | Entry): record is SparseRecord => record.body !== undefined;

/** The live readers of one partition that have the same selection. Their records are collected and encoded once. */
export class Audience implements Deadline {
  readonly selection: Selection;
  readonly readers = new Set<FeedMember>();
  /** The client of the first reader. */
  readonly client: FeedMember['client'];
  readonly #feed: AudienceFeed;
  /** The matching records that have not been pushed. `undefined` after `stopCollecting`. */
  #pending: (SparseRecord | Entry)[] | undefined = [];
  /** The offset of the first pending record. */
  #pendingFrom: Offset | undefined;
  /** The earliest time for the next push. The first reader has just been sent what it had missed. */
  #dueMs: number;
  #tick: number | undefined;
  /** The estimated cost of the matches that the readers have not been charged for yet. They pay equal shares. */
  #unchargedCost = 0;

  constructor(feed: AudienceFeed, selection: Selection, client: FeedMember['client']) {
    this.#feed = feed;
    this.client = client;
    this.selection = selection;
    this.#dueMs = feed.shared.clock.monotonicMs() + selection.intervalMs;
  }

  /** The readers have been sent every matching record below this offset. */
  get position(): Offset {
    return this.#pendingFrom ?? this.#feed.next;
  }

  add(record: SparseRecord | Entry): void {
    if (this.#pendingFrom === undefined) {
      this.#pendingFrom = record.offset;
      this.#schedule();
    }
    this.#charge(2 + (record.body?.length ?? 0) / bytesPerCost);
    const countMax = pendingPerReaderMax * this.readers.size;
    if (this.#pending === undefined || this.#pending.push(record) < 2 * countMax || !this.selection.isLatest) return;
    const present = this.#pending.filter(isPresent);
    if (present.length > countMax) this.stopCollecting();
    else this.#pending = present;
  }

  #charge(cost: number): void {
    this.#unchargedCost += cost;
    const share = this.#unchargedCost / this.readers.size;
    if (share < chargedCostMin) return;
    this.#unchargedCost = 0;
    for (const reader of this.readers) reader.chargeFiltering(share / costPerMs);
  }

  /**
   * Stops matching and collecting records. When the push is due, the readers leave and catch up instead, which is charged to their
   * clients. Call it only while a record is pending, or when the last reader has left.
   */
  stopCollecting(): void {
    if (this.#pending !== undefined) this.#feed.stopMatching(this);
    this.#pending = undefined;
  }

  #schedule(): void {
    const { intervalMs } = this.selection;
    if (intervalMs === 0) {
      this.#feed.onDue(this);
      return;
    }
    const { clock, deadlines } = this.#feed.shared;
    const nowMs = clock.monotonicMs();
    const dueMs = Math.max(nowMs, this.#dueMs);
    this.#dueMs = dueMs + intervalMs;
    this.#tick = deadlines.add(dueMs - nowMs, this);
  }

  onDeadline(): void {
    this.#tick = undefined;
    this.#feed.onDue(this);
  }

  /** Sends the pending records. A reader that cannot accept them leaves, and catches up from the first of them. */
  push(): void {
    const [pending, from] = [this.#pending, this.#pendingFrom];
    if (from === undefined) return;
    if (pending === undefined) {
      for (const [reader, start] of this.disband()) reader.onLeftLive(start);
      return;
    }
    const { next, evictedBelow, shared } = this.#feed;
    const isComplete = !this.selection.isLatest || from >= evictedBelow;
    const select = (start: Offset): Selected | undefined => {
      const records = new SelectedRecords(shared.pushSizeMax);
      const fits = isComplete && pending.every((record) => !isPresent(record) || record.offset < start || records.add(record));
      return fits ? { records } : undefined;
    };
    const starts = this.#starts();
    [this.#pending, this.#pendingFrom] = [[], undefined];
    const common = select(from);
    const leaving: (readonly [FeedMember, Offset])[] = [];
    let deliveriesCount = 0;
    for (const [reader, start] of starts) {
      if (start >= next || !this.readers.has(reader)) continue;
      const selected = start === from ? common : select(start);
      // Encoding delays all subscribers of the partition, so it is not done for a reader that cannot accept the result.
      const isWanted = selected !== undefined && reader.canAccept(selected.records.size);
      if (isWanted) selected.pushes ??= this.#feed.encode(selected.records, next);
      if (isWanted && reader.pushSelected(selected.pushes ?? [])) deliveriesCount += 1;
      else leaving.push([reader, start]);
    }
    if (common?.pushes !== undefined && deliveriesCount > 0) shared.countPushed(common.pushes, deliveriesCount);
    for (const [reader, start] of leaving) if (this.remove(reader)) reader.onLeftLive(start);
  }

  /** Sends one reader its pending records now, by letting it catch up. */
  flush(reader: FeedMember): void {
    const start = reader.next;
    if (start < this.#feed.next && this.remove(reader)) reader.onLeftLive(start);
  }

  /** Returns false if the reader was not in the audience. */
  remove(reader: FeedMember): boolean {
    if (!this.readers.delete(reader)) return false;
    if (this.readers.size > 0) return true;
    if (this.#tick !== undefined) this.#feed.shared.deadlines.remove(this.#tick, this);
    this.#pendingFrom = undefined;
    this.stopCollecting();
    this.#feed.onEmpty(this);
    return true;
  }

  /** Removes all readers, and returns each with its next offset. */
  disband(): readonly (readonly [FeedMember, Offset])[] {
    const starts = this.#starts();
    for (const [reader] of starts) this.remove(reader);
    return starts;
  }

  /** A reader that joined after the first pending record already has the records before its own offset. */
  #starts(): readonly (readonly [FeedMember, Offset])[] {
    return [...this.readers].map((reader) => [reader, reader.next]);
  }
}
