// Adapts the fetch operation for WebSocket and REST clients, which read one partition and are told where to resume if their
// position is not in the log.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { KeySet } from '@millrace/protocol/record-filter';
import type { Batches, PartitionDescription } from '../../model/ports.js';
import type { ReadBounds } from '../../model/read-bounds.js';
import { withoutAborted } from '../partitions/aborted-batches.js';
import { offsetsOf } from '../partitions/isolation.js';
import { leaderWaitMs } from '../partitions/leader-waits.js';
import type { RoutedPartition } from '../partitions/routing.js';
import {
  checkPosition,
  type Divergence,
  findCommonOffset,
  type Position,
  readableEndOf,
  type StartLookup,
} from '../partitions/start.js';
import { runningQueue } from '../requests/queue.js';
import type { StopFetch } from './fetch.js';
import type { FetchRequest } from './fetch-types.js';
import type { Operations } from './operations.js';

export interface PartitionFetchRequest extends Position, Pick<FetchRequest, 'sizeMax' | 'sizeMin' | 'waitMs' | 'isolation'> {
  readonly topic: string;
  readonly partition: number;
  /**
   * Allows leaving out the records of other keys, and ending at `until`. The *key index*, which lists where each key's records
   * are, then serves the fetch if it can.
   */
  readonly wanted?: { readonly keys: KeySet; readonly until: number } | undefined;
}

export interface Fetched extends ReadBounds {
  readonly routed: RoutedPartition;
  /** Valid only while `done` runs. In a committed read, the batches of aborted transactions are empty. */
  readonly batches: Batches | undefined;
  readonly divergence: Divergence | undefined;
}

interface RunningFetch {
  isAbandoned?: true;
  stop?: StopFetch;
}

type FetchOperations = Pick<Operations, 'leaders' | 'fetch' | 'keyReads'>;
type Done = (result: Result<Fetched, Failure>) => void;

/** Continues on the new leader if the leader changes meanwhile. `done` is called once, possibly before this returns. */
export function fetchPartition(operations: FetchOperations, request: PartitionFetchRequest, done: Done): void {
  const { leaders } = operations;
  const { topic, partition, sizeMin } = request;
  // With `sizeMin` 0 the fetch responds at once. Its `waitMs` must then be 0 too, because only that makes the fetch operation
  // read the current offsets instead of cached ones.
  const waitMs = sizeMin === 0 ? 0 : request.waitMs;
  const { syncMark } = leaders;
  const startedMs = leaders.clock.monotonicMs();
  const running: RunningFetch = {};
  const forget =
    waitMs === 0
      ? undefined
      : runningQueue()?.whenClosed(() => {
          running.isAbandoned = true;
          running.stop?.({ needsResults: true });
        });
  const attempt = (routed: RoutedPartition, onResult: Done) => {
    const leftMs = waitMs - Math.floor(leaders.clock.monotonicMs() - startedMs);
    fetchFrom(operations, { routed, checkView: leaders.viewCheck(syncMark) }, { ...request, waitMs: leftMs }, running, onResult);
  };
  leaders.withLeader({ topic, partition, waitMs: waitMs + leaderWaitMs }, attempt, (result) => {
    forget?.();
    done(result);
  });
}

function fetchFrom(
  { leaders, fetch, keyReads }: FetchOperations,
  lookup: Omit<StartLookup, 'start'>,
  request: PartitionFetchRequest,
  running: RunningFetch,
  done: Done,
): void {
  const { topicId, offset, leaderEpoch, sizeMax, sizeMin, waitMs, isolation, wanted } = request;
  const { routed } = lookup;

  const describe = (then: (log: PartitionDescription) => void) =>
    routed.calls.describe(routed.route.handle, (result) => (result.ok ? then(result.value) : done(result)));

  const reportDivergence = (kind: Divergence['kind'], common = 0) =>
    describe((log) => {
      const { logStart } = log;
      // An offset above the log end is an error: there is no position to resume at.
      if (kind === 'offset-out-of-range' && offset >= logStart)
        return done(failed(checkPosition(lookup, request, readableEndOf(routed, log)) ?? { error: 'offset-out-of-range' }));
      const divergence = { kind, requested: offset, offset: Math.max(common, logStart) as Offset };
      done(ok({ ...offsetsOf(log), routed, batches: undefined, divergence }));
    });

  const read = () => {
    if (wanted === undefined) return readLog();
    const query = {
      keys: wanted.keys,
      from: offset,
      until: wanted.until as Offset,
      sizeMax,
      isolation: isolation ?? 'read_uncommitted',
    };
    keyReads.select(routed, query, (selected) => {
      const batches = selected.ok ? selected.value?.batches : undefined;
      if (!selected.ok && selected.error.error === 'overloaded') done(selected);
      else if (batches === undefined) readLog();
      else describe((log) => done(ok({ ...offsetsOf(log), routed, batches, divergence: undefined })));
    });
  };

  const readLog = () => {
    const entries = [{ routed, offset, sizeMax }];
    const fromLog = { entries, sizeMax, sizeMin, waitMs: running.isAbandoned ? 0 : waitMs, isolation, isBorrowed: true };
    running.stop = fetch.start(fromLog, ({ results: [result], release }) => {
      assert(result !== undefined, () => 'a fetch has no result for its partition');
      // The client's position was checked for truncation before the fetch began to wait. If the leader epoch has changed since,
      // that check no longer holds. `not-leader` makes `withLeader` start again.
      if (!leaders.isCurrent(routed)) done(failed({ error: 'not-leader' }));
      else if (result.ok) done(withoutAborted({ ...result.value, routed, batches: result.value.batches, divergence: undefined }));
      else if (result.error.error === 'offset-out-of-range') reportDivergence('offset-out-of-range');
      else done(result);
      release();
    });
  };

  const behind = checkPosition(lookup, request, Number.POSITIVE_INFINITY);
  if (behind !== undefined) done(failed(behind));
  else if (topicId !== undefined && topicId !== routed.topic.topicId) reportDivergence('recreated');
  else if (leaderEpoch === undefined) read();
  else {
    findCommonOffset(routed, offset, leaderEpoch, (common) => {
      if (!common.ok) done(common);
      else if (common.value < offset) reportDivergence('truncated', common.value);
      else read();
    });
  }
}
