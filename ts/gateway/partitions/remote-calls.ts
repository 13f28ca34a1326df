// The calls that a gateway makes to the leader of a partition apart from reads and appends: to coordinators, to share partitions,
// and about single keys. `callRemote` sends one to another node (../proxy/). `ShardHost` is the interface for a leader on another
// thread of this node.
//
// A *turn* is a short period in which one client updates a key while other updates of that key wait.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { ByteString } from '@millrace/protocol/record-filter';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { GroupCall } from '../../model/groups/group-calls.js';
import type { ShareCall, ShareHost } from '../../model/groups/share-records.js';
import type { ShardPort, SubmitStatus } from '../../model/ports.js';
import type { TransactionCall } from '../../model/transactions.js';
import type { LatestRecord } from '../../native/cursors.js';
import type { LedPartition } from '../../native/keys.js';
import type { RoutedPartition } from './routing.js';

export interface EndsQuery {
  readonly topicId: TopicId;
  /** If absent, the query is for all partitions that the node leads. */
  readonly partition?: number | undefined;
  /**
   * The topic's time to live for keys. The asking node sends it, because the two nodes may learn of a change at different times.
   */
  readonly keyTtlMs?: number | undefined;
  readonly isMirror?: boolean | undefined;
}

/** Waits for a thread's turn to update a key. A `holdMs` of 0 ends that turn. See ../operations/key-turns.ts. */
export interface TurnCall {
  readonly key: string;
  readonly holder: string;
  readonly holdMs: number;
}

export interface TurnHost {
  turn(call: TurnCall, done: (result: Result<unknown, Failure>) => void): void;
}

/** Asks a partition's leader for a key's latest committed record. See ../tables/key-owner.ts. */
export interface KeyQuestion {
  readonly key: ByteString;
  readonly keyTtlMs?: number | undefined;
  /** Set if the record's batch and timestamp are not needed. */
  readonly skipsValue?: boolean | undefined;
  /** Looks only for the record of this conditional write, from the offset `from` on. */
  readonly writeId?: string | undefined;
  readonly from?: number | undefined;
}

export interface KeyAnswer {
  readonly record?: (Omit<LatestRecord, 'batch'> & { readonly batch?: Uint8Array | undefined }) | undefined;
  /** Expired records count as deleted. */
  readonly logStart: number;
  readonly highWatermark: number;
  /** The key has no later record below this offset, not even one that may still commit. It is usually the high watermark. */
  readonly position: number;
  /** Whether a client has a turn to update the key. */
  readonly isContended: boolean;
  /** The leader's work, for the client's quotas. */
  readonly scannedSize: number;
  readonly durationMs: number;
}

export interface KeyHost {
  readKey(led: LedPartition, question: KeyQuestion, done: (result: Result<KeyAnswer, Failure>) => void): void;
}

/** What the gateway on a shard's thread does for the node's other gateways. */
export type ShardHost = ShareHost & TurnHost & KeyHost;

/** The calls for groups, share partitions and transactions that a gateway forwards to the node that leads a partition. */
export type ForwardedCall =
  | GroupCall
  | { readonly method: 'share'; readonly call: ShareCall }
  | { readonly method: 'writeMarker'; readonly marker: TransactionMarker }
  /** For the coordinator of a partition of `__transaction_state`. */
  | { readonly method: 'coordinate'; readonly call: TransactionCall }
  /** See `EndLookups.serve`. */
  | { readonly method: 'ends'; readonly queries: readonly EndsQuery[] }
  | ({ readonly method: 'turn' } & TurnCall)
  | ({ readonly method: 'readKey' } & KeyQuestion)
  /** Lists the open transactions of the whole node. */
  | { readonly method: 'openTransactions' };

/** A shard of another node. */
export interface RemoteShardPort extends ShardPort {
  forward<T>(handle: number, call: ForwardedCall, done: (result: Result<T, Failure>) => void): SubmitStatus;
  /** Returns the shard if feeds can fetch from it on a replication link. If they only lack the link, starts to dial it. */
  linkForFeeds(): { readonly nodeId: number; readonly shard: number } | undefined;
}

/** The partition must be led by another node. `done` may be called synchronously. */
export function callRemote<T>(
  { route, calls }: RoutedPartition,
  call: ForwardedCall,
  done: (result: Result<T, Failure>) => void,
): void {
  calls.call<T>((port, onResult) => (port as RemoteShardPort).forward(route.handle, call, onResult), done);
}
