import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import { heartbeatsPerSession } from '@millrace/protocol/services';

// Requests and responses of groups whose coordinator assigns the partitions: consumer groups (KIP-848) and share groups
// (KIP-932). Kafka calls both "modern" groups. Every type here is plain JSON.

export type ModernGroupType = 'consumer' | 'share';

/** Member epochs that have a special meaning in a heartbeat. */
export const memberEpochs = {
  join: 0,
  leave: -1,
  /** A static member keeps its partitions until its session ends, for the next process with its instance ID. */
  leaveTemporarily: -2,
} as const;

export interface TopicPartitions {
  readonly topicId: TopicId;
  readonly partitions: readonly number[];
}

export interface NamedPartitions extends TopicPartitions {
  /** Empty if the topic has been deleted. */
  readonly topic: string;
}

/** A share group's heartbeat. An absent field has not changed since the member's last heartbeat. */
export interface MemberHeartbeat {
  readonly groupId: string;
  /** Chosen by the client. If it is empty in a consumer's request to join, the coordinator chooses one. */
  readonly memberId: string;
  /** The epoch in the member's last response, or one of `memberEpochs`. */
  readonly memberEpoch: number;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rackId?: string | undefined;
  readonly topics?: readonly string[] | undefined;
  /** Shortens the group's session timeout for this member. Kafka's protocol has no such field. */
  readonly sessionTimeoutMs?: number | undefined;
}

/**
 * A consumer group's heartbeat. A request to join has `rebalanceTimeoutMs`, an empty `owned`, and `topics` or `regex`. Any
 * request with all three is a full request, which a member sends after an error or a lost response.
 */
export interface ConsumerHeartbeat extends MemberHeartbeat {
  readonly instanceId?: string | undefined;
  /** How long the member may take to give up a partition before it is removed from the group. */
  readonly rebalanceTimeoutMs?: number | undefined;
  /** RE2 syntax, matched against whole topic names. An empty string removes it. */
  readonly regex?: string | undefined;
  /** The sender, if security is on. Its regular expression matches only the topics that it may describe. */
  readonly principal?: Principal | undefined;
  readonly assignor?: string | undefined;
  /** The partitions that the member still uses. Leaving out a revoked partition acknowledges its revocation. */
  readonly owned?: readonly TopicPartitions[] | undefined;
}

export interface HeartbeatResult {
  readonly memberId: string;
  /** The request's own epoch if the member has left. */
  readonly memberEpoch: number;
  readonly heartbeatIntervalMs: number;
  readonly sessionTimeoutMs: number;
  /**
   * All partitions that the member may use. It must revoke any others, and its epoch stays the same until it has. Absent if
   * they have not changed and the request was not a full one.
   */
  readonly assignment?: readonly NamedPartitions[] | undefined;
}

export type MemberTiming = Pick<HeartbeatResult, 'sessionTimeoutMs' | 'heartbeatIntervalMs'>;

/** Applies a member's own session timeout to its group's timing. */
export function memberTiming(
  { sessionTimeoutMs, heartbeatIntervalMs }: MemberTiming,
  ownMs = Number.POSITIVE_INFINITY,
): MemberTiming {
  return {
    sessionTimeoutMs: Math.min(sessionTimeoutMs, ownMs),
    heartbeatIntervalMs: Math.min(heartbeatIntervalMs, Math.floor(ownMs / heartbeatsPerSession)),
  };
}

/**
 * A long poll that ends as soon as a heartbeat would change the member's epoch or assignment, or would fail. It changes nothing
 * and does not renew the session. A member has at most one: a new one ends the previous one with `isChanged: false`.
 */
export interface AwaitChangeRequest {
  readonly groupId: string;
  readonly memberId: string;
  readonly memberEpoch: number;
  /** Capped at the session timeout. */
  readonly waitMs: number;
}

export type ModernGroupState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable';

export interface DescribedMember {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly rackId: string | undefined;
  readonly memberEpoch: number;
  readonly clientId: string;
  readonly clientHost: string;
  readonly topics: readonly string[];
  readonly regex: string | undefined;
  /** Whether the member still uses the classic protocol. */
  readonly isClassic: boolean;
  readonly assignment: readonly NamedPartitions[];
  readonly targetAssignment: readonly NamedPartitions[];
}

export interface DescribedModernGroup {
  readonly groupId: string;
  readonly type: ModernGroupType;
  readonly state: ModernGroupState;
  readonly groupEpoch: number;
  readonly assignmentEpoch: number;
  readonly assignor: string;
  readonly members: readonly DescribedMember[];
}

/** A group of any type, for administration. A classic group's members have its generation as their epoch. */
export interface GroupOverview extends Omit<DescribedModernGroup, 'type' | 'state'> {
  readonly type: ModernGroupType | 'classic';
  readonly state: ModernGroupState | 'PreparingRebalance' | 'CompletingRebalance';
  /** Subscriptions and assignments of a classic group are known only if this is `consumer`. */
  readonly protocolType: string;
}
