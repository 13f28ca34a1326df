import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { RoutedPartition } from '../partitions/routing.js';

export interface EpochEnd {
  /** The largest epoch that is at most the requested one. */
  readonly leaderEpoch: number;
  readonly end: Offset;
}

/**
 * Finds the end offset of a leader epoch. The result is `undefined` if the epoch is newer than the current one. `done` may
 * be called before this returns.
 */
export function endOfEpoch(
  { calls, route }: RoutedPartition,
  leaderEpoch: number,
  done: (result: Result<EpochEnd | undefined, Failure>) => void,
): void {
  if (leaderEpoch > route.leaderEpoch) done(ok(undefined));
  else calls.call<EpochEnd>((port, callback) => port.epochEnd(route.handle, leaderEpoch, callback), done);
}
