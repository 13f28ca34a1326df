// The calls that a gateway makes to the node that coordinates a group. They cross the peer port as JSON.

import type { PartitionSelection } from '@millrace/protocol/admin/group-status';
import type { Offset } from '@millrace/protocol/offset';
import type { TransactionalProducer } from '../transactions.js';
import type { GroupOperations, ListRequest } from './group-requests.js';

export interface GroupOffset {
  readonly topic: string;
  readonly partition: number;
  /** The next offset to read. */
  readonly offset: Offset;
  readonly leaderEpoch?: number | undefined;
  readonly metadata?: string | undefined;
}

export interface CommitGroupOffsets {
  readonly groupId: string;
  readonly offsets: readonly GroupOffset[];
  /** Without this, a commit outside a transaction is accepted only while the group has no members. */
  readonly member?: { readonly memberId: string; readonly memberEpoch: number } | undefined;
  /** If set, the group is added to this producer's transaction, and the offsets take effect when that commits. */
  readonly producer?: TransactionalProducer | undefined;
}

export interface FetchGroupOffsets {
  readonly groupId: string;
  /** Absent for all topics. */
  readonly topics?: readonly PartitionSelection[] | undefined;
  /** By default, the fetch waits while a transaction may still change one of the offsets. */
  readonly allowsUnstable?: boolean | undefined;
}

/** The operations that any node can send to a coordinator. Each is safe to repeat, and has a row in proxy/group-calls.ts. */
export type ForwardedOperation =
  | 'consumerHeartbeat'
  | 'shareHeartbeat'
  | 'awaitChange'
  | 'overview'
  | 'deleteGroup'
  | 'skipRecord'
  | 'commitProgress'
  | 'describeShareOffsets'
  | 'alterShareOffsets'
  | 'openShareState'
  | 'readSharePage'
  | 'writeShareState';

/** Its result is the coordinator's response, even if that is a rejection. */
export interface OperationCall {
  readonly method: 'groupOperation';
  readonly operation: ForwardedOperation;
  readonly request: GroupOperations[ForwardedOperation]['request'];
}

/** Lists the groups in one partition of the offsets topic. */
export interface ListGroupsCall {
  readonly method: 'listGroups';
  readonly request: { readonly partition: number } & Pick<ListRequest, 'topic' | 'isActive'>;
}

/** The coordinator's node checks these against its own metadata, and verifies a commit's transaction. */
export type GroupOffsetsCall =
  | { readonly method: 'commitOffsets'; readonly request: CommitGroupOffsets }
  | { readonly method: 'fetchOffsets'; readonly request: FetchGroupOffsets };

export type GroupCall = OperationCall | ListGroupsCall | GroupOffsetsCall;
