import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { Batches, HeldRead, LargerBatch } from '../../model/ports.js';
import { offsetsOf } from '../partitions/isolation.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { mapBounded } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';
import { DelayedFetch } from './delayed-fetch.js';
import { endOfEpoch } from './end-of-epoch.js';
import type { FetchEntry, FetchedPartition, FetchPorts, FetchRequest, FetchResult } from './fetch-types.js';

/** A socket's send buffer usually accepts a response of this size at once. */
const shrunkSizeMin = 64 << 10;

type BatchRange = Pick<Batches, 'base' | 'next' | 'size' | 'generation'>;

/** Ends a fetch's wait. Without `needsResults` it is cancelled, and may complete with no results. */
export type StopFetch = (options?: { readonly needsResults: boolean }) => void;

/** The fetch operation for all protocols. Reads partitions concurrently and waits if too little data is available. */
export class Fetch {
  readonly ports: FetchPorts;
  readonly waiting = new Set<DelayedFetch>();
  #isShuttingDown = false;

  constructor(ports: FetchPorts) {
    this.ports = ports;
  }

  /**
   * Re-reads exactly the same batches after sending them from their file was interrupted. Passes `undefined` if they no longer
   * exist, in which case a partly sent message cannot be completed (durability.md rule 18). `done` must copy what it keeps.
   */
  reread(routed: RoutedPartition, range: BatchRange, done: (bytes: Uint8Array | undefined) => void): void {
    const { memory } = this.ports;
    memory.reserve(range.size, () =>
      readExactly(routed, range, (bytes) => {
        done(bytes);
        memory.release(range.size);
      }),
    );
  }

  /** Called at shutdown. Completes all waiting fetches with the available data. */
  completeAll(): void {
    this.#isShuttingDown = true;
    for (const fetch of [...this.waiting]) fetch.completeNow();
  }

  /**
   * Starts a fetch. `done` is called once, possibly before this returns. The returned function cancels the fetch, which
   * then completes without waiting for more data.
   */
  start(request: FetchRequest, done: (result: FetchResult) => void): StopFetch {
    if (!request.entries.some(mayHaveDiverged)) return this.#read(request, done);
    let isCancelled = false;
    let cancel: StopFetch = () => {
      isCancelled = true;
    };
    findDivergences(request.entries, (diverged) => {
      const entries = request.entries.filter((_, index) => !diverged.has(index));
      // A divergence is reported without waiting for data on the other entries.
      const rest = diverged.size === 0 ? request : { ...request, entries, sizeMin: 0, waitMs: 0 };
      cancel = this.#read(rest, ({ results, release }) => {
        let next = 0;
        done({ results: request.entries.flatMap((_, index) => diverged.get(index) ?? results[next++] ?? []), release });
      });
      if (isCancelled) cancel({ needsResults: true });
    });
    return (options) => cancel(options);
  }

  /**
   * The batches of all unsent responses share one memory budget. A response may take half of what is free, so that a few slow
   * consumers cannot hold all of it.
   */
  get #heldSizeMax(): number {
    return Math.min(this.ports.sizeMax, Math.max(shrunkSizeMin, Math.floor(this.ports.memory.freeSize / 2)));
  }

  #read(request: FetchRequest, done: (result: FetchResult) => void): StopFetch {
    const sizeMax = request.isBorrowed ? request.sizeMax : Math.min(request.sizeMax, this.#heldSizeMax);
    // Never wait for more bytes than fit in a response.
    const sizeMin = Math.min(request.sizeMin, sizeMax);
    const waitMs = this.#isShuttingDown ? 0 : request.waitMs;
    const fetch = new DelayedFetch(this.ports, this.waiting, { ...request, sizeMin, sizeMax, waitMs }, inRequest(done));
    fetch.start();
    return (options) => (options?.needsResults === true ? fetch.completeNow() : fetch.cancel());
  }
}

/**
 * Reads exactly `size` bytes from `base`, using several reads if necessary. Passes `undefined` if the log no longer has
 * those batches there. Compaction removes some of them, and the same number of bytes then ends at another offset.
 */
function readExactly(
  routed: RoutedPartition,
  { base, next, size, generation }: BatchRange,
  done: (bytes: Uint8Array | undefined) => void,
): void {
  const { calls, route } = routed;
  const bytes = new Uint8Array(size);
  const hold = (from: Offset, left: number) =>
    calls.call<HeldRead | LargerBatch>(
      (port, callback) => port.hold(route.handle, { offset: from, sizeMax: left, generation }, callback),
      (result) => {
        const batches = result.ok && 'batches' in result.value ? result.value.batches : undefined;
        // In a compacted log, any batch may follow a gap.
        const startsRight = batches !== undefined && batches.base >= from;
        if (!startsRight || batches.size > left || (batches.size === left) !== (batches.next === next)) {
          batches?.release?.();
          done(undefined);
          return;
        }
        let at = size - left;
        for (const part of batches.parts) {
          bytes.set(part, at);
          at += part.length;
        }
        batches.release?.();
        if (batches.size === left) done(bytes);
        else hold(batches.next, left - batches.size);
      },
    );
  hold(base, size);
}

// Checks a Kafka consumer's last fetched epoch against the log before a fetch (KIP-320, KIP-595).

/**
 * Whether the entry needs a divergence check. The common case, the current leader epoch, does not, because that epoch has
 * not ended.
 */
function mayHaveDiverged({ lastEpoch = -1, routed }: FetchEntry): boolean {
  return lastEpoch >= 0 && lastEpoch !== routed.route.leaderEpoch;
}

/** Finds the entries that must not be read, and returns their results by index. */
function findDivergences(
  entries: readonly FetchEntry[],
  done: (diverged: ReadonlyMap<number, Result<FetchedPartition, Failure>>) => void,
): void {
  const candidates = [...entries.entries()].filter(([, entry]) => mayHaveDiverged(entry));
  mapBounded(
    candidates,
    ([, entry], report: (found: DivergenceResult) => void) => findDivergence(entry, report),
    (found) => {
      const diverged = new Map<number, Result<FetchedPartition, Failure>>();
      for (const [at, result] of found.entries()) {
        const [index] = candidates[at] as (typeof candidates)[number];
        if (!result.ok) diverged.set(index, result);
        else if (result.value !== undefined) diverged.set(index, ok(result.value));
      }
      done(diverged);
    },
  );
}

/** The value is `undefined` if the epochs show no divergence. */
type DivergenceResult = Result<FetchedPartition | undefined, Failure>;

function findDivergence({ routed, offset, lastEpoch = -1 }: FetchEntry, done: (found: DivergenceResult) => void): void {
  endOfEpoch(routed, lastEpoch, (found) => {
    if (!found.ok) return done(found);
    const divergence = found.value;
    // The consumer has read from a leader epoch that this log has never had.
    if (divergence === undefined) return done(failed({ error: 'offset-out-of-range' }));
    if (divergence.leaderEpoch >= lastEpoch && divergence.end >= offset) return done(ok(undefined));
    routed.calls.describe(routed.route.handle, (result) => {
      if (!result.ok) return done(result);
      // An offset below the log start is out of range, regardless of the divergence.
      if (offset < result.value.logStart) done(failed({ error: 'offset-out-of-range' }));
      else done(ok({ ...offsetsOf(result.value), batches: undefined, divergence }));
    });
  });
}
