import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionOffsets } from '../../model/ports.js';
import type { NativeScan } from '../../native/cursors.js';
import { visibleEndOf } from '../partitions/isolation.js';
import type { Deadline } from '../requests/deadlines.js';
import { type CatchUpRead, contentOf, Feed, type FeedMember } from './feed.js';
import type { ScanEnd } from './scanner.js';
import { runSteps, type Steps } from './steps.js';

/** How long the latest values are kept up to date after their last use. */
const idleMsMax = 5 * 60_000;
/** How long loading older records into the latest values is paused after the memory was full, or after a read failed. */
const backfillPauseMs = { full: 60_000, failed: 1000 };

const internal: Failure = { error: 'internal' };

/** A feed for the readers that have a filter or want latest values. Its reads go through native scans (native/src/push/scan.rs). */
export class FilteredFeed extends Feed implements Deadline {
  /** The readers that wait for older records to be loaded into the latest values. */
  readonly #waiting = new Set<FeedMember>();
  #latestReadersCount = 0;
  /** Set while the latest values are kept without a reader. */
  #idleTick: number | undefined;
  #isBackfilling = false;
  #backfillPausedUntilMs = Number.NEGATIVE_INFINITY;

  override get isInUse(): boolean {
    return super.isInUse || (this.#idleTick !== undefined && this.failure === undefined);
  }

  override attach(reader: FeedMember): void {
    super.attach(reader);
    if (reader.wantsLatest && ++this.#latestReadersCount === 1) this.#setIdle(false);
  }

  override detach(reader: FeedMember): void {
    super.detach(reader);
    this.#waiting.delete(reader);
    if (reader.wantsLatest && --this.#latestReadersCount === 0) this.#setIdle(true);
  }

  override close(): void {
    super.close();
    this.#setIdle(false);
  }

  onDeadline(): void {
    this.#setIdle(false);
    this.ports.release(this);
  }

  #setIdle(isIdle: boolean): void {
    const { deadlines, cursors } = this.ports;
    if (this.#idleTick !== undefined) deadlines.remove(this.#idleTick, this);
    this.#idleTick = isIdle ? deadlines.add(idleMsMax, this) : undefined;
    const unused = isIdle ? 'idle' : 'none';
    if (this.isOpen) cursors.native.setLatestUse(this.id, this.#latestReadersCount > 0 ? 'active' : unused);
  }

  protected override openNative(ends: PartitionOffsets): void {
    const [{ cursors, shard }, { topic, route }] = [this.ports, this.routed];
    cursors
      .change()
      .openFeed(this.id, this.partition, ends, { name: this.name, topicName: topic.name, hasPartition: route.shard === shard });
    this.#setIdle(this.#idleTick !== undefined);
  }

  #runForAll(steps: Steps): void {
    runSteps(this.ports.turns, steps, () => this.fail(internal));
  }

  /** Runs a scan while `isWanted`, passes its end to `finish`, and closes it. */
  *#scan<T>(scan: NativeScan, isWanted: () => boolean, finish: (end: ScanEnd) => T): Steps<T> {
    try {
      return finish(yield* this.ports.scanner.run(scan, this, isWanted));
    } finally {
      scan.close();
    }
  }

  protected override readForAll(): void {
    const { cursors } = this.ports;
    // What a step has matched is pushed before the scan goes on.
    const isWanted = () => {
      cursors.change();
      return this.isOpen;
    };
    const finish = (end: ScanEnd) => {
      if (this.isOpen) cursors.change().endFeedRead(this.id, end.kind !== 'done');
    };
    this.#runForAll(this.#scan(cursors.native.scanForFeed(this.id), isWanted, finish));
  }

  override delaysRead(reader: FeedMember): boolean {
    if (!this.#needsBackfill(reader)) return false;
    this.#waiting.add(reader);
    if (!this.#isBackfilling) queueMicrotask(() => this.#runForAll(this.#backfill()));
    this.#isBackfilling = true;
    return true;
  }

  #needsBackfill({ wantsLatest, cursor }: FeedMember): boolean {
    const { clock, cursors } = this.ports;
    return wantsLatest && clock.monotonicMs() >= this.#backfillPausedUntilMs && !cursors.native.isCovered(cursor);
  }

  /** Extends the latest values backwards until they cover the readers that wait. */
  *#backfill(): Steps {
    const { clock, cursors } = this.ports;
    for (let span = 4096; this.#waiting.size > 0; yield) {
      const from = [...this.#waiting].reduce((min, { next }) => Math.min(min, next), Number.MAX_SAFE_INTEGER);
      const scan = cursors.native.scanOlder(this.id, from, span);
      const finish = ({ kind }: ScanEnd) => {
        span = scan.nextSpan() ?? span;
        if (kind !== 'done')
          this.#backfillPausedUntilMs = clock.monotonicMs() + backfillPauseMs[kind === 'full' ? kind : 'failed'];
      };
      yield* this.#scan(scan, () => this.isOpen, finish);
      for (const reader of [...this.#waiting]) if (!this.#needsBackfill(reader) && this.#waiting.delete(reader)) reader.advance();
    }
    this.#isBackfilling = false;
  }

  override readFor(reader: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void {
    let respond: typeof done | undefined = done;
    const respondOnce: typeof done = (result) => {
      const first = respond;
      respond = undefined;
      first?.(result);
    };
    const { cursor } = reader;
    const scan = this.ports.cursors.native.scanForCursor(cursor, sizeMax);
    const steps = this.#scan(
      scan,
      () => reader.cursor === cursor,
      (end) => respondOnce(this.#resultOf(reader, scan, end)),
    );
    runSteps(reader.turns ?? this.ports.turns, steps, () => respondOnce(failed(internal)));
  }

  /** The records selected before a failure are sent first. The reader's next read gets the same failure. */
  #resultOf({ next, pushedNext, wantsLatest }: FeedMember, scan: NativeScan, end: ScanEnd): Result<CatchUpRead, Failure> {
    const { ends } = this;
    const { pushes, scannedSize } = scan.caughtUp(pushedNext, this.ports.clock.monotonicMs());
    if (pushes.length > 0 && ends !== undefined)
      return ok({ ...ends, logStart: next, pushes: pushes.map(contentOf), scannedSize });
    if (end.kind !== 'no-batches') return failed(end.kind === 'failed' ? end.failure : { error: 'overloaded' });
    if (wantsLatest) scan.onEmptyRead(visibleEndOf(end.offsets, this.isolation));
    return ok({ ...end.offsets, pushes: [], scannedSize });
  }
}
