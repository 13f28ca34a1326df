// Checks a Kafka consumer's last fetched epoch against the log before a fetch (KIP-320, KIP-595).

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { mapBounded } from '../requests/map-bounded.js';
import { endOfEpoch } from './end-of-epoch.js';
import type { FetchEntry, FetchedPartition } from './fetch-types.js';

/**
 * Whether the entry needs a divergence check. The common case, the current leader epoch, does not, because that epoch has
 * not ended.
 */
export function mayHaveDiverged({ lastEpoch = -1, routed }: FetchEntry): boolean {
  return lastEpoch >= 0 && lastEpoch !== routed.route.leaderEpoch;
}

/** Finds the entries that must not be read, and returns their results by index. */
export function findDivergences(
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
      const { logStart, highWatermark, lastStable } = result.value;
      // An offset below the log start is out of range, regardless of the divergence.
      done(
        offset < logStart
          ? failed({ error: 'offset-out-of-range' })
          : ok({ logStart, highWatermark, lastStable, batches: undefined, divergence }),
      );
    });
  });
}
