// Decodes the store events that native/src/binding/event_abi.rs encodes. That file's header describes the layout.
//
// The store, which owns one shard's logs, reports the results of appends, reads and operations as events. One native call returns
// many of them in a `Float64Array`, whose elements are called words: a header of 4, and then 10 for each event. An event starts
// with its kind, which is an index into `deliveries`. Error codes are indexes too, so the lists here must keep Rust's order.
// `partition` is always the store's handle for a partition, and not Kafka's partition number.

import { failed, ok, type Result } from '@millrace/common/result';
import { errors } from '@millrace/protocol/errors';
import { offset as offsetOf } from '@millrace/protocol/offset';
import type { LogMarker } from '../model/groups/group-ports.js';
import { errnoText, isNoSpace, isOutOfFiles } from './failure.js';
import { decodeFileRegion, type FileRegion } from './slices.js';

export const headerWords = 4;
export const eventWords = 10;

/**
 * Reasons for rejecting an append. The batch may have been written if the code is `unconfirmed`,
 * `not-enough-replicas-after-append`, `leader-changed` or `replication-timed-out`. With any other code it was not.
 */
export const rejectionCodes = [
  'too-short',
  'unsupported-magic',
  'invalid-length',
  'trailing-bytes',
  'too-large',
  'corrupt-batch',
  'unknown-compression',
  'records-count',
  'records-count-implausible',
  'last-offset-delta',
  'offset-overflow',
  'base-offset',
  'control-batch-from-client',
  'delete-horizon-from-client',
  'log-append-time-from-client',
  'no-transaction',
  'timestamp-out-of-bounds',
  'producer-fields',
  'transactional-without-producer',
  'out-of-order-sequence',
  'stale-producer-epoch',
  'offset-below-end',
  'leader-epoch-went-back',
  'no-space',
  'offline',
  'unknown-partition',
  'damaged',
  'log-full',
  'unconfirmed',
  'out-of-files',
  'records-missing',
  'records-remaining',
  'records-undecodable',
  'records-too-large',
  'record-truncated',
  'record-negative-size',
  'record-trailing-bytes',
  'record-offset-delta',
  'record-timestamp',
  'transaction-open',
  'too-many-transactions',
  'late-marker',
  'stale-coordinator-epoch',
  'not-leader',
  'not-follower',
  'unexpected-end',
  'key-may-have-changed',
  'not-enough-replicas',
  'not-enough-replicas-after-append',
  'leader-changed',
  'replication-timed-out',
  'read-only',
  'premature-sequence',
  'decompression-backlog',
] as const;

type RejectionCode = (typeof rejectionCodes)[number];

/** Reasons why a partition operation or a read failed. Index 0 means success. */
export const storeCodes = [
  'none',
  'io',
  'unknown-partition',
  'damaged',
  'offline',
  'busy',
  'out-of-range',
  'corrupt',
  'leader-epoch-used',
  'not-leader',
  'not-follower',
  'below-high-watermark',
  'offset-not-available',
] as const;

export interface StoreFailure {
  readonly code: Exclude<(typeof storeCodes)[number], 'none'> | 'no-space';
  readonly message: string;
}

export interface Ack {
  readonly partition: number;
  readonly requestId: number;
  readonly base: number;
  /** The offset after the batch. */
  readonly next: number;
  readonly crc: number;
  readonly timestamp: number;
  readonly isBuffered: boolean;
  /** The batch was already stored, and the offsets are those it received then. */
  readonly isDuplicate: boolean;
  /** The leader epoch under which the batch is stored, or -1 if it precedes the epoch history. */
  readonly leaderEpoch: number;
}

export interface RejectionReason {
  readonly code: RejectionCode;
  /** Depends on the code: for example expected and actual, stored and computed, or size and maximum. */
  readonly details: readonly [number, number, number];
}

export interface Rejection extends RejectionReason {
  readonly partition: number;
  readonly requestId: number;
}

export interface FileRead {
  /** Number of bytes that `takeRead` will copy. */
  readonly size: number;
  /** The offset after the last batch. */
  readonly next: number;
  /** If positive, the size of the first batch, which exceeded the requested size and was not read. */
  readonly requiredSize: number;
}

