// The TypeScript side of one open table. Rust sends its rows from the view, and asks this file for the rows that the view lacks.
//
// That happens when the topic does not fit in memory, and is called a backfill. Say the view is at offset 100 of a partition when
// the table opens. Rust names the range 0 to 100, and `#readPage` reads the latest records of the table's keys in that range, one
// page for each request from Rust. The table then follows the view's changes from offset 100. See docs/internals/tables.md.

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
  readonly credit: number;
  readonly checkpoint: Uint8Array;
  /** Set if the client may read only current rows. */
  readonly hidesPast: boolean;
  /** Set if the client wants every record, and not the latest of each key. */
  readonly stream?: (Omit<StreamRequest, 'headers' | 'isolation'> & { readonly isolation: Isolation }) | undefined;
  /** Tells the client that the table has ended. */
  readonly onFailed: (failure: Failure) => void;
}

/** A quota makes pages smaller. Without a minimum, a ranking would make one read of the log for each row of the topic. */
const pageSize = { min: 16 << 10, max: 256 << 10 };
/** A page ends after scanning this much, so that other connections can read too. */
const scannedSizeMax = 4 << 20;
const noPartitions: readonly never[] = [];

/** One table or stream of a connection. Native code serves it, and this class only reads the rows that its view lacks. */
export class Table implements OpenSubscription, CursorEventTarget {
  readonly id: number;
  readonly selection: Selection;
  readonly nativeId: number;
  readonly isTagged = true;
  readonly isCurrentOnly: boolean;
  readonly partitions = noPartitions;
  readonly #view: TopicView;
  readonly #owner: ConnectionSubscriptions;
  readonly #stepQueue = runningQueue();
  readonly #onFailed: TableRequest['onFailed'];
  readonly #release: (() => void) | undefined;
  /** The partition that was read last. A backfill reads one after the other. */
  #pass: PartitionPass | undefined;
  /** A scan of the partition of `#pass` that must read further before its rows are known to be current. */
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

  /** Whether its load comes from memory, in the order of the keys. */
  get hasCompleteView(): boolean {
    return this.#owner.ports.cursors.native.viewStatus(this.#view.id).isComplete;
  }

  /** The table may leave out the keys up to this one. Its selection must be one prefix, which the key has. */
  startAfter(key: Uint8Array): void {
    this.#owner.ports.cursors.native.startAfter(this.nativeId, key);
  }

  readonly #isOpen = () => this.#view.tables.has(this);

  sync(): void {
    const { leaders, cursors } = this.#owner.ports;
    if (this.#isSyncWaiting) return;
    this.#isSyncWaiting = true;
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

  /** The keys to ask the index for. The scan drops the others, if a ranking has found too many for a query. */
  #keysToRead(): KeySet | undefined {
    const { filter, last } = this.selection;
    const ranked = last > 0 ? this.#owner.ports.cursors.native.rankedKeys(this.nativeId, filterLimits.keysMax) : null;
    return queryOf(ranked) ?? filter.keys;
  }

  /** Returns the unfinished scan, unless its partition has been given up or the log start has passed its page. */
  #takeUnfinished(next: { readonly partition: number; readonly from: number } | undefined): NativeScan | undefined {
    const scan = this.#unfinished;
    this.#unfinished = undefined;
    const isOfUse = scan && next && next.partition === this.#pass?.partition && next.from <= scan.progress().next;
    return isOfUse ? scan : void scan?.close();
  }

  /** Reads one page of a backfill or a ranking. A table without ranges reads nothing: it was only waiting for send memory. */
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
      const pageKeys = resumed && queryOf(resumed.resume());
      resumed = undefined;
      this.#pass = pass;
      // Several tables share the reads of a ranking, so this one may not have made the first. `PartitionPass` accepts any read at
      // or below its log start, so setting that to `until` turns off its check for missed tombstones.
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
          // The rows of earlier partitions are sent first, which bounds the memory.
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
