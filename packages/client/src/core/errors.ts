import { messageOf } from '@millrace/common/result';
import type { ErrorName, errors, Retry } from '@millrace/protocol/errors';
import { retryNameOf } from '@millrace/protocol/proto/enums';
import type { Error as WireError } from '@millrace/protocol/proto/generated/messages';
import type { Authorship } from '@millrace/protocol/security/author';

/** Codes of errors that are raised by the client rather than returned by a node. */
type LocalCode =
  | 'buffer-full'
  | 'closed'
  | 'cluster-changed'
  | 'codec-unavailable'
  | 'commit-failed'
  | 'connection-failed'
  | 'connection-lost'
  | 'connection-rejected'
  | 'corrupt-data'
  | 'delivery-uncertain'
  | 'handler-failed'
  | 'invalid-argument'
  | 'max-poll-interval-exceeded'
  | 'no-server'
  | 'registry-error'
  | 'request-failed'
  | 'topic-deleted'
  | 'transaction-aborted'
  | 'transaction-outcome-unknown'
  | 'unexpected-reply';

export type ErrorCode = ErrorName | LocalCode | 'unknown-error';

/** Base class of all errors thrown by this package. */
export class MillraceError extends Error {
  override readonly name: string = 'MillraceError';
  readonly code: ErrorCode;
  /** Whether the same call may succeed if retried. */
  readonly retriable: boolean;
  /** A one-sentence suggestion of what to do. Empty if the message needs none. */
  readonly hint: string;
  /** The message without the hint. */
  readonly reason: string;
  /** How long the server asks the client to wait before retrying. 0 if it gave no hint. */
  retryAfterMs = 0;

  constructor(code: ErrorCode, message: string, retriable = false, hint = '') {
    super(hint === '' ? message : `${message} (${hint})`);
    this.code = code;
    this.retriable = retriable;
    this.hint = hint;
    this.reason = message;
  }
}

/**
 * The connection could not be established or was lost. The client reconnects automatically, and the failed call can be
 * retried.
 */
export class ConnectionError extends MillraceError {
  override readonly name = 'ConnectionError';
}

/** No response arrived in time. The operation may or may not have been applied. */
export class TimeoutError extends MillraceError {
  override readonly name = 'TimeoutError';
}

/** The client or the server received a message that it could not understand. */
export class ProtocolError extends MillraceError {
  override readonly name = 'ProtocolError';
}

/** A limit of the server, or the capacity of the client's buffer, was exceeded. */
export class LimitExceededError extends MillraceError {
  override readonly name = 'LimitExceededError';
}

/** An argument is invalid. Retrying with the same argument will fail again. */
export class InvalidArgumentError extends MillraceError {
  override readonly name = 'InvalidArgumentError';
}

/** The topic or partition does not exist, or was deleted. */
export class UnknownTopicError extends MillraceError {
  override readonly name = 'UnknownTopicError';
}

/**
 * The cluster cannot serve the request for now, because a partition has no leader or too few in-sync replicas, or because there
 * is no controller. This normally ends with a failover or when a node returns.
 */
export class UnavailableError extends MillraceError {
  override readonly name = 'UnavailableError';
}

/** The server rejected a batch. None of its records were stored. */
export class BatchRejectedError extends MillraceError {
  override readonly name = 'BatchRejectedError';
  /** The position in the batch of the first invalid record. Undefined if the server named no record. */
  recordIndex: number | undefined;
}

/** A conditional write was not stored, and never will be, because its key has changed. */
export class ConflictError extends MillraceError {
  override readonly name = 'ConflictError';
}

/** The server has lost this producer's state, or another producer has fenced it. */
export class ProducerStateError extends MillraceError {
  override readonly name: string = 'ProducerStateError';
}

/**
 * A newer producer uses the same transactional id, or an operator aborted the transaction. Nothing of it was committed, and this
 * producer must stop.
 */
export class ProducerFencedError extends ProducerStateError {
  override readonly name = 'ProducerFencedError';
}

