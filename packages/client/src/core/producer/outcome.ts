import type { ErrorName } from '@millrace/protocol/errors';
import type { ProduceResult } from '@millrace/protocol/proto/generated/messages';
import type { TopicPartition } from '../consumer/batch.js';
import { fromTopicError, isErrorName, type MillraceError } from '../errors.js';

// Classifies the result of sending a batch, for the producer's retry logic (partition-sender.ts). That needs to know more than
// whether to retry: after an error such as a timeout, the batch may have been stored, so its sequence numbers must not be reused.

/** The result of one attempt to send a batch, classified for the sender. */
export type Outcome =
  | { readonly kind: 'stored'; readonly result: ProduceResult | undefined }
  /** The batch should be retried. `isMaybeStored` means that this attempt may have been stored despite the error. */
  | { readonly kind: 'retry'; readonly isMaybeStored: boolean; readonly error: MillraceError }
  /** The batch must not be retried. */
  | { readonly kind: 'rejected'; readonly isMaybeStored: boolean; readonly error: MillraceError }
  /** The leader of `leaderEpoch` expected a different sequence number from this producer. Nothing was stored. */
  | { readonly kind: 'sequence-gap'; readonly error: MillraceError; readonly leaderEpoch?: number }
  /** The log does not know this producer id. Nothing was stored. */
  | { readonly kind: 'unknown-producer'; readonly error: MillraceError };

/** What an error code implies about whether the batch was stored. Whether to retry comes from the server's retry hint. */
type StorageEffect = 'stored' | 'not-stored' | 'maybe-stored' | 'sequence-gap' | 'unknown-producer';

/**
 * The errors after which nothing was stored. This is a type and not a table, so it adds no bytes to the browser bundle. The
 * compiler still requires every error to be either here or in `storageEffects`.
 */
type NotStored =
  | 'malformed'
  | 'unsupported-version'
  | 'unexpected-message'
  | 'limit-exceeded'
  | 'shutting-down'
  | 'invalid-request'
  | 'overloaded'
  | 'quota-exceeded'
  | 'unknown-topic'
  | 'unknown-partition'
  | 'topic-exists'
  | 'invalid-topic'
  | 'invalid-config'
  | 'invalid-partitions'
  | 'invalid-replication-factor'
  | 'invalid-assignment'
  | 'policy-violation'
  | 'stale-topic-id'
  | 'not-leader'
  | 'deletion-incomplete'
  | 'corrupt-batch'
  | 'batch-too-large'
  | 'invalid-timestamp'
  | 'producer-fenced'
  | 'invalid-batch'
  | 'unsupported-compression'
  | 'no-transaction'
  | 'not-enough-replicas'
  | 'no-controller'
  | 'deadline-exceeded'
  | 'leader-not-available'
  | 'offset-not-available'
  | 'remote-read-pending'
  | 'remote-storage-failed'
  | 'election-not-needed'
  | 'preferred-leader-not-available'
  | 'eligible-leaders-not-available'
  | 'no-reassignment-in-progress'
  | 'transaction-coordinator-fenced'
  | 'offset-conflict'
  | 'conflict'
  | 'read-only-topic'
  | 'storage-failed'
  | 'disk-full'
  | 'offset-out-of-range'
  | 'durability-unavailable'
  | 'coordinator-not-available'
  | 'not-coordinator'
  | 'coordinator-load-in-progress'
  | 'concurrent-transactions'
  | 'invalid-producer-id-mapping'
  | 'invalid-transaction-timeout'
  | 'transactional-id-not-found'
  | 'transaction-abortable'
  | 'unstable-offset-commit'
  | 'group-id-not-found'
  | 'non-empty-group'
  | 'unknown-member-id'
  | 'stale-member-epoch'
  | 'unreleased-instance-id'
  | 'fenced-instance-id'
  | 'unsupported-assignor'
  | 'invalid-regular-expression'
  | 'group-max-size-reached'
  | 'inconsistent-group-protocol'
  | 'invalid-record-state'
  | 'topic-authorization-failed'
  | 'group-authorization-failed'
  | 'cluster-authorization-failed'
  | 'transactional-id-authorization-failed'
  | 'security-disabled'
  | 'authentication-failed'
  | 'session-ended'
  | 'too-many-logins'
  | 'unknown-key'
  | 'unknown-backup-job'
  | 'unknown-mirror'
  | 'unknown-user'
  | 'user-exists'
  | 'unacceptable-credential';

const storageEffects: Readonly<Record<Exclude<ErrorName, NotStored>, StorageEffect>> = {
  idle: 'maybe-stored',
  'timed-out': 'maybe-stored',
  internal: 'maybe-stored',
  'out-of-order-sequence': 'sequence-gap',
  'unknown-producer': 'unknown-producer',
  'duplicate-sequence': 'stored',
  'leader-changed': 'maybe-stored',
  'not-enough-replicas-after-append': 'maybe-stored',
  'corrupt-log': 'maybe-stored',
  unconfirmed: 'maybe-stored',
};

export function outcomeOf(result: ProduceResult, source?: TopicPartition): Outcome {
  if (result.error === null) return { kind: 'stored', result };
  const outcome = outcomeOfError(fromTopicError(result.error, source?.topic, source?.partition));
  return outcome.kind === 'sequence-gap' ? { ...outcome, leaderEpoch: result.leaderEpoch } : outcome;
}

/** Classifies the error of one batch or of a whole request. */
export function outcomeOfError(error: MillraceError): Outcome {
  // An unknown error code from a newer server may have stored the batch.
  const effect = isErrorName(error.code)
    ? (storageEffects[error.code as keyof typeof storageEffects] ?? 'not-stored')
    : 'maybe-stored';
  if (effect === 'stored') return { kind: 'stored', result: undefined };
  if (effect === 'sequence-gap' || effect === 'unknown-producer') return { kind: effect, error };
  return { kind: error.retriable ? 'retry' : 'rejected', isMaybeStored: effect === 'maybe-stored', error };
}
