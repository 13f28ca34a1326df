// The calls into Rust for log compaction. One compaction of a partition has three steps. The store, which owns a shard's logs,
// makes a plan of the segments to clean. A cleaner thread then runs the pass, which writes new files without the replaced
// records. Finally the store swaps those files into the log, which starts a new generation of it, or discards them.

import { randomBytes } from 'node:crypto';
import type { BindingStore, CleaningPlan, DirtyLog, PassLimits, PassReport } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { CleaningPlan, DirtyLog } from './generated/addon.js';

/**
 * The store's side of log compaction (native/src/storage/cleaning). Runs on the shard's thread. Every call may start work
 * that needs a tick.
 */
export class StoreCleaning {
  /** Number of swaps so far. No partition's generation changes between them. */
  swapsCount = 0;
  readonly #native: BindingStore;

  constructor(native: BindingStore) {
    this.#native = native;
  }

  /**
   * Describes the compacted partitions. Call it periodically: it also closes active segments that are too old, and requests
   * the checkpoint that makes closed segments cleanable.
   */
  dirtyLogs(): readonly DirtyLog[] {
    return this.#native.dirtyLogs();
  }

  /**
   * Plans a pass, unless nothing can be cleaned or the partition already has one. Every plan ends with `swap` or `discard`,
   * after the cleaner has stopped.
   */
  plan(handle: number): CleaningPlan | undefined {
    return this.#native.planCleaning(handle) ?? undefined;
  }

  /** Makes the cleaner's files part of the log. Returns false, and deletes them, if the plan has become stale. */
  swap(planId: number): boolean {
    const isSwapped = this.#native.endCleaning(planId, true);
    if (isSwapped) this.swapsCount += 1;
    return isSwapped;
  }

  discard(planId: number): void {
    this.#native.endCleaning(planId, false);
  }
}

export type { PassLimits, PassReport } from './generated/addon.js';

/** Runs a pass of the log cleaner (native/src/compaction). It blocks the thread, possibly for minutes. */
export function runCleaning(planId: number, limits: PassLimits): PassReport {
  return loadAddon().runCleaning(planId, limits, randomBytes(16));
}

/** Makes the plan's pass stop soon, or not start. Any thread may call this. */
export function cancelCleaning(planId: number): void {
  loadAddon().cancelCleaning(planId);
}

/** Limits the bytes that all passes of this process read and write per second, including the running ones. */
export function setCleanerIoRate(bytesPerSecond: number | undefined): void {
  loadAddon().setCleanerIoRate(bytesPerSecond);
}