/** A transaction was aborted because of `cause`, such as a failed send or a timeout. The producer can begin another. */
export class TransactionAbortedError extends MillraceError {
  override readonly name = 'TransactionAbortedError';
}

/** The commit was requested but not confirmed. Either all or none of the transaction is committed. */
export class TransactionOutcomeUnknownError extends MillraceError {
  override readonly name = 'TransactionOutcomeUnknownError';
}

/** The state of a group does not allow the request: for example, the group has members, or this member is no longer in it. */
export class GroupError extends MillraceError {
  override readonly name = 'GroupError';
}

/** A member of a group could not commit, because it no longer owns the partition. The next owner may repeat the work. */
export class CommitFailedError extends MillraceError {
  override readonly name = 'CommitFailedError';
}

/** The records were sent, but the client can no longer determine whether they were stored. */
export class DeliveryUncertainError extends MillraceError {
  override readonly name = 'DeliveryUncertainError';
}

/** A storage operation failed on the node, for example because its disk failed or is full. */
export class StorageError extends MillraceError {
  override readonly name = 'StorageError';
}

/** The requested offset is outside the range of the log. */
export class OffsetOutOfRangeError extends MillraceError {
  override readonly name = 'OffsetOutOfRangeError';
}

/** Data is corrupt: a checksum does not match, or a batch cannot be decoded. */
export class CorruptDataError extends MillraceError {
  override readonly name = 'CorruptDataError';
}

export interface ConsumerHeader {
  readonly name: string;
  readonly value: Uint8Array | null;
}

/** A record as it is stored in the log, before any deserializer has run. */
export type RawRecord = Pick<RecordError, 'topic' | 'partition' | 'offset' | 'timestamp' | 'key' | 'value' | 'headers'> &
  Authorship;

/**
 * An error about one record, with the record's position and bytes. The code is `corrupt-data` if a deserializer threw and
 * `handler-failed` if a handler threw. `cause` is what they threw.
 */
export class RecordError extends MillraceError {
  override readonly name = 'RecordError';
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly ConsumerHeader[];
  /** The visitor that wrote the record, and the issuer of its token, as in a `ConsumerRecord`. */
  readonly author: string | undefined;
  readonly authorIssuer: string | undefined;

  /** The message reads "orders-0 at offset 7: `problem`", names the record's author if it has one, and is followed by the message of `cause`. */
  constructor(code: ErrorCode, record: RawRecord, problem: string, { cause, retriable, hint }: RecordErrorOptions = {}) {
    const details = cause === undefined ? '' : `: ${reasonOf(cause)}`;
    const { author, authorIssuer } = record;
    const by = author === undefined ? '' : `, written by visitor ${JSON.stringify(author)}`;
    super(code, `${record.topic}-${record.partition} at offset ${record.offset}${by}: ${problem}${details}`, retriable, hint);
    this.author = author;
    this.authorIssuer = authorIssuer;
    this.topic = record.topic;
    this.partition = record.partition;
    this.offset = record.offset;
    this.timestamp = record.timestamp;
    this.key = record.key;
    this.value = record.value;
    this.headers = record.headers;
    this.cause = cause;
  }
}

interface RecordErrorOptions {
  readonly cause?: unknown;
  readonly retriable?: boolean;
  readonly hint?: string;
}

/** A server replied to a request with an error, for example because its handler threw. */
export class RequestFailedError extends MillraceError {
  override readonly name = 'RequestFailedError';
  /** The `name` of the error on the server. */
  readonly remoteName: string;
  /** The first 1,000 characters of its message. */
  readonly remoteMessage: string;

  constructor(topic: string, remoteName: string, remoteMessage: string) {
    super('request-failed', `the server of '${topic}' replied with ${remoteName}: ${remoteMessage}`);
    this.remoteName = remoteName;
    this.remoteMessage = remoteMessage;
  }
}

/** A request was not sent, because no server reads its topic. */
export class NoServerError extends MillraceError {
  override readonly name = 'NoServerError';
}

