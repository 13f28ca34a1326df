import { type ErrorName, type Failure, prematureSequence } from '@millrace/protocol/errors';
import { compressionNames } from '@millrace/protocol/produce-rules';
import type { Rejection, RejectionReason, StoreFailure } from '../native/log.js';

// Maps the log's rejection and failure codes to the errors that clients see.

const rejectionErrors: Readonly<Record<Rejection['code'], ErrorName>> = {
  'too-short': 'corrupt-batch',
  'unsupported-magic': 'corrupt-batch',
  'invalid-length': 'corrupt-batch',
  'trailing-bytes': 'invalid-batch',
  'too-large': 'batch-too-large',
  'corrupt-batch': 'corrupt-batch',
  'unknown-compression': 'unsupported-compression',
  'records-count': 'invalid-batch',
  'records-count-implausible': 'invalid-batch',
  'last-offset-delta': 'invalid-batch',
  'offset-overflow': 'invalid-batch',
  'base-offset': 'invalid-batch',
  'control-batch-from-client': 'invalid-batch',
  'delete-horizon-from-client': 'invalid-batch',
  'log-append-time-from-client': 'invalid-timestamp',
  'no-transaction': 'no-transaction',
  'transaction-open': 'no-transaction',
  'too-many-transactions': 'overloaded',
  'late-marker': 'producer-fenced',
  'stale-coordinator-epoch': 'transaction-coordinator-fenced',
  'timestamp-out-of-bounds': 'invalid-timestamp',
  'producer-fields': 'invalid-batch',
  'transactional-without-producer': 'invalid-batch',
  'out-of-order-sequence': 'out-of-order-sequence',
  'premature-sequence': prematureSequence.error,
  'stale-producer-epoch': 'producer-fenced',
  'offset-below-end': 'invalid-batch',
  'leader-epoch-went-back': 'not-leader',
  'no-space': 'disk-full',
  offline: 'storage-failed',
  'unknown-partition': 'unknown-partition',
  damaged: 'storage-failed',
  'log-full': 'internal',
  unconfirmed: 'unconfirmed',
  'out-of-files': 'overloaded',
  'decompression-backlog': 'overloaded',
  'records-missing': 'invalid-batch',
  'records-remaining': 'invalid-batch',
  'records-undecodable': 'invalid-batch',
  'records-too-large': 'invalid-batch',
  'record-truncated': 'invalid-batch',
  'record-negative-size': 'invalid-batch',
  'record-trailing-bytes': 'invalid-batch',
  'record-offset-delta': 'invalid-batch',
  'record-timestamp': 'invalid-batch',
  'not-leader': 'not-leader',
  'not-follower': 'internal',
  'unexpected-end': 'offset-conflict',
  'key-may-have-changed': 'offset-conflict',
  'read-only': 'read-only-topic',
  'not-enough-replicas': 'not-enough-replicas',
  'not-enough-replicas-after-append': 'not-enough-replicas-after-append',
  'leader-changed': 'leader-changed',
  'replication-timed-out': 'timed-out',
};

/**
 * Messages that tell the producer what was wrong with its batch. The arguments are the details encoded by
 * native/src/binding/event_abi.rs.
 */
