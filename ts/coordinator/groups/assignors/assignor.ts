// The interface of the server-side partition assignors of KIP-848 consumer groups and of share groups. ../modern/target.ts calls
// one when a group's members or topics change. Its result is the *target assignment*: the partitions that each member should end
// up with. An assignor is a generator (`Stepwise`), so that a large group's computation can pause and not block its thread.

import type { Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';

/** Partition numbers by topic. Each list is ascending and not empty. */
export type Assignment = ReadonlyMap<TopicId, readonly number[]>;

export interface AssignorMember {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly clientId?: string | undefined;
  /** The subscribed topics, without duplicates. Members with the same subscription may share one array, which is faster. */
  readonly topics: readonly TopicId[];
  /** The previous target assignment. It may hold partitions that no longer exist or are no longer subscribed to. */
  readonly assignment: Assignment;
}

/**
 * Computes the target assignment of every member, by member ID. Topics without a partition count are ignored. The result does
 * not depend on the order of the members or of their topics. A member whose target is unchanged gets the same object back.
 */
export type Assignor = (
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<TopicId, number>,
) => Stepwise<ReadonlyMap<string, Assignment>>;