export interface TimestampMatch {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

/** Receives the store's events in the order in which they occurred. */
export interface LogEvents {
  appended(ack: Ack): void;
  rejected(rejection: Rejection): void;
  done(partition: number, requestId: number): void;
  operationFailed(partition: number, requestId: number, failure: StoreFailure): void;
  read(partition: number, requestId: number, result: Result<FileRead, StoreFailure>): void;
  /** The result is undefined if no record is that recent. */
  found(partition: number, requestId: number, result: Result<TimestampMatch | undefined, StoreFailure>): void;
  /** Completes a zero-copy read that was pending because some of its pages had been evicted. */
  fileRegion?(partition: number, requestId: number, slice: FileRegion): void;
  /**
   * A zero-copy read returns a range of a file with a lease, which keeps it unchanged. The store now needs to change or close
   * that file, so the lease must be released. Only for callers of zero-copy reads.
   */
  recalled?(partition: number, lease: number): void;
  /** The high watermark of a watched partition has moved. */
  advanced?(partition: number): void;
  /** A leader on this shard wants to change its ISR. `takeIsrProposals` has the details. */
  isrProposed?(): void;
  /**
   * This leader has given an offset to a marker, which commits or aborts a transaction. The marker takes effect once the high
   * watermark has passed it.
   */
  markerAppended?(partition: number, marker: LogMarker): void;
  /** Completes `findAborted`. Unless it failed, `takeAborted` has the result. */
  abortedFound?(requestId: number, failure: StoreFailure | undefined): void;
  /** A repair step has ended, or a read has met damage. `takeRepairNotices` has the details. */
  repairNoticed?(): void;
  offline(by: 'journal' | 'segment' | 'checkpoint', reason: string): void;
}

type Deliver = (words: Float64Array, at: number, events: LogEvents) => void;

const deliveries: readonly (Deliver | undefined)[] = [
  undefined,
  deliverAppended,
  deliverRejected,
  (words, at, events) => events.done(word(words, at + 1), word(words, at + 2)),
  (words, at, events) => events.operationFailed(word(words, at + 1), word(words, at + 2), storeFailure(words, at + 3)),
  deliverRead,
  deliverFound,
  deliverOffline,
  (words, at, events) => events.recalled?.(word(words, at + 1), word(words, at + 2)),
  (words, at, events) => events.fileRegion?.(word(words, at + 1), word(words, at + 2), decodeFileRegion(words, at + 3)),
  (words, at, events) => events.advanced?.(word(words, at + 1)),
  (_words, _at, events) => events.isrProposed?.(),
  deliverMarker,
  (words, at, events) =>
    events.abortedFound?.(word(words, at + 2), word(words, at + 3) === 0 ? undefined : storeFailure(words, at + 3)),
  (_words, _at, events) => events.repairNoticed?.(),
];

/** Decodes the events in `words` and calls the matching handler for each. */
export function deliverEvents(words: Float64Array, events: LogEvents): void {
  const end = headerWords + word(words, 0) * eventWords;
  for (let at = headerWords; at < end; at += eventWords) {
    const deliver = deliveries[word(words, at)];
    if (deliver === undefined) throw new Error(`unknown store event kind ${word(words, at)}`);
    deliver(words, at, events);
  }
}

function word(words: ArrayLike<number>, at: number): number {
  return words[at] ?? 0;
}

function deliverAppended(words: Float64Array, at: number, events: LogEvents): void {
  events.appended({
    partition: word(words, at + 1),
    requestId: word(words, at + 2),
    base: word(words, at + 3),
    next: word(words, at + 4),
    crc: word(words, at + 5),
    timestamp: word(words, at + 6),
    isBuffered: (word(words, at + 7) & 1) !== 0,
    isDuplicate: (word(words, at + 7) & 2) !== 0,
    leaderEpoch: word(words, at + 8),
  });
}

function deliverMarker(words: Float64Array, at: number, events: LogEvents): void {
  events.markerAppended?.(word(words, at + 1), {
    offset: offsetOf(word(words, at + 3)),
    producerId: word(words, at + 4),
    producerEpoch: word(words, at + 5),
    isCommit: word(words, at + 6) === 1,
  });
}

function deliverRejected(words: Float64Array, at: number, events: LogEvents): void {
  const { code, details } = decodeRejectionReason(words, at + 3);
  events.rejected({ partition: word(words, at + 1), requestId: word(words, at + 2), code, details });
}

/** Decodes a rejection code and its details. */
export function decodeRejectionReason(words: ArrayLike<number>, at: number): RejectionReason {
  const code = rejectionCodes[word(words, at)];
  if (code === undefined) throw new Error(`unknown rejection code ${word(words, at)}`);
  return { code, details: [word(words, at + 1), word(words, at + 2), word(words, at + 3)] };
}

function deliverRead(words: Float64Array, at: number, events: LogEvents): void {
  const isRead = word(words, at + 3) === 0;
  const result = isRead ? ok(decodeFileRead(words, at + 4)) : failed(storeFailure(words, at + 3));
  events.read(word(words, at + 1), word(words, at + 2), result);
}

function decodeFileRead(words: Float64Array, at: number): FileRead {
  return { size: word(words, at), next: word(words, at + 1), requiredSize: word(words, at + 2) };
}

function deliverFound(words: Float64Array, at: number, events: LogEvents): void {
  const isSearched = word(words, at + 3) === 0;
  events.found(
    word(words, at + 1),
    word(words, at + 2),
    isSearched ? ok(decodeTimestampMatch(words, at + 4)) : failed(storeFailure(words, at + 3)),
  );
}

function decodeTimestampMatch(words: Float64Array, at: number): TimestampMatch | undefined {
  const offset = word(words, at);
  return offset < 0 ? undefined : { offset, timestamp: word(words, at + 1), leaderEpoch: word(words, at + 2) };
}

function deliverOffline(words: Float64Array, at: number, events: LogEvents): void {
  const by = (['journal', 'segment', 'checkpoint'] as const)[word(words, at + 3)];
  if (by === undefined) throw new Error(`unknown file kind ${word(words, at + 3)} in an offline event`);
  events.offline(by, errnoText(word(words, at + 4)));
}

/** Decodes a failure code and its details. */
function storeFailure(words: Float64Array, at: number): StoreFailure {
  return storeFailureOf(word(words, at), word(words, at + 1), word(words, at + 2), word(words, at + 3));
}

/** Temporary errors get their own codes. */
function codeOfErrno(errno: number): StoreFailure['code'] {
  if (isNoSpace(errno)) return 'no-space';
  return isOutOfFiles(errno) ? 'busy' : 'io';
}

export function storeFailureOf(index: number, first: number, second: number, third: number): StoreFailure {
  const code = storeCodes[index];
  if (code === undefined || code === 'none') throw new Error(`unknown store failure code ${index}`);
  switch (code) {
    case 'io':
      return { code: codeOfErrno(first), message: errnoText(first) };
    case 'out-of-range':
      return { code, message: `offset out of range: the log spans offsets ${first} to ${second}` };
    case 'corrupt':
      return { code, message: `the batch with offset ${first} is damaged: segment ${second}, position ${third}` };
    case 'unknown-partition':
      return { code, message: 'the partition does not exist' };
    case 'damaged':
      return { code, message: 'this replica is damaged; millrace cluster scrub shows its repair' };
    case 'offline':
      return { code, message: 'the log directory is offline because a write or sync failed' };
    case 'busy':
      return { code, message: 'another operation on this partition is in progress' };
    case 'not-leader':
    case 'offset-not-available':
      return { code, message: errors[code].text };
    case 'not-follower':
      return { code, message: 'only a follower’s log can be truncated' };
    case 'below-high-watermark':
      return { code, message: `cannot truncate to offset ${second}: the records below ${first} are committed` };
    case 'leader-epoch-used':
      return {
        code,
        message: `leader epoch ${second} must be greater than ${first}, which may already have written to this partition`,
      };
  }
}
