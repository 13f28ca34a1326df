import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { GroupCall } from '../../model/groups/group-calls.js';
import type { ShareCall } from '../../model/groups/share-records.js';
import type { ShardPort, SubmitStatus } from '../../model/ports.js';
import type { TransactionCall } from '../../model/transactions.js';
import type { RoutedPartition } from './routing.js';

/** The calls for groups, share partitions and transactions that a gateway forwards to the node that leads a partition. */
export type ForwardedCall =
  | GroupCall
  | { readonly method: 'share'; readonly call: ShareCall }
  | { readonly method: 'writeMarker'; readonly marker: TransactionMarker }
  /** For the coordinator of a partition of `__transaction_state`. */
  | { readonly method: 'coordinate'; readonly call: TransactionCall }
  /** See `EndLookups.serve`. */
  | { readonly method: 'ends'; readonly topicIds: readonly TopicId[] }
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
