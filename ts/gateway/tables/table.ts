// The TypeScript side of one open table, which tables.ts creates. A table is a client's subscription to the latest record (the
// row) of each key that it selects: it first loads those rows, and then gets their changes. Rust sends them from the view, the
// node's copy of the topic's rows in memory. See docs/internals/tables.md.
//
// If the topic does not fit in memory, the view lacks rows, and Rust asks this file to read them from disk. That is called a
// backfill. Say the view is at offset 100 of a partition when the table opens. Rust names the range 0 to 100, and `#readPage`
// reads the latest records of the table's keys in that range, one page for each request from Rust. The table then follows the
// view's changes from offset 100.
//
// Two variants use the same class. A table with `last: 50` wants only the 50 most recently changed rows, so it starts with a
// ranking, a read of all its rows that finds those 50 keys. A stream wants the newest records instead of the latest of each key.
//
// The generators (`Steps`) are like async functions that the thread can pause between steps to serve other clients.

import type { Failure } from '@millrace/protocol/errors';
import type { Isolation } from '@millrace/protocol/offset';
import type { StreamRequest } from '@millrace/protocol/proto/generated/messages';
import { filterLimits, type KeySet, parseKeySet } from '@millrace/protocol/record-filter';
import type { CursorEvent, NativeScan } from '../../native/cursors.js';
import { runningQueue } from '../requests/queue.js';
import type { CursorEventTarget } from '../subscriptions/cursors.js';
import type { OpenSubscription } from '../subscriptions/ports.js';
import type { Selection } from '../subscriptions/selection.js';
import { runSteps, type Steps } from '../subscriptions/steps.js';
import { openNative } from '../subscriptions/subscription.js';
import type { ConnectionSubscriptions } from '../subscriptions/subscriptions.js';
import { isTemporary, type LatestEnd, PartitionPass } from './latest-reads.js';
import type { TopicView } from './view.js';

export interface TableRequest {
  readonly id: number;
  readonly topic: string;
  readonly selection: Selection;
  /** The bytes that the node may send before the client grants more. */
  readonly credit: number;
  /** From a client that reconnects: the offsets up to which it already has the rows. Otherwise it is empty. */
  readonly checkpoint: Uint8Array;
  /** Set if the client may read only current rows. It is then sent no value that was replaced before the table opened. */
  readonly hidesPast: boolean;
  /** Set if the client wants every record, and not the latest of each key. */
  readonly stream?: (Omit<StreamRequest, 'headers' | 'isolation'> & { readonly isolation: Isolation }) | undefined;
  /** Tells the client that the table has ended. */
  readonly onFailed: (failure: Failure) => void;
}

/**
 * The bytes in a page. A client's quota can lower the size, but only to `min`. Otherwise a ranking could need one read of the log
 * for each row of the topic.
 */
const pageSize = { min: 16 << 10, max: 256 << 10 };
/** A page ends after scanning this much, so that other connections can read too. */
const scannedSizeMax = 4 << 20;
const noPartitions: readonly never[] = [];

/** One table or stream of a connection. Native code serves it, and this class only reads the rows that its view lacks. */
export class Table implements OpenSubscription, CursorEventTarget {
  readonly id: number;
  readonly selection: Selection;
  readonly nativeId: number;
  /** A table's messages always carry its `id`, so a connection may have other subscriptions to the same topic. */
  readonly isTagged = true;
  /** Set for a table, which needs only the right to read current rows. A stream also reads replaced records. */
  readonly isCurrentOnly: boolean;
  /** An ordinary subscription has a position in each partition. A table follows the view instead. */
  readonly partitions = noPartitions;
  readonly #view: TopicView;
  readonly #owner: ConnectionSubscriptions;
  readonly #stepQueue = runningQueue();
  readonly #onFailed: TableRequest['onFailed'];
  readonly #release: (() => void) | undefined;
  /**
   * Tracks the reads of the partition that was read last. A backfill reads one partition after the other. If compaction may have
   * removed a tombstone before these reads got to it, the client would keep a deleted key. The `PartitionPass` detects that, the
   * read ends with `missed-tombstones`, and the partition is read again from its start.
   */
  #pass: PartitionPass | undefined;
  /**
   * A scan is the Rust object that collects one page. With `hidesPast`, a page cannot be sent as soon as it is full. Say it has
   * key `a` from offset 10, and the range ends at 1000. A record at 900 may replace that row, so the scan must first check the
   * rest of the range. If that takes several reads, the scan is kept here between them.
   */
  #unfinished: NativeScan | undefined;
  #isSyncWaiting = false;

