// The decoded records that a *modern* group, which is a KIP-848 consumer group or a share group, keeps in `__consumer_offsets`.
// The group has two keys for its epochs. Each member has three: its metadata, its target assignment and its current assignment.
// modern-codec.ts converts them to and from Kafka's formats.

import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ModernGroupType } from '../../../model/groups/group-members.js';
import type { GroupProtocol } from '../../../model/groups/group-requests.js';
import type { Assignment } from '../assignors/assignor.js';

/** The metadata that a member has sent to the coordinator. */
export interface MemberMetadata {
  readonly instanceId: string | undefined;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  /** Sorted, without duplicates. */
  readonly topics: readonly string[];
  readonly regex: string | undefined;
  /** The principal that sent `regex`, if security was on. */
  readonly principal: Principal | undefined;
  /** -1 in a share group. */
  readonly rebalanceTimeoutMs: number;
  /** Set if the member has chosen a shorter session timeout than its group's. */
  readonly sessionTimeoutMs?: number | undefined;
  readonly assignor: string | undefined;
  /** Set if the member uses the classic protocol. */
  readonly classic: { readonly sessionTimeoutMs: number; readonly protocols: readonly GroupProtocol[] } | undefined;
}

/** Partitions by topic, each with the member epoch in which the member received it (KIP-1251). No topic is empty. */
export type HeldPartitions = ReadonlyMap<TopicId, ReadonlyMap<number, number>>;

/** In the order of Kafka's codes. `unreleased` means that another member still holds a part of this member's target. */
export const memberStates = ['stable', 'unrevoked', 'unreleased'] as const;

/** A member's progress towards its target assignment. modern/reconcile.ts explains the states. */
export interface CurrentAssignment {
  readonly memberEpoch: number;
  /** The epoch that the member still has if it missed the response with `memberEpoch`. */
  readonly previousEpoch: number;
  readonly state: (typeof memberStates)[number];
  readonly assigned: HeldPartitions;
  /** Partitions that the member must give up. It holds them until it confirms that. */
  readonly revoking: HeldPartitions;
}

export interface GroupEpoch {
  readonly epoch: number;
  /** A hash of the subscribed topics' IDs and partition counts. */
  readonly topicsHash: number;
}

export interface TargetEpoch {
  /** The group epoch that the target assignment was computed for. */
  readonly epoch: number;
  readonly assignedAtMs: number;
}

/** One key of a group and its new value, which is `undefined` for a tombstone. */
export type ModernChange =
  | { readonly part: 'epoch'; readonly value: GroupEpoch | undefined }
  | { readonly part: 'targetEpoch'; readonly value: TargetEpoch | undefined }
  | { readonly part: 'member'; readonly memberId: string; readonly value: MemberMetadata | undefined }
  | { readonly part: 'target'; readonly memberId: string; readonly value: Assignment | undefined }
  | { readonly part: 'current'; readonly memberId: string; readonly value: CurrentAssignment | undefined };

/** A record of a consumer group or a share group. */
export type ModernRecord = { readonly kind: 'modern'; readonly groupId: string; readonly type: ModernGroupType } & ModernChange;
