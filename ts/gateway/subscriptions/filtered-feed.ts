// Serves the subscribers of one partition that want only some records, by key, by header, or as a sample of the history. A plain
// feed (feed.ts) passes whole batches on. Here each read is a *scan*, in which native code decodes the batches and keeps the
// matching records.
//
// `readForAll` scans new batches once for all subscribers that have caught up. `readFor` scans for one subscriber that is behind.
// It asks the partition's *key index*, which lists where each key's records are, so that it need not read the whole log.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { filterLimits } from '@millrace/protocol/record-filter';
import type { KeyRead, PartitionOffsets } from '../../model/ports.js';
import type { NativeScan } from '../../native/cursors.js';
import { batchesOf, type CatchUpRead, Feed, type FeedMember } from './feed.js';
import type { ScanEnd, ScanSource } from './scanner.js';
import { runSteps, type Steps, waitFor } from './steps.js';

const internal: Failure = { error: 'internal' };

/** A feed for the readers that have a filter. Its reads go through native scans (native/src/push/scan.rs). */
export class FilteredFeed extends Feed {
  protected override openNative(ends: PartitionOffsets): void {
    const { cursors, shard } = this.ports;
    const { topic, route } = this.routed;
    cursors
      .change()
      .openFeed(this.id, this.partition, ends, { name: this.name, topicName: topic.name, hasPartition: route.shard === shard });
  }

  /** Runs a scan while `isWanted`, passes its end to `finish`, and closes it. */
  *#scan<T>(scan: NativeScan, isWanted: () => boolean, finish: (end: ScanEnd) => T, select?: ScanSource['select']): Steps<T> {
    try {
      return finish(yield* this.ports.scanner.run(scan, { routed: this.routed, isolation: this.isolation, select }, isWanted));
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
    runSteps(this.ports.stepQueue, this.#scan(cursors.native.scanForFeed(this.id), isWanted, finish), () => this.fail(internal));
  }

  override readFor(reader: FeedMember, sizeMax: number, done: (result: Result<CatchUpRead, Failure>) => void): void {
    let respond: typeof done | undefined = done;
    const respondOnce: typeof done = (result) => {
      const first = respond;
      respond = undefined;
      first?.(result);
    };
    const { cursor, selection, history } = reader;
    const scan = this.ports.cursors.native.scanForCursor(cursor, sizeMax, selection?.sampleMs ?? 0, history.until);
    const steps = this.#scan(
      scan,
      () => reader.cursor === cursor,
      (end) => respondOnce(this.#resultOf(reader, scan, end)),
      this.#selectFor(reader, sizeMax),
    );
    runSteps(reader.stepQueue ?? this.ports.stepQueue, steps, () => respondOnce(failed(internal)));
  }

  /** The key index has no headers. With a filter on those, it therefore cannot choose the samples. */
  #selectFor({ selection, history }: FeedMember, sizeMax: number): ScanSource['select'] {
    const { filter: { keys, headers } = { headers: [] }, sampleMs = 0 } = selection ?? {};
    const { routed, isolation, ports } = this;
    return function* ({ from, until }) {
      const isSampled = sampleMs > 0 && headers.length === 0 && from < history.until;
      if (keys === undefined && !isSampled) return ok(undefined);
      const sampling = isSampled ? { intervalMs: sampleMs, from: history.from } : undefined;
      const query = { keys, isolation, sampling, from, until: isSampled ? history.until : until, sizeMax };
      return yield* waitFor<Result<KeyRead | undefined, Failure>>((done) => ports.keyReads.step(routed, query, done));
    };
  }

  /** The records selected before a failure are sent first. The reader's next read gets the same failure. */
  #resultOf({ next }: FeedMember, scan: NativeScan, end: ScanEnd): Result<CatchUpRead, Failure> {
    const { ends } = this;
    const { pushes, scannedSize, tooLarge } = scan.finish();
    if (pushes.length > 0 && ends !== undefined)
      return ok({ ...ends, logStart: next, pushes: pushes.map(batchesOf), scannedSize });
    // The key index needs another step. An empty result leaves the reader where it is, and it queues again. A thread runs only
    // a few reads at a time, and a long search must not keep one of them for itself.
    if (end.kind === 'unfinished') return ok({ logStart: next, highWatermark: next, lastStable: next, pushes: [], scannedSize });
    if (tooLarge !== undefined) {
      const message = `the record at offset ${tooLarge} has more than ${filterLimits.recordSizeMax} bytes; skip it, or read it without a filter`;
      return failed({ error: 'limit-exceeded', message });
    }
    if (end.kind !== 'no-batches') return failed(end.kind === 'failed' ? end.failure : { error: 'overloaded' });
    return ok({ ...end.offsets, pushes: [], scannedSize });
  }
}
