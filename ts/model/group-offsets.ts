import type { Offset } from './offset.js';
import type { TransactionalProducer } from './transactions.js';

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
  /** If set, the group is added to this producer's transaction, and the offsets take effect when that commits. */
  readonly producer?: TransactionalProducer | undefined;
}

export interface FetchGroupOffsets {
  readonly groupId: string;
  /** Absent for all topics. */
  readonly topics?: readonly string[] | undefined;
}

/** A call to the node that coordinates a group. It is plain JSON. */
export type GroupOffsetsCall =
  | { readonly method: 'commitOffsets'; readonly request: CommitGroupOffsets }
  | { readonly method: 'fetchOffsets'; readonly request: FetchGroupOffsets };