  /** `release` gives back the memory that the table is charged with. */
  constructor(request: TableRequest, view: TopicView, owner: ConnectionSubscriptions, release: (() => void) | undefined) {
    this.id = request.id;
    this.selection = request.selection;
    this.isCurrentOnly = request.stream === undefined;
    this.nativeId = openNative(request, owner, this);
    this.#view = view;
    this.#owner = owner;
    this.#onFailed = request.onFailed;
    this.#release = release;
    view.tables.add(this);
    const [{ native }, { stream }] = [owner.ports.cursors, request];
    native.openTable(this.nativeId, view.id, request.checkpoint);
    if (stream) native.makeStream(this.nativeId, stream.firstCount, stream.laterCount, stream.windowMs, stream.sampleMs);
    else if (request.hidesPast) native.hidePast(this.nativeId);
    this.sync();
  }

  get name(): string {
    return this.#view.name;
  }

  /** Whether the view has all rows, so that the table's load comes from memory, in the order of the keys. */
  get hasCompleteView(): boolean {
    return this.#owner.ports.cursors.native.viewStatus(this.#view.id).isComplete;
  }

  /** Lets the load leave out the keys up to and including `key`. The table must select a single key prefix, which `key` has. */
  startAfter(key: Uint8Array): void {
    this.#owner.ports.cursors.native.startAfter(this.nativeId, key);
  }

  readonly #isOpen = () => this.#view.tables.has(this);