/** Every address now leads to a different cluster, where this client's offsets, positions and producer ids are not valid. */
export class ClusterChangedError extends MillraceError {
  override readonly name = 'ClusterChangedError';
}

/** The client, producer or consumer was closed. */
export class ClosedError extends MillraceError {
  override readonly name = 'ClosedError';
}

/** The client's credentials were not accepted, or its login has ended. */
export class AuthenticationError extends MillraceError {
  override readonly name = 'AuthenticationError';
}

/** The ACLs, or the limits of the client's token, do not allow the request. */
export class AuthorizationError extends MillraceError {
  override readonly name = 'AuthorizationError';
}

/** An internal error on the node. */
export class ServerError extends MillraceError {
  override readonly name = 'ServerError';
}

type ErrorClass = new (code: ErrorCode, message: string, retriable?: boolean, hint?: string) => MillraceError;

type Rows = typeof errors;

/** Repeats two columns of the protocol's table, as the compiler checks, so that a page does not download the others. */
type ErrorTable = {
  readonly [Name in ErrorName]: readonly [code: Rows[Name]['code'], retry: Rows[Name]['retry'], type: ErrorClass, hint?: string];
};

const checkNodes = 'check that enough nodes are running: millrace cluster status';

const nodeErrors: ErrorTable = {
  malformed: [1, 'never', ProtocolError],
  'unsupported-version': [2, 'never', ProtocolError],
  'unexpected-message': [3, 'never', ProtocolError],
  'limit-exceeded': [4, 'never', LimitExceededError],
  idle: [5, 'reconnect', ConnectionError],
  'shutting-down': [6, 'reconnect', ConnectionError],
  'invalid-request': [7, 'never', InvalidArgumentError],
  'timed-out': [8, 'later', TimeoutError],
  internal: [9, 'never', ServerError],
  overloaded: [10, 'later', LimitExceededError],
  'no-controller': [11, 'later', UnavailableError, checkNodes],
  'deadline-exceeded': [12, 'later', TimeoutError],
  'unknown-topic': [20, 'refresh', UnknownTopicError, ''],
  'unknown-partition': [21, 'refresh', UnknownTopicError],
  'topic-exists': [22, 'never', InvalidArgumentError],
  'invalid-topic': [23, 'never', InvalidArgumentError],
  'invalid-config': [24, 'never', InvalidArgumentError],
  'invalid-partitions': [25, 'never', InvalidArgumentError],
  'invalid-replication-factor': [26, 'never', InvalidArgumentError],
  'stale-topic-id': [27, 'refresh', UnknownTopicError],
  'not-leader': [28, 'refresh', UnavailableError],
  'deletion-incomplete': [29, 'never', StorageError],
  'invalid-assignment': [30, 'never', InvalidArgumentError],
  'policy-violation': [31, 'never', InvalidArgumentError],
  'leader-not-available': [32, 'refresh', UnavailableError, checkNodes],
  'leader-changed': [33, 'refresh', UnavailableError],
  'offset-not-available': [34, 'later', UnavailableError],
  'election-not-needed': [35, 'never', InvalidArgumentError],
  'preferred-leader-not-available': [36, 'later', UnavailableError, 'retry when its node is running and has caught up'],
  'eligible-leaders-not-available': [37, 'later', UnavailableError, 'start a node that has a replica of the partition'],
  'no-reassignment-in-progress': [38, 'never', InvalidArgumentError],
  'corrupt-batch': [40, 'never', BatchRejectedError],
  'batch-too-large': [41, 'never', BatchRejectedError],
  'invalid-timestamp': [42, 'never', BatchRejectedError],
  'out-of-order-sequence': [43, 'never', ProducerStateError],
  'unknown-producer': [44, 'never', ProducerStateError],
  'producer-fenced': [45, 'never', ProducerFencedError],
  'duplicate-sequence': [46, 'never', ProducerStateError],
  'invalid-batch': [47, 'never', BatchRejectedError],
  'unsupported-compression': [48, 'never', BatchRejectedError],
  'no-transaction': [49, 'never', BatchRejectedError],
  'not-enough-replicas': [50, 'later', UnavailableError, checkNodes],
  'not-enough-replicas-after-append': [51, 'later', UnavailableError, checkNodes],
  'transaction-coordinator-fenced': [52, 'never', UnavailableError],
  'offset-conflict': [53, 'never', BatchRejectedError],
  'read-only-topic': [54, 'never', BatchRejectedError],
  conflict: [55, 'never', ConflictError, 'read the key again, or use client.update'],
  'storage-failed': [
    60,
    'never',
    StorageError,
    'nothing was written; do not retry on this node until it has been restarted with a working disk; its existing data can still be read',
  ],
  'disk-full': [61, 'later', StorageError],
  'offset-out-of-range': [62, 'never', OffsetOutOfRangeError],
  'corrupt-log': [63, 'never', CorruptDataError],
  'durability-unavailable': [64, 'never', BatchRejectedError],
  unconfirmed: [
    65,
    'never',
    StorageError,
    'after the node restarts, check whether the records were stored before resending them',
  ],
  'coordinator-not-available': [70, 'later', UnavailableError],
  'not-coordinator': [71, 'refresh', UnavailableError],
  'coordinator-load-in-progress': [72, 'later', UnavailableError],
  'concurrent-transactions': [73, 'later', UnavailableError],
  'invalid-producer-id-mapping': [74, 'never', ProducerStateError],
  'invalid-transaction-timeout': [75, 'never', InvalidArgumentError],
  'transactional-id-not-found': [76, 'never', InvalidArgumentError],
  'transaction-abortable': [77, 'never', ProducerStateError],
  'unstable-offset-commit': [78, 'later', UnavailableError],
  'group-id-not-found': [80, 'never', GroupError],
  'non-empty-group': [81, 'never', GroupError],
  'unknown-member-id': [82, 'never', GroupError],
  'stale-member-epoch': [83, 'never', GroupError],
  'unreleased-instance-id': [84, 'later', GroupError],
  'fenced-instance-id': [85, 'never', GroupError],
  'unsupported-assignor': [86, 'never', InvalidArgumentError],
  'invalid-regular-expression': [87, 'never', InvalidArgumentError],
  'group-max-size-reached': [88, 'never', LimitExceededError],
  'inconsistent-group-protocol': [89, 'never', GroupError],
  'invalid-record-state': [100, 'never', GroupError],
  'topic-authorization-failed': [110, 'never', AuthorizationError],
  'group-authorization-failed': [111, 'never', AuthorizationError],
  'cluster-authorization-failed': [112, 'never', AuthorizationError],
  'transactional-id-authorization-failed': [113, 'never', AuthorizationError],
  'security-disabled': [114, 'never', InvalidArgumentError],
  'authentication-failed': [115, 'never', AuthenticationError],
  'session-ended': [116, 'reconnect', AuthenticationError],
  'too-many-logins': [117, 'later', AuthenticationError],
  'unknown-user': [118, 'never', InvalidArgumentError],
  'user-exists': [119, 'never', InvalidArgumentError],
  'unacceptable-credential': [120, 'never', InvalidArgumentError],
  'quota-exceeded': [130, 'later', LimitExceededError],
  'remote-read-pending': [140, 'later', UnavailableError],
  'remote-storage-failed': [141, 'later', UnavailableError],
  'unknown-backup-job': [157, 'never', InvalidArgumentError],
  'unknown-mirror': [160, 'never', InvalidArgumentError],
  'unknown-key': [161, 'never', InvalidArgumentError],
};

