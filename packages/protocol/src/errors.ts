// The table of all request errors, with their codes in proto/millrace/v1/error.proto and in the Kafka protocol. A code is
// never reused for a different error. docs/generated/error-codes.md is generated from this table.

/**
 * The HTTP response header by which a gateway marks a request that it rejected for its Host or Origin header. The value is
 * `host` or `origin`. Clients use it to tell this from a 403 of a proxy or another web server.
 */
export const rejectedHeader = 'millrace-rejected';

export type Retry = 'never' | 'later' | 'reconnect' | 'refresh';

interface ErrorRow {
  /** ErrorCode in error.proto. */
  readonly code: number;
  /** The corresponding Kafka error code. */
  readonly kafka: number;
  readonly retry: Retry;
  /** Default message, used when the failure has no more specific one. */
  readonly text: string;
}

export const errors = {
  malformed: { code: 1, kafka: 42, retry: 'never', text: 'the message is malformed' },
  'unsupported-version': { code: 2, kafka: 35, retry: 'never', text: 'the protocol version is not supported' },
  'unexpected-message': {
    code: 3,
    kafka: 42,
    retry: 'never',
    text: 'the message is not valid in the current state of the connection',
  },
  'limit-exceeded': { code: 4, kafka: 42, retry: 'never', text: 'a connection limit was exceeded' },
  idle: { code: 5, kafka: 13, retry: 'reconnect', text: 'the connection was idle for too long' },
  'shutting-down': { code: 6, kafka: 13, retry: 'reconnect', text: 'the node is shutting down' },
  'invalid-request': { code: 7, kafka: 42, retry: 'never', text: 'a field of the request is invalid' },
  'timed-out': { code: 8, kafka: 7, retry: 'later', text: 'the request timed out; it may or may not have been applied' },
  internal: { code: 9, kafka: -1, retry: 'never', text: 'internal error; see the node log for details' },
  overloaded: { code: 10, kafka: 89, retry: 'later', text: 'a queue is full; the request was not applied' },
  'no-controller': {
    code: 11,
    kafka: 7,
    retry: 'later',
    text: 'the cluster has no controller, because a majority of its voters is not reachable; the request was not applied',
  },
  'deadline-exceeded': {
    code: 12,
    kafka: 7,
    retry: 'later',
    text: 'the request arrived after its deadline, and was not started',
  },

  'unknown-topic': { code: 20, kafka: 3, retry: 'refresh', text: 'the topic does not exist; create it first' },
  'unknown-partition': { code: 21, kafka: 3, retry: 'refresh', text: 'the partition does not exist' },
  'topic-exists': { code: 22, kafka: 36, retry: 'never', text: 'a topic with this name already exists' },
  'invalid-topic': { code: 23, kafka: 17, retry: 'never', text: 'the topic name is invalid' },
  'invalid-config': { code: 24, kafka: 40, retry: 'never', text: 'a config name is unknown or its value is invalid' },
  'invalid-partitions': { code: 25, kafka: 37, retry: 'never', text: 'the number of partitions is invalid' },
  'invalid-replication-factor': {
    code: 26,
    kafka: 38,
    retry: 'never',
    text: 'the replication factor is larger than the number of available nodes',
  },
  'stale-topic-id': { code: 27, kafka: 100, retry: 'refresh', text: 'the topic with this ID was deleted' },
  'not-leader': { code: 28, kafka: 6, retry: 'refresh', text: 'this node is not the leader for the partition' },
  'deletion-incomplete': {
    code: 29,
    kafka: 56,
    retry: 'never',
    text: 'the topic was deleted, but some of its files could not be removed',
  },
  'invalid-assignment': { code: 30, kafka: 39, retry: 'never', text: 'the replica assignment is invalid' },
  'policy-violation': { code: 31, kafka: 44, retry: 'never', text: 'the topic configuration does not allow this request' },
  'leader-not-available': { code: 32, kafka: 5, retry: 'refresh', text: 'the partition has no leader at the moment' },
  'leader-changed': {
    code: 33,
    kafka: 6,
    retry: 'refresh',
    text: 'the leader changed before the batch was replicated; it may or may not have been stored',
  },
  'offset-not-available': {
    code: 34,
    kafka: 78,
    retry: 'later',
    text: 'the new leader does not know the high watermark yet',
  },
  'election-not-needed': { code: 35, kafka: 84, retry: 'never', text: 'the partition does not need a leader election' },
  'preferred-leader-not-available': { code: 36, kafka: 80, retry: 'later', text: 'the preferred leader is not in sync' },
  'eligible-leaders-not-available': { code: 37, kafka: 83, retry: 'later', text: 'no replica of the partition is available' },
  'no-reassignment-in-progress': { code: 38, kafka: 85, retry: 'never', text: 'the partition is not being reassigned' },

  'corrupt-batch': { code: 40, kafka: 2, retry: 'never', text: 'the record batch is corrupt or malformed' },
  'batch-too-large': { code: 41, kafka: 10, retry: 'never', text: 'the record batch is larger than the topic allows' },
  'invalid-timestamp': { code: 42, kafka: 32, retry: 'never', text: 'a timestamp is outside the allowed range' },
  'out-of-order-sequence': {
    code: 43,
    kafka: 45,
    retry: 'never',
    text: 'out of order sequence number: an earlier batch from this producer is missing',
  },
  'unknown-producer': { code: 44, kafka: 59, retry: 'never', text: 'the partition no longer has any state for this producer' },
  'producer-fenced': {
    code: 45,
    kafka: 47,
    retry: 'never',
    text: 'the producer was fenced: a newer producer has the same ID, or an operator aborted its transaction',
  },
  'duplicate-sequence': {
    code: 46,
    kafka: 46,
    retry: 'never',
    text: 'duplicate sequence number: the batch was already written, but too long ago to report its offset',
  },
  'invalid-batch': { code: 47, kafka: 87, retry: 'never', text: 'the record batch is not valid in a produce request' },
  'unsupported-compression': { code: 48, kafka: 76, retry: 'never', text: 'the compression type is not supported' },
  'no-transaction': { code: 49, kafka: 48, retry: 'never', text: 'the batch is transactional, but no transaction was started' },
  'not-enough-replicas': {
    code: 50,
    kafka: 19,
    retry: 'later',
    text: 'there are fewer in-sync replicas than the topic requires',
  },
  'not-enough-replicas-after-append': {
    code: 51,
    kafka: 20,
    retry: 'later',
    text: 'the batch was written, but to fewer in-sync replicas than the topic requires; it may or may not be kept',
  },
  'transaction-coordinator-fenced': {
    code: 52,
    kafka: 52,
    retry: 'never',
    text: 'a newer transaction coordinator has already written a marker for this producer',
  },
  'offset-conflict': {
    code: 53,
    kafka: 42,
    retry: 'never',
    text: 'the log does not end at the expected offset; nothing was imported',
  },
  'read-only-topic': { code: 54, kafka: 44, retry: 'never', text: 'the topic is read-only (read.only=true)' },
  conflict: { code: 55, kafka: 42, retry: 'never', text: 'the key has changed; nothing was written' },

  'storage-failed': {
    code: 60,
    kafka: 56,
    retry: 'never',
    text: 'the log directory failed; nothing was written, and the node rejects writes until it is restarted',
  },
  'disk-full': { code: 61, kafka: 56, retry: 'later', text: 'the disk is full' },
  'offset-out-of-range': { code: 62, kafka: 1, retry: 'never', text: 'the offset is out of range' },
  'corrupt-log': { code: 63, kafka: 2, retry: 'never', text: 'the data at this offset is corrupt or unreadable' },
  'durability-unavailable': { code: 64, kafka: 87, retry: 'never', text: 'the topic does not provide the requested durability' },
  unconfirmed: {
    code: 65,
    kafka: 56,
    retry: 'never',
    text: 'the log directory failed during the write; whether the batch was stored is unknown until the node restarts',
  },

  'coordinator-not-available': {
    code: 70,
    kafka: 15,
    retry: 'later',
    text: 'the coordinator is not available; the request may or may not have been applied',
  },
  'not-coordinator': {
    code: 71,
    kafka: 16,
    retry: 'refresh',
    text: 'this node is not the coordinator; the request may or may not have been applied',
  },
  'coordinator-load-in-progress': { code: 72, kafka: 14, retry: 'later', text: 'the coordinator is still loading its state' },
  'concurrent-transactions': { code: 73, kafka: 51, retry: 'later', text: 'the previous transaction is still being completed' },
  'invalid-producer-id-mapping': {
    code: 74,
    kafka: 49,
    retry: 'never',
    text: 'the producer ID does not belong to this transactional ID, which may have expired; initialize the producer again',
  },
  'invalid-transaction-timeout': {
    code: 75,
    kafka: 50,
    retry: 'never',
    text: 'the transaction timeout is not between 1 ms and transaction.max.timeout.ms',
  },
  'transactional-id-not-found': { code: 76, kafka: 105, retry: 'never', text: 'the transactional ID does not exist' },
  'transaction-abortable': {
    code: 77,
    kafka: 120,
    retry: 'never',
    text: 'the transaction cannot continue; abort it and start another',
  },
  'unstable-offset-commit': {
    code: 78,
    kafka: 88,
    retry: 'later',
    text: 'a transaction that has not ended yet may change the committed offset',
  },

  'group-id-not-found': { code: 80, kafka: 69, retry: 'never', text: 'the group does not exist' },
  'non-empty-group': { code: 81, kafka: 68, retry: 'never', text: 'the group has members; stop them first' },
  'unknown-member-id': {
    code: 82,
    kafka: 25,
    retry: 'never',
    text: 'the member is no longer in the group and has lost its partitions; join again',
  },
  'stale-member-epoch': {
    code: 83,
    kafka: 113,
    retry: 'never',
    text: 'the member epoch is stale; the partition may have moved to another member',
  },
  'unreleased-instance-id': {
    code: 84,
    kafka: 111,
    retry: 'later',
    text: 'another member of the group still has this instance ID',
  },
  'fenced-instance-id': { code: 85, kafka: 82, retry: 'never', text: 'another member has taken over this instance ID' },
  'unsupported-assignor': { code: 86, kafka: 112, retry: 'never', text: 'the assignor is unknown; use uniform or range' },
  'invalid-regular-expression': { code: 87, kafka: 128, retry: 'never', text: 'the regular expression is invalid' },
  'group-max-size-reached': { code: 88, kafka: 81, retry: 'never', text: 'the group has reached its maximum number of members' },
  'inconsistent-group-protocol': { code: 89, kafka: 23, retry: 'never', text: "the group's members use another protocol" },

  'invalid-record-state': {
    code: 100,
    kafka: 121,
    retry: 'never',
    text: 'the member does not hold the record, because its lock has expired or the partition has a new leader',
  },

  'topic-authorization-failed': { code: 110, kafka: 29, retry: 'never', text: 'not authorized to access the topic' },
  'group-authorization-failed': { code: 111, kafka: 30, retry: 'never', text: 'not authorized to access the group' },
  'cluster-authorization-failed': {
    code: 112,
    kafka: 31,
    retry: 'never',
    text: 'not authorized to perform this operation on the cluster',
  },
  'transactional-id-authorization-failed': {
    code: 113,
    kafka: 53,
    retry: 'never',
    text: 'not authorized to use the transactional ID',
  },
  'security-disabled': {
    code: 114,
    kafka: 54,
    retry: 'never',
    text: 'security is off on this node; start it with --security-enable, or for development with --dev',
  },
  'authentication-failed': { code: 115, kafka: 58, retry: 'never', text: 'the credentials are missing or invalid' },
  'session-ended': { code: 116, kafka: 58, retry: 'reconnect', text: 'the login has expired or was revoked; log in again' },
  'too-many-logins': {
    code: 117,
    kafka: 58,
    retry: 'later',
    text: 'too many failed logins from this address; try again in a minute',
  },
  'unknown-user': { code: 118, kafka: 91, retry: 'never', text: 'the user does not exist' },
  'user-exists': { code: 119, kafka: 92, retry: 'never', text: 'a user with this name already exists' },
  'unacceptable-credential': { code: 120, kafka: 93, retry: 'never', text: 'the user name or password cannot be stored' },

  'quota-exceeded': {
    code: 130,
    kafka: 89,
    retry: 'later',
    text: 'the client has used up its quota; the request was not started',
  },

  'remote-read-pending': {
    code: 140,
    kafka: 78,
    retry: 'later',
    text: 'the records are still being loaded from tiered storage; repeat the request',
  },
  'remote-storage-failed': { code: 141, kafka: 56, retry: 'later', text: 'the bucket of tiered storage could not be read' },

  'unknown-backup-job': { code: 157, kafka: 91, retry: 'never', text: 'the backup job does not exist' },
  'unknown-mirror': { code: 160, kafka: 91, retry: 'never', text: 'the mirror does not exist' },
  'unknown-key': { code: 161, kafka: 91, retry: 'never', text: 'the topic has no record with this key, or the key was deleted' },
} as const satisfies Readonly<Record<string, ErrorRow>>;

