import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { GroupCall } from '../model/groups/group-calls.js';
import type { ShareCall } from '../model/groups/share-records.js';
import type { ShardPort, SubmitStatus } from '../model/ports.js';
import type { TransactionCall } from '../model/transactions.js';
import type { RoutedPartition } from './routing.js';

/** The calls for transactions and groups that a gateway makes to the node that leads a partition. */
export type RemoteTransactionCall =
  | GroupCall
  | { readonly method: 'share'; readonly call: ShareCall }
  | { readonly method: 'writeMarker'; readonly marker: TransactionMarker }
  /** For the coordinator of a partition of `__transaction_state`. */
  | { readonly method: 'coordinate'; readonly call: TransactionCall }
  /** Lists the open transactions of the whole node. */
  | { readonly method: 'openTransactions' };

/** A shard of another node. */
export interface RemoteShardPort extends ShardPort {
  transactionCall<T>(handle: number, call: RemoteTransactionCall, done: (result: Result<T, Failure>) => void): SubmitStatus;
}

/** The partition must be led by another node. `done` may be called synchronously. */
export function callRemote<T>(
  { route, calls }: RoutedPartition,
  call: RemoteTransactionCall,
  done: (result: Result<T, Failure>) => void,
): void {
  calls.call<T>((port, onResult) => (port as RemoteShardPort).transactionCall(route.handle, call, onResult), done);
}