const messages: Readonly<Partial<Record<Rejection['code'], (...details: Rejection['details']) => string>>> = {
  'too-short': (size, needed) => `the batch is truncated: got ${size} bytes, expected at least ${needed}`,
  'unsupported-magic': (magic) =>
    isOldFormat(magic)
      ? `message format version ${magic} is not supported: use a client that writes format 2 (Kafka 0.11 or later)`
      : `the batch has an invalid magic byte: ${magic}`,
  'invalid-length': (length) => `the batch has an invalid length: ${length}`,
  'trailing-bytes': (size, batchSize) =>
    `found ${size - batchSize} extra bytes after the batch of ${batchSize} bytes: a request must contain exactly one record batch per partition`,
  'too-large': (size, max) => `the batch of ${size} bytes exceeds the maximum of ${max} bytes`,
  'corrupt-batch': () => 'the batch is corrupt: its CRC does not match its contents',
  'unknown-compression': (id) => `the batch has an unknown compression type: ${id}`,
  'records-count': (count, lastOffsetDelta) =>
    `the batch’s record count ${count} is inconsistent with its last offset delta ${lastOffsetDelta}`,
  'records-count-implausible': (count, size) => `the batch’s record count ${count} is impossible for ${size} bytes of records`,
  'last-offset-delta': (delta) => `the batch has an invalid last offset delta: ${delta}`,
  'offset-overflow': (base, lastOffsetDelta) =>
    `base offset ${base} plus last offset delta ${lastOffsetDelta} exceeds the maximum offset`,
  'base-offset': (base) => `the batch’s base offset must be 0, but is ${base}: the broker assigns offsets`,
  'control-batch-from-client': () => 'clients are not allowed to write control batches',
  'delete-horizon-from-client': () => 'producers are not allowed to set a delete horizon',
  'log-append-time-from-client': () => 'producers are not allowed to set the timestamp type to LogAppendTime',
  'no-transaction': () => 'the batch is transactional, but its producer has no ongoing transaction that includes this partition',
  'transaction-open': (first) =>
    `the batch is not transactional, but its producer has had a transaction open since offset ${first}`,
  'too-many-transactions': (max) => `the partition already has ${max} open transactions: retry when some have ended`,
  'late-marker': (epoch) => `the marker belongs to an earlier transaction than the open one, which has producer epoch ${epoch}`,
  'stale-coordinator-epoch': (current, got) => `coordinator epoch ${got} is older than the current epoch ${current}`,
  'timestamp-out-of-bounds': (timestamp, min, max) =>
    `timestamp ${timestamp} is out of range: it must be within [${min}, ${max}]`,
  'producer-fields': (id, epoch, sequence) =>
    `the batch has producer id ${id}, epoch ${epoch} and base sequence ${sequence}: none of them may be negative`,
  'transactional-without-producer': () => 'a transactional batch must have a producer id',
  'out-of-order-sequence': (expected, got) => `out of order sequence number: expected sequence ${expected}, got ${got}`,
  'stale-producer-epoch': (current, got) => `producer epoch ${got} is older than the current epoch ${current}`,
  'offset-below-end': (end, got) => `offset ${got} is below the log end offset ${end}`,
  'unexpected-end': (end, expected) => `the log ends at offset ${end}, not at the expected ${expected}; nothing was imported`,
  'log-full': () => 'the log has reached the maximum offset',
  'out-of-files': () => 'the node has too many open files: the batch was not stored',
  'decompression-backlog': () =>
    'too many batches of this partition wait behind ones that expand more than 16 times: the batch was not stored; send it again',
  'replication-timed-out': () => 'the in-sync replicas did not confirm the batch in time; it may or may not be kept',
  // These start with the phrases of Kafka's own record validation.
  'records-missing': (count) =>
    `Incorrect declared batch size, premature EOF reached: the batch declares more records than the ${count} it contains`,
  'records-remaining': (size) =>
    `Incorrect declared batch size, records still remaining in file: ${size} bytes follow the last declared record`,
  'records-undecodable': (id) =>
    `Failed to decompress record stream: the records are not valid ${compressionNames[id]} data, or use framing that Kafka's Java client cannot read, such as linked LZ4 blocks`,
  'records-too-large': (max) =>
    `Failed to decompress record stream: the records exceed ${max} bytes when decompressed; send smaller batches, or set record.validation=header on the topic`,
  'record-truncated': (index) => `Found invalid record structure: record ${index} is truncated or has an invalid varint`,
  'record-negative-size': (index) => `Found invalid record structure: record ${index} has a negative size or header count`,
  'record-trailing-bytes': (index, size) => `Invalid record size: record ${index} has ${size} extra bytes after its last field`,
  'record-offset-delta': (index, delta) =>
    `Inner record does not have incremental offsets: record ${index} has invalid offset delta ${delta}`,
  'record-timestamp': (index) => `Found invalid record structure: the timestamp of record ${index} overflows`,
};

/** Magic 0 and 1 are the legacy message sets, which some clients still write. Any other unsupported value means corruption. */
function isOldFormat(magic: number): boolean {
  return magic === 0 || magic === 1;
}

function errorOf({ code, details }: RejectionReason): ErrorName {
  return code === 'unsupported-magic' && isOldFormat(details[0]) ? 'invalid-batch' : rejectionErrors[code];
}

/** `offlineReason` says why the log directory is offline, if it is. */
export function failureOfRejection(rejection: RejectionReason, offlineReason: string | undefined): Failure {
  const { code, details } = rejection;
  if (code === 'premature-sequence') return { ...prematureSequence, leaderEpoch: details[2] };
  const isOffline = code === 'offline' || code === 'unconfirmed';
  const message = isOffline ? offlineReason : messages[code]?.(...details);
  const error = errorOf(rejection);
  const failure = message === undefined ? { error } : { error, message };
  return code === 'out-of-order-sequence' ? { ...failure, expectedSequence: details[0], leaderEpoch: details[2] } : failure;
}

const storeErrors: Readonly<Record<StoreFailure['code'], ErrorName>> = {
  io: 'storage-failed',
  'no-space': 'disk-full',
  'unknown-partition': 'unknown-partition',
  damaged: 'storage-failed',
  offline: 'storage-failed',
  busy: 'overloaded',
  'out-of-range': 'offset-out-of-range',
  corrupt: 'corrupt-log',
  'not-leader': 'not-leader',
  'not-follower': 'internal',
  'below-high-watermark': 'internal',
  'offset-not-available': 'offset-not-available',
  'leader-epoch-used': 'not-leader',
};

export function failureOfStore({ code, message }: StoreFailure): Failure {
  // A replica that is damaged gets repaired, or loses its leadership.
  return { error: storeErrors[code], message, ...(code === 'damaged' && { retry: 'later' }) };
}
