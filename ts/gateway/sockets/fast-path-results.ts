import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { Appended, StoredBatch } from '../../model/ports.js';
import type { FastPath, Outcome } from '../../native/fast-path.js';
import { decodeRejectionReason, type RejectionReason } from '../../native/log-events.js';
import type { PeerShard } from '../../native/replication.js';
import { failure as failureSchema, parseJson } from '../../rpc/schema.js';

/** What the hosting thread provides to a server, for the fast path. */
export interface FastPathSockets {
  readonly native: FastPath;
  /** Converts a shard's rejection reason to the error for the client. */
  readonly failureOf: (reason: RejectionReason) => Failure;
  /** Dials a replication link to a shard of another node, until there is one or the returned function is called. */
  readonly dialLink: (leader: PeerShard, onLinked: () => void) => () => void;
}

const timedOut: Failure = { error: 'timed-out', message: 'the batch may or may not have been stored' };

const unreadable: Failure = {
  error: 'leader-changed',
  message: 'the leader has reported a failure that this node does not know',
};

/**
 * Converts fast-path outcomes to the results that the produce operation would have returned, and counts rejections as it
 * does.
 */
export function resultsOf(
  outcomes: readonly Outcome[],
  failureOf: FastPathSockets['failureOf'],
  countRejected: (error: ErrorName) => void,
): readonly Result<StoredBatch, Failure>[] {
  const results = outcomes.map((outcome) => resultOf(outcome, failureOf));
  for (const result of results) if (!result.ok) countRejected(result.error.error);
  // The timestamp is -1 if the batch keeps those of its producer.
  return results.map((each) => (each.ok ? ok({ ...each.value, isLogAppendTime: each.value.timestampMs >= 0 }) : each));
}

export function resultOf(
  { stored, rejection, failure }: Outcome,
  failureOf: FastPathSockets['failureOf'],
): Result<Appended, Failure> {
  if (stored !== undefined)
    return ok({ ...stored, base: offset(stored.base), next: offset(stored.next), logStart: offset(stored.logStart) });
  if (rejection !== undefined) return failed(failureOf(decodeRejectionReason(rejection, 0)));
  return failed(failure === undefined ? timedOut : (parseJson(failureSchema, Buffer.from(failure)) ?? unreadable));
}