export type ErrorName = keyof typeof errors;

/** Why the record at this index of a batch is invalid. */
export interface RecordError {
  readonly index: number;
  readonly message: string;
}

export interface Failure {
  readonly error: ErrorName;
  /** A message specific to this failure. If absent, the table's default message applies. */
  readonly message?: string;
  /** Overrides the table's retry advice for this failure. */
  readonly retry?: Retry;
  /** Index of the first offending record in the batch, if known. */
  readonly recordIndex?: number;
  /** The offending records after the first, in ascending order. Only Kafka's Produce requests ask for them (KIP-467). */
  readonly furtherRecords?: readonly RecordError[];
  /** For a sequence error, the epoch of the leader whose log was checked. */
  readonly leaderEpoch?: number;
  /** For a sequence error, the sequence number that the log expects. */
  readonly expectedSequence?: number;
}

/**
 * The failure of a batch behind one that was rejected for a temporary reason. The producer resends both as they are.
 *
 * Kafka clients get a retriable error code for it, and never OUT_OF_ORDER_SEQUENCE_NUMBER. On that code librdkafka starts a
 * new producer epoch, in which it stores the unacknowledged batches of all its partitions a second time.
 */
export const prematureSequence: Failure = {
  error: 'out-of-order-sequence',
  retry: 'later',
  message: 'an earlier batch was rejected with a retriable error and must be stored first',
};

/** Returns whether and how the client may retry. */
export function retryOf({ error, retry }: Failure): Retry {
  return retry ?? errors[error].retry;
}

const diskErrors: ReadonlySet<ErrorName> = new Set<ErrorName>(['storage-failed', 'unconfirmed']);

/** The failure as a node with peers reports it. A failed disk is final for this node, but another replica takes over. */
export function withFailover(failure: Failure): Failure {
  return diskErrors.has(failure.error) ? { ...failure, retry: 'refresh' } : failure;
}

export function errorRow(name: ErrorName): ErrorRow {
  return errors[name];
}
