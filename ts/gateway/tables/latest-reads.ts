// Reads the latest record of each key from a range of a partition. Its callers load a topic into memory (view.ts), load a
// client's keys from disk (table.ts), look up one key (lookup.ts, key-owner.ts), or read older records too (history.ts).
//
// The caller passes a scan, a Rust object that filters batches and collects the result. This file chooses a replica and feeds the
// scan from it. The key index, a set of files beside each replica that gives the offsets of a key's records, finds most records,
// and the rest of the log is read in full. The generators (`Steps`) are like async functions that the thread can pause between
// steps to serve other clients.
//
// Compaction runs meanwhile, and can remove a tombstone that the reader needs. Say a reader has read key `a` at offset 10, and is
// now at 50. The key is deleted at 80, and compaction removes that tombstone before the reader gets there. The reader would keep
// `a` forever. So each read reports the offset below which tombstones may be gone, here at least 81. If `PartitionPass` cannot
// rule out a miss, the read ends with `missed-tombstones`, and the reader starts the partition again.

import { ok, type Result } from '@millrace/common/result';
import { type Failure, retryOf } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { KeySet } from '@millrace/protocol/record-filter';
import type { KeyRead, PartitionDescription } from '../../model/ports.js';
import type { NativeScan } from '../../native/cursors.js';
import type { SharedTable } from '../../rpc/ring/shared-table.js';
import { EndLookups } from '../partitions/ends.js';
import { isAtFollower } from '../partitions/follower-reads.js';
import { overQuota } from '../partitions/key-reads.js';
import { isLeaderFailure } from '../partitions/leader-waits.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { runningQueue } from '../requests/queue.js';
import type { ScanEnd, ScanSource } from '../subscriptions/scanner.js';
import { nativeSelection, type Selection } from '../subscriptions/selection.js';
import { type Steps, waitFor, waitMs } from '../subscriptions/steps.js';
import type { Subscriptions } from '../subscriptions/subscriptions.js';

/**
 * One reader's pass through a partition, from the log start onward. It detects whether the reader may have missed a tombstone
 * (see the header). Each read reports `purgedBelow`, the offset below which compaction may have removed tombstones. A read is
 * safe if any of these holds:
 *
 * - It starts at or above `purgedBelow`.
 * - `purgedBelow` has not moved since the pass began, on the same replica.
 * - The pass began less than `delete.retention.ms` ago, on the same replica. A tombstone stays for that long after the values
 *   that it has replaced.
 */
export class PartitionPass {
  readonly partition: number;
  /** The reader has no records below this offset. */
  logStart: number;
  /** The replica, `purgedBelow` and time of the read that began the pass. `leader` is undefined for this node's own replica. */
  #atStart: { readonly leader: number | undefined; readonly purgedBelow: number; readonly nowMs: number } | undefined;

  constructor(partition: number, logStart: number) {
    this.partition = partition;
    this.logStart = logStart;
  }

  /** Returns false if a read that starts at `from` may have missed a tombstone. */
  accepts(routed: RoutedPartition, from: number, purgedBelow: number, nowMs: number): boolean {
    const leader = routed.leaderShard === undefined ? undefined : routed.route.leader;
    if (from <= this.logStart) this.#atStart = { leader, purgedBelow, nowMs };
    const start = this.#atStart;
    if (purgedBelow <= from) return true;
    if (start === undefined || start.leader !== leader) return false;
    return start.purgedBelow === purgedBelow || nowMs - start.nowMs < (routed.topic.deleteRetentionMs ?? 0) - slowReadMs;
  }
}

export interface LatestQuery extends Pick<ScanSource, 'readSize'> {
  readonly topic: string;
  readonly keys: KeySet | undefined;
  /** Set if the scan may want a record that is not its key's latest. */
  readonly needsHistory?: boolean;
  readonly pass: PartitionPass;
  readonly sizeMax: number;
  /** Set if the result is still right after compaction has removed a tombstone that the scan has not read. */
  readonly ignoresTombstones?: boolean;
  /** Set to read beyond the last stable offset, where there is no key index. The records in these ranges are left out. */
  readonly uncommitted?: ScanSource['uncommitted'];
  isWanted(): boolean;
  onIndexRead?(durationMs: number): void;
}

/** After `missed-tombstones`, the reader must forget the partition's records and start again. */
export type LatestEnd = 'done' | 'missed-tombstones' | Failure;

/** A read may have been made this long before its result arrives. */
const slowReadMs = 30_000;
const retryMs = { tiered: 10, other: 100 };
export const keyReadSize = 64 << 10;

export const isTemporary = (failure: Failure) => retryOf(failure) !== 'never';

export class LatestReads {
  /** What all subscriptions of this thread share: the routes to the replicas, the scheduler of reads, and the native code. */
  readonly all: Subscriptions;
  readonly ends: EndLookups;

  constructor(all: Subscriptions, mirrorTimes: SharedTable) {
    this.all = all;
    this.ends = new EndLookups(all.leaders, all.cursors.native, mirrorTimes);
  }

