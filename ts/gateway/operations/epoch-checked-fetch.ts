import type { Failure, PartitionDescription } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { type EpochEnd, endOfEpoch } from './end-of-epoch.js';
import type { FetchEntry, FetchedPartition, MultiFetchRequest } from './fetch-types.js';
import { mapBounded } from './map-bounded.js';
import type { MultiFetch } from './multi-fetch.js';

/** A partition to fetch, with the consumer's last fetched epoch. */
export interface EpochFetchEntry extends FetchEntry {
  /** Leader epoch of the last record that the consumer read. Negative if it read none or did not say. */
  readonly lastEpoch: number;
}

export interface EpochFetchRequest extends MultiFetchRequest {
  readonly entries: readonly EpochFetchEntry[];
}

export interface EpochFetchResult extends FetchedPartition {
  /**
   * Set if the consumer's position has diverged from the log. Gives the last epoch they share and its end offset. Nothing
   * was read.
   */
  readonly divergence?: EpochEnd;
}

export type EpochFetchResults = readonly Result<EpochFetchResult, Failure>[];

/**
 * Like `MultiFetch.start`, but first checks each entry for log divergence. If any entry has diverged, the response is sent
 * without waiting for data on the others.
 */
export function fetchWithEpochCheck(
  multiFetch: MultiFetch,
  request: EpochFetchRequest,
  done: (results: EpochFetchResults, release: () => void) => void,
): () => void {
  if (!request.entries.some(mayHaveDiverged)) return read(multiFetch, request, noneDiverged, done);
  let isCancelled = false;
  let cancel = () => {
    isCancelled = true;
  };
  findDivergences(request.entries, (diverged) => {
    cancel = diverged.size === 0 ? read(multiFetch, request, diverged, done) : readOthers(multiFetch, request, diverged, done);
    if (isCancelled) cancel();
  });
  return () => cancel();
}

type DivergedEntries = ReadonlyMap<number, Result<EpochFetchResult, Failure>>;

const noneDiverged: DivergedEntries = new Map();

function readOthers(
  multiFetch: MultiFetch,
  request: EpochFetchRequest,
  diverged: DivergedEntries,
  done: (results: EpochFetchResults, release: () => void) => void,
): () => void {
  const entries = request.entries.filter((_, index) => !diverged.has(index));
  return read(multiFetch, { ...request, entries, sizeMin: 0, waitMs: 0 }, diverged, done);
}

function read(
  multiFetch: MultiFetch,
  request: MultiFetchRequest,
  diverged: DivergedEntries,
  done: (results: EpochFetchResults, release: () => void) => void,
): () => void {
  return multiFetch.start(request, (fetched) => {
    const { results } = fetched;
    const release = () => fetched.release();
    if (diverged.size === 0) {
      done(results, release);
      return;
    }
    const all = results.length + diverged.size;
    let next = 0;
    const merged = Array.from(
      { length: all },
      (_, index) => diverged.get(index) ?? (results[next++] as Result<FetchedPartition, Failure>),
    );
    done(merged, release);
  });
}

/**
 * Whether the entry needs a divergence check. The common case, the current leader epoch, does not, because that epoch has
 * not ended.
 */
function mayHaveDiverged({ lastEpoch, routed }: EpochFetchEntry): boolean {
  return lastEpoch >= 0 && lastEpoch !== routed.route.leaderEpoch;
}

/** Finds the entries that must not be read, and returns their results by index. */
function findDivergences(entries: readonly EpochFetchEntry[], done: (diverged: DivergedEntries) => void): void {
  const candidates = [...entries.entries()].filter(([, entry]) => mayHaveDiverged(entry));
  mapBounded(
    candidates,
    ([, entry], report: (found: DivergenceResult) => void) => findDivergence(entry, report),
    (found) => {
      const diverged = new Map<number, Result<EpochFetchResult, Failure>>();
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
type DivergenceResult = Result<EpochFetchResult | undefined, Failure>;

function findDivergence({ routed, offset, lastEpoch }: EpochFetchEntry, done: (found: DivergenceResult) => void): void {
  endOfEpoch(routed, lastEpoch, (found) => {
    if (!found.ok) return done(found);
    const divergence = found.value;
    // The consumer has read from a leader epoch that this log has never had.
    if (divergence === undefined) return done(failed({ error: 'offset-out-of-range' }));
    if (divergence.leaderEpoch >= lastEpoch && divergence.end >= offset) return done(ok(undefined));
    routed.calls.call<PartitionDescription>(
      (port, callback) => port.describe(routed.route.handle, callback),
      (result) => {
        if (!result.ok) return done(result);
        const { logStart, highWatermark } = result.value;
        // An offset below the log start is out of range, regardless of the divergence.
        done(
          offset < logStart
            ? failed({ error: 'offset-out-of-range' })
            : ok({ logStart, highWatermark, batches: undefined, divergence }),
        );
      },
    );
  });
}
