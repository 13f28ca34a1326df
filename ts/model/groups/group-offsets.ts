import type { PartitionSelection } from '@millrace/protocol/admin/group-status';
import type { Offset } from '@millrace/protocol/offset';
import type { TransactionalProducer } from '../transactions.js';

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