  /**
   * Runs a scan on the nearest replica, and continues on the leader if that replica cannot serve it. A thread runs only a few
   * reads at once, so the scan ends early instead of waiting for a long search of the index or for the client's quota. `done`
   * therefore does not mean that the range is finished: the caller must check the scan's progress.
   */
  *run(scan: NativeScan, query: LatestQuery): Steps<LatestEnd> {
    const { all } = this;
    const { topic, pass } = query;
    for (let found = all.findReplica(topic, pass.partition); found.ok; found = all.leaders.find(topic, pass.partition)) {
      const routed = found.value;
      const end = yield* this.#runAt(routed, scan, query);
      if (end.kind === 'done' || end.kind === 'unfinished' || end.kind === 'cancelled' || !query.isWanted()) return 'done';
      if (end.kind === 'rejected') return 'missed-tombstones';
      if (end.kind === 'failed' && end.failure === overQuota) return overQuota;
      if (isAtFollower(routed)) {
        // Only a broken follower is avoided from now on. One that merely lags is used again, because a pass that changes replicas
        // may be unable to rule out a missed tombstone, and must then start again.
        const isBroken =
          end.kind === 'failed'
            ? !isLeaderFailure(end.failure) && end.failure.error !== 'overloaded'
            : end.offsets.logStart > end.from;
        if (isBroken) all.followerReads.avoid(routed);
        // This skips no offset. It only drops the follower's unread batches, so that the scan can continue on the leader.
        scan.skipTo(0, 0);
      } else if (end.kind === 'failed') return end.failure;
      else if (end.kind === 'no-batches') {
        const { logStart, lastStable, highWatermark } = end.offsets;
        const next = logStart > end.from ? logStart : query.uncommitted ? highWatermark : lastStable;
        if (next <= end.from) return { error: 'offset-not-available' };
        pass.logStart = Math.max(pass.logStart, logStart);
        scan.skipTo(logStart, next);
      }
    }
    const found = all.leaders.find(topic, pass.partition);
    return found.ok ? { error: 'not-leader' } : found.error;
  }

  /** Scans the start of a range for the last record of the selection's only key. The next scan continues at `next`. */
  *scanForKey(selection: Selection, from: number, until: number, query: Omit<LatestQuery, 'keys' | 'sizeMax'>) {
    const { keys, headers } = selection.filter;
    const scan = this.all.cursors.native.scanForLatest(nativeSelection(selection), from, until, keyReadSize);
    let indexMs = 0;
    const onIndexRead = (durationMs: number) => {
      indexMs += durationMs;
    };
    try {
      const end = yield* this.run(scan, { keys, needsHistory: headers.length > 0, sizeMax: keyReadSize, onIndexRead, ...query });
      return { end, indexMs, found: scan.found() ?? undefined, ...scan.progress() };
    } finally {
      scan.close();
    }
  }

  *#runAt(
    routed: RoutedPartition,
    scan: NativeScan,
    { keys, needsHistory, ignoresTombstones, pass, sizeMax, uncommitted, readSize, isWanted, onIndexRead }: LatestQuery,
  ): Steps<ScanEnd> {
    const { scanner, keyReads } = this.all.feedPorts;
    let lastFrom = 0 as Offset;
    const isolation = uncommitted === undefined ? 'read_committed' : 'read_uncommitted';
    const source: ScanSource = {
      routed,
      isolation,
      uncommitted,
      readSize,
      *select({ from, until }) {
        lastFrom = from;
        if (uncommitted !== undefined || (needsHistory && keys === undefined)) return ok(undefined);
        const query = { keys, isolation, isLatest: needsHistory !== true, from, until, sizeMax } as const;
        const selected = yield* waitFor<Result<KeyRead | undefined, Failure>>((done) => keyReads.step(routed, query, done));
        if (selected.ok) onIndexRead?.(selected.value?.durationMs ?? 0);
        return selected;
      },
      accepts: (from, { purgedBelow = 0 }) =>
        ignoresTombstones || pass.accepts(routed, from, purgedBelow, this.all.leaders.clock.monotonicMs()),
    };
    const end = yield* scanner.run(scan, source, isWanted);
    if (end.kind !== 'failed' || end.failure.error !== 'offset-out-of-range') return end;
    const log = yield* waitFor<Result<PartitionDescription, Failure>>((done) => routed.calls.describe(routed.route.handle, done));
    if (log.ok && log.value.logStart > lastFrom) return { kind: 'no-batches', from: lastFrom, offsets: log.value };
    return { kind: 'failed', failure: { error: 'offset-not-available' } };
  }

  /** Waits before the next attempt, unless the read ended with `done`. */
  *pauseAfter(end: LatestEnd): Steps {
    const isTiered = typeof end === 'object' && end.error === 'remote-read-pending';
    const throttleMs = end === overQuota ? runningQueue()?.throttleMs : undefined;
    if (end !== 'done') yield* waitMs(this.all.leaders.clock, throttleMs ?? (isTiered ? retryMs.tiered : retryMs.other));
  }
}