export const topicDenialCode = nodeErrors['topic-authorization-failed'][0];

const nameOfCode = (code: number) => (Object.keys(nodeErrors) as ErrorName[]).find((name) => nodeErrors[name][0] === code);

export const isErrorName = (name: string): name is ErrorName => Object.hasOwn(nodeErrors, name);

const hintByRetry: Readonly<Record<Retry, string>> = {
  never: '',
  later: 'retry after a short delay',
  reconnect: 'reconnect and retry',
  refresh: 'refresh the topic metadata and retry',
};

/**
 * Converts an error returned by the server to a `MillraceError`. `resource` is a prefix naming the affected resource, for
 * server messages that omit it.
 */
export function fromWireError(wire: WireError, resource?: string): MillraceError {
  const name = nameOfCode(wire.code);
  const retry = retryNameOf(wire.retry) ?? 'never';
  const serverMessage = wire.text || (name ?? `error ${wire.code}`);
  const text = resource === undefined ? serverMessage : `${resource}: ${serverMessage}`;
  if (name === undefined)
    return new ServerError('unknown-error', text, retry !== 'never', 'unrecognized error code; upgrade the client');
  const error = errorForName(name, text, retry);
  error.retryAfterMs = wire.retryAfterMs;
  if (error instanceof BatchRejectedError) error.recordIndex = wire.recordIndex ?? undefined;
  return error;
}

