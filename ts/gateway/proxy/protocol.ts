// The messages of a proxy connection, on which a gateway calls a shard of another node.
//
//   frame:  header size u32 · header (JSON) · record batches          An empty frame is a heartbeat.
//
//   gateway                                    leader
//     start                              ──►
//                                        ◄──   window
//     call (an append has its batch)     ──►
//                                        ◄──   result (a read has its batches), or failure
//                                        ◄──   tail …, ended        after the result of a `watch` call, under its ID
//     unwatch                            ──►
//
// The gateway stays within the window, so the leader never has to stop reading. Unknown header fields are ignored.

import { errors, type Failure } from '@millrace/protocol/errors';
import { isTopicId, type TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, ReadResult, Tail, TransactionContext } from '../../model/ports.js';
import { isCount, isRecord, isText } from '../../rpc/peer/json.js';
import type { RemoteTransactionCall } from '../remote-calls.js';
import { isGroupCall, isGroupResult } from './group-calls.js';
import { isShareCall, isShareResult } from './share-calls.js';
import { isCoordinatorCall, isMarker, isTransactionContext, isTransactionResult } from './transaction-calls.js';

export type Header = Readonly<Record<string, unknown>>;

/** A partition under one leader epoch. The leader serves a call only in that epoch. */
export interface Target {
  readonly topicId: TopicId;
  readonly partition: number;
  readonly leaderEpoch: number;
}

/** The methods of `ShardPort` that cross the connection, with their arguments. */
export type Method =
  | RemoteTransactionCall
  | { readonly method: 'append'; readonly transaction?: TransactionContext | undefined; readonly expectedEnd?: Offset }
  | { readonly method: 'describe' | 'producers' | 'watch' }
  | { readonly method: 'read'; readonly offset: Offset; readonly sizeMax: number; readonly isolation?: Isolation | undefined }
  | { readonly method: 'find'; readonly timestampMs: number; readonly isolation?: Isolation | undefined }
  | { readonly method: 'epochEnd'; readonly epoch: number }
  | { readonly method: 'raiseLogStart'; readonly to?: Offset | undefined };

export type Call = { readonly kind: 'call'; readonly id: number; readonly target: Target } & Method;

export type ToLeader =
  /** Ends any earlier connection of the same gateway, whose writes could otherwise be stored after later ones. */
  { readonly kind: 'start'; readonly gateway: number } | Call | { readonly kind: 'unwatch'; readonly id: number };

/** What one connection may have in flight. A single call may exceed the sizes. */
export interface Window {
  readonly callsMax: number;
  readonly appendSizeMax: number;
  /** The sum of the reads' `sizeMax`. */
  readonly readSizeMax: number;
  /** The largest batch that the leader accepts. */
  readonly batchSizeMax: number;
}

/** A `ReadResult` or `Tail`, whose batches follow the header. */
export interface ReadHeader extends Omit<ReadResult, 'batches'>, Pick<Tail, 'isCommitted'> {
  readonly batches?: Pick<Batches, 'base' | 'next' | 'leaderEpoch'> | undefined;
}

export type ToGateway =
  | { readonly kind: 'window'; readonly window: Window }
  | { readonly kind: 'result'; readonly id: number; readonly value?: unknown }
  | { readonly kind: 'failure' | 'ended'; readonly id: number; readonly failure: Failure }
  | { readonly kind: 'tail'; readonly id: number; readonly value: ReadHeader };

/** The most bytes that a `read` call may ask for. */
export const readSizeMax = 1 << 20;
/** The most bytes that a frame holds apart from its batches. The longest header lists the aborted transactions of a read. */
export const headerSizeMax = 2 << 20;

const hasCounts = (value: unknown, ...names: readonly string[]): value is Header =>
  isRecord(value) && names.every((name) => isCount(value[name]));

const hasNumbers = (value: unknown, ...names: readonly string[]): value is Header =>
  isRecord(value) && names.every((name) => Number.isFinite(value[name]));

export function isToLeader(header: Header): header is Header & ToLeader {
  if (header['kind'] === 'start') return hasCounts(header, 'gateway');
  if (header['kind'] === 'unwatch') return hasCounts(header, 'id');
  return header['kind'] === 'call' && hasCounts(header, 'id') && isTarget(header['target']) && isMethod(header);
}

function isTarget(value: unknown): boolean {
  return hasCounts(value, 'partition', 'leaderEpoch') && isText(value['topicId']) && isTopicId(value['topicId']);
}

