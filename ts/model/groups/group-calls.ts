// The calls that a gateway makes to the node that coordinates a group. They cross the peer port as JSON.

import type { CommitGroupOffsets, FetchGroupOffsets } from './group-offsets.js';
import type { GroupOperations } from './group-requests.js';

/** The operations that any node can send to a coordinator. Each is safe to repeat, and has a row in proxy/group-calls.ts. */
export type ForwardedOperation =
  | 'consumerHeartbeat'
  | 'shareHeartbeat'
  | 'awaitChange'
  | 'overview'
  | 'deleteGroup'
  | 'describeShareOffsets'
  | 'alterShareOffsets'
  | 'openShareState'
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
  readonly request: { readonly partition: number };
}

/** The coordinator's node checks these against its own metadata, and verifies a commit's transaction. */
export type GroupOffsetsCall =
  | { readonly method: 'commitOffsets'; readonly request: CommitGroupOffsets }
  | { readonly method: 'fetchOffsets'; readonly request: FetchGroupOffsets };

export type GroupCall = OperationCall | ListGroupsCall | GroupOffsetsCall;
