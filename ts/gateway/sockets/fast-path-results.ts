import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { FastPath, FastPathOutcome } from '../../native/fast-path.js';
import type { RejectionReason } from '../../native/log.js';
import type { StoredBatch } from '../operations/produce.js';

/** What the hosting thread provides to a server that uses the fast path. */
export interface FastPathSockets {
  readonly fastPath: FastPath;
  /** Converts a shard's rejection reason to the error for the client. */
  readonly failureOf: (reason: RejectionReason) => Failure;
}

const timedOut: Failure = { error: 'timed-out', message: 'the batch may or may not have been stored' };

type AppendResult = Result<Omit<StoredBatch, 'next'>, Failure>;

/**
 * Converts fast-path outcomes to the results that the produce operation would have returned, and counts rejections as it
 * does.
 */
export function resultsOf(
  outcomes: readonly FastPathOutcome[],
  failureOf: FastPathSockets['failureOf'],
  countRejected: (error: ErrorName) => void,
): readonly AppendResult[] {
  const results = outcomes.map((outcome) => resultOf(outcome, failureOf));
  for (const result of results) if (!result.ok) countRejected(result.error.error);
  return results;
}

function resultOf(outcome: FastPathOutcome, failureOf: FastPathSockets['failureOf']): AppendResult {
  if (outcome.kind === 'rejected') return failed(failureOf(outcome.reason));
  if (outcome.kind === 'timed-out') return failed(timedOut);
  const { base, logStart, timestampMs, leaderEpoch, isBuffered, isDuplicate } = outcome;
  return ok({
    base: offset(base),
    logStart: offset(logStart),
    timestampMs,
    isLogAppendTime: timestampMs >= 0,
    leaderEpoch,
    durability: isBuffered ? 'buffered' : 'fsync',
    isDuplicate,
  });
}