export function isMethod(header: Header): boolean {
  const { method, sizeMax, to, isolation = 'read_uncommitted' } = header;
  if (isolation !== 'read_uncommitted' && isolation !== 'read_committed') return false;
  switch (method) {
    case 'append':
      if (header['expectedEnd'] !== undefined) return hasCounts(header, 'expectedEnd') && header['transaction'] === undefined;
      return header['transaction'] === undefined || isTransactionContext(header['transaction']);
    case 'writeMarker':
      return isMarker(header['marker']);
    case 'coordinate':
      return isCoordinatorCall(header['call']);
    case 'share':
      return isShareCall(header['call']);
    case 'groupOperation':
    case 'listGroups':
    case 'commitOffsets':
    case 'fetchOffsets':
      return isGroupCall(header);
    case 'openTransactions':
    case 'describe':
    case 'producers':
    case 'watch':
      return true;
    case 'read':
      return hasCounts(header, 'offset') && isCount(sizeMax) && sizeMax > 0 && sizeMax <= readSizeMax;
    case 'find':
      return Number.isSafeInteger(header['timestampMs']);
    case 'epochEnd':
      return Number.isSafeInteger(header['epoch']);
    case 'raiseLogStart':
      return to === undefined || isCount(to);
    default:
      return false;
  }
}

/** Checks all but the value of a result, which depends on the call: see `isResultOf`. */
export function isToGateway(header: Header, batchesSize: number): header is Header & ToGateway {
  const { kind, id, window, value, failure } = header;
  if (kind === 'window') return hasCounts(window, 'callsMax', 'appendSizeMax', 'readSizeMax', 'batchSizeMax');
  if (!isCount(id)) return false;
  if (kind === 'tail') return isReadHeader(value, batchesSize);
  return kind === 'result' || ((kind === 'failure' || kind === 'ended') && isFailure(failure));
}

export function isResultOf(call: Method, value: unknown, batchesSize: number): boolean {
  switch (call.method) {
    case 'writeMarker':
    case 'coordinate':
    case 'openTransactions':
      return isTransactionResult(call, value);
    case 'share':
      return isShareResult(call.call, value, batchesSize, isFailure);
    case 'groupOperation':
    case 'listGroups':
    case 'commitOffsets':
    case 'fetchOffsets':
      return isGroupResult(call, value);
    case 'append':
      return hasCounts(value, 'base', 'next', 'logStart') && hasNumbers(value, 'leaderEpoch', 'timestampMs') && isStored(value);
    case 'read':
    case 'watch':
      return isReadHeader(value, batchesSize);
    case 'find':
      return value === undefined || (hasCounts(value, 'offset') && hasNumbers(value, 'timestampMs', 'leaderEpoch'));
    case 'epochEnd':
      return hasCounts(value, 'end') && hasNumbers(value, 'leaderEpoch');
    case 'describe':
      return isDescription(value);
    case 'raiseLogStart':
      return isCount(value);
    case 'producers':
      return isListOf(value, (each) =>
        hasNumbers(each, 'producerId', 'producerEpoch', 'lastSequence', 'timestampMs', 'coordinatorEpoch'),
      );
  }
}

function isStored({ durability, isDuplicate }: Header): boolean {
  return (durability === 'fsync' || durability === 'buffered') && typeof isDuplicate === 'boolean';
}

function isReadHeader(value: unknown, batchesSize: number): boolean {
  if (!hasCounts(value, 'logStart', 'highWatermark', 'lastStable')) return false;
  const { batches, aborted = [], isCommitted = false } = value;
  if (typeof isCommitted !== 'boolean' || !isListOf(aborted, (each) => hasCounts(each, 'producerId', 'firstOffset')))
    return false;
  if (batches === undefined) return batchesSize === 0;
  if (batchesSize === 0 || !hasCounts(batches, 'base', 'next') || !hasNumbers(batches, 'leaderEpoch')) return false;
  return (batches['base'] as number) < (batches['next'] as number);
}

function isDescription(value: unknown): boolean {
  if (!hasCounts(value, 'logStart', 'highWatermark', 'lastStable', 'logEnd', 'leaderEpoch', 'size', 'segmentsCount'))
    return false;
  const { replication, compaction, tiering } = value;
  if (tiering !== undefined && !hasCounts(tiering, 'localStartOffset', 'remoteEndOffset', 'remoteSize', 'uploadLagSize'))
    return false;
  if (compaction !== undefined && !hasCounts(compaction, 'cleanedOffset', 'dirtySize')) return false;
  if (replication === undefined) return true;
  return isRecord(replication) && isListOf(replication['followers'], (each) => hasCounts(each, 'nodeId', 'end'));
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem);
}

function isFailure(value: unknown): boolean {
  if (!isRecord(value)) return false;
  const { error, message = '', retry = 'never', recordIndex = 0, leaderEpoch = 0 } = value;
  const isRetry = retry === 'never' || retry === 'later' || retry === 'reconnect' || retry === 'refresh';
  return isText(error) && Object.hasOwn(errors, error) && isText(message) && isRetry && [recordIndex, leaderEpoch].every(isCount);
}