/** The server's messages for these errors may leave the topic out, because a request can also identify a topic by its id. */
export const topicErrors: readonly (ErrorCode | undefined)[] = [
  'unknown-topic',
  'unknown-partition',
  'topic-authorization-failed',
];

/** Like `fromWireError`, for a request about one topic or partition. An error that is caused by the topic always names it. */
export function fromTopicError(wire: WireError, topic: string | undefined, partition?: number): MillraceError {
  if (topic === undefined || !topicErrors.includes(nameOfCode(wire.code)) || wire.text.includes(`'${topic}'`))
    return fromWireError(wire);
  return fromWireError(wire, partition === undefined ? `topic '${topic}'` : `${topic}-${partition}`);
}

export function errorForName(name: ErrorName, message: string = name, retry?: Retry): MillraceError {
  const [, usualRetry, type, hint] = nodeErrors[name];
  const advice = retry ?? usualRetry;
  return new type(name, message, advice !== 'never', hint ?? hintByRetry[advice]);
}

export const connectionLost = (why: string) =>
  new ConnectionError('connection-lost', `connection lost: ${why}`, true, 'the client reconnects automatically; retry the call');

export const timedOut = (what: string, timeoutMs: number) =>
  new TimeoutError(
    'timed-out',
    `${what}: timed out after ${Math.round(timeoutMs)} ms`,
    true,
    'the operation may or may not have been applied',
  );

/**
 * Wraps a failure whose outcome is unknown. The result is never retriable, even if its cause is, because a retry could
 * store duplicates.
 */
export function deliveryUncertain({ reason }: MillraceError): DeliveryUncertainError {
  const message = `the records were sent but may or may not have been stored: ${reason}`;
  return new DeliveryUncertainError('delivery-uncertain', message, false, 'check whether they were stored before resending them');
}

/** Picks which of two failures to report: the first, unless only the second is a `DeliveryUncertainError`. */
export function moreSevere(first: MillraceError | undefined, second: MillraceError | undefined): MillraceError | undefined {
  const isMoreSevere = second instanceof DeliveryUncertainError && !(first instanceof DeliveryUncertainError);
  return first === undefined || isMoreSevere ? second : first;
}

export const commitFailed = (why: string) => new CommitFailedError('commit-failed', `the commit failed: ${why}`);

export const handlerFailed = (record: RawRecord, cause: unknown) =>
  new RecordError('handler-failed', record, 'the handler failed', { cause });

export const closedError = (what: string) => new ClosedError('closed', `${what} is closed`);

export const invalidArgument = (message: string) => new InvalidArgumentError('invalid-argument', message);

/** The message of any thrown value, without a hint. */
export function reasonOf(thrown: unknown): string {
  if (thrown instanceof MillraceError) return thrown.reason;
  return messageOf(thrown);
}

export const nameOfError = (thrown: unknown) => `${thrown instanceof Error ? thrown.name : 'Error'}`;

/** Converts any thrown value to a `MillraceError`. */
export function toMillraceError(thrown: unknown): MillraceError {
  return thrown instanceof MillraceError ? thrown : new MillraceError('unknown-error', String(thrown));
}