  /** Asks Rust to bring the table up to date with every write that has been acknowledged by now, and to tell the client. */
  sync(): void {
    const { leaders, cursors } = this.#owner.ports;
    if (this.#isSyncWaiting) return;
    this.#isSyncWaiting = true;
    // This makes the node ask the partitions' leaders for their offsets. `inRound` usually calls back at once. But if visitors
    // (clients with limited tokens) send many such requests, it delays theirs and starts them together, to share the calls.
    leaders.inRound(() => {
      this.#isSyncWaiting = false;
      if (this.#isOpen()) cursors.change().syncTable(this.nativeId);
    });
  }

  fail(failure: Failure): void {
    if (!this.#isOpen()) return;
    this.close();
    this.#owner.onSubscriptionClosed(this);
    this.#onFailed(failure);
  }

  close(): void {
    if (!this.#view.tables.delete(this)) return;
    const { cursors } = this.#owner.ports;
    cursors.change().closeTable(this.nativeId);
    cursors.native.closeSubscription(this.nativeId);
    cursors.forget(this.nativeId);
    this.#unfinished?.close();
    this.#release?.();
  }

  /** Called by Rust, either with a message for the client, or without one to ask for the next page. */
  onEvent({ message }: CursorEvent): void {
    if (message !== undefined) this.#owner.send(message);
    else runSteps(this.#stepQueue ?? this.#owner.ports.feedPorts.stepQueue, this.#read(), () => this.fail({ error: 'internal' }));
  }

  *#read(): Steps {
    const { flow, ports } = this.#owner;
    const sizeMax = Math.max(pageSize.min, Math.min(pageSize.max, flow.quota?.pushSizeMax ?? pageSize.max));
    do {
      const end = yield* ports.readScheduler.whenScheduled(flow, sizeMax, this.#isOpen, (granted) => this.#readPage(granted));
      if (typeof end === 'object' && !isTemporary(end)) return this.fail(end);
      yield* this.#view.ports.reads.pauseAfter(end);
    } while (this.#unfinished !== undefined && this.#isOpen());
    if (this.#isOpen()) ports.cursors.change().endTableRead(this.nativeId);
  }

  /**
   * The keys to look up in the partition's key index: those that a ranking has chosen, or else all that the table selects. If the
   * ranking has chosen too many for one query, all selected keys are read, and the scan drops the others.
   */
  #keysToRead(): KeySet | undefined {
    const { filter, last } = this.selection;
    const ranked = last > 0 ? this.#owner.ports.cursors.native.rankedKeys(this.nativeId, filterLimits.keysMax) : null;
    return queryOf(ranked) ?? filter.keys;
  }

  /**
   * Returns the unfinished scan if it is still of use for `next`, the range that Rust wants now. Otherwise it closes the scan.
   * Rust may have moved to another partition because the scan's is unavailable, or retention may have deleted the page's records.
   */
  #takeUnfinished(next: { readonly partition: number; readonly from: number } | undefined): NativeScan | undefined {
    const scan = this.#unfinished;
    this.#unfinished = undefined;
    const isOfUse = scan && next && next.partition === this.#pass?.partition && next.from <= scan.progress().next;
    return isOfUse ? scan : void scan?.close();
  }

  /**
   * Reads one page of a backfill or a ranking. Rust also asks for a page when the thread's sockets have too many bytes queued,
   * because `#read` waits until there is room. It then names no ranges, and nothing is read.
   */
  *#readPage(sizeMax: number): Steps<LatestEnd> {
    const { native } = this.#owner.ports.cursors;
    const ranges = this.#isOpen() ? native.backfillRanges(this.nativeId) : [];
    const keys = ranges.length > 0 ? this.#keysToRead() : undefined;
    let resumed = this.#takeUnfinished(ranges[0]);
    let rowsSize = 0;
    let scannedSize = 0;
    for (const { partition, from, until, logStart, isRanked } of ranges) {
      const pass =
        this.#pass !== undefined && this.#pass.partition === partition ? this.#pass : new PartitionPass(partition, logStart);
      const scan = resumed ?? native.scanForTable(this.nativeId, from, until, sizeMax - rowsSize);
      // A resumed scan whose page is full only has to look for later records of that page's keys.
      const pageKeys = resumed && queryOf(resumed.resume());
      resumed = undefined;
      this.#pass = pass;
      // The check for missed tombstones needs to see every read of the partition from its log start on. The tables that share a
      // ranking take turns to read, so this one may have seen only some. `PartitionPass` accepts any read that starts at or below
      // its `logStart`, so setting that to `until` turns the check off.
      pass.logStart = isRanked ? until : logStart;
      try {
        const query = { topic: this.name, keys: pageKeys ?? keys, pass, sizeMax, isWanted: this.#isOpen };
        const end = yield* this.#view.ports.reads.run(scan, query);
        if (!this.#isOpen()) return 'done';
        const progress = scan.progress();
        scannedSize += progress.scannedSize;
        this.#owner.flow.quota?.chargeSent(0, progress.scannedSize);
        if (end === 'missed-tombstones') native.restartRange(this.nativeId);
        else if (progress.isUnfinished) {
          // If this call has already collected rows from earlier partitions, they are sent first, and the scan is dropped and
          // repeated later. The table thus never holds both.
          if (rowsSize === 0) this.#unfinished = scan;
          return end;
        } else rowsSize += native.addRows(this.nativeId, partition, scan, pass.logStart > from ? pass.logStart : undefined);
        if (end !== 'done' || progress.next < until || rowsSize >= sizeMax || scannedSize >= scannedSizeMax) return end;
      } finally {
        if (scan !== this.#unfinished) scan.close();
      }
    }
    return 'done';
  }
}

/** Returns `undefined` if there are no keys, or too many for a query. */
function queryOf(keys: readonly string[] | null): KeySet | undefined {
  const parsed = keys && parseKeySet({ keys: keys.map((key) => Buffer.from(key, 'latin1')), prefixes: [] });
  return parsed?.ok ? parsed.value : undefined;
}
