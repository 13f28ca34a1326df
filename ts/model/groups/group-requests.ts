import type { Result } from '@millrace/common/result';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { Principal } from '@millrace/protocol/security/principal';
import type { GroupError } from './group-errors.js';
import type {
  AwaitChangeRequest,
  ConsumerHeartbeat,
  DescribedModernGroup,
  GroupOverview,
  HeartbeatResult,
  MemberHeartbeat,
  ModernGroupState,
  ModernGroupType,
} from './group-members.js';
import type { CommitProgressRequest, CommitProgressResult } from './request-progress.js';
import type { ShareOperations } from './share-requests.js';

// Protocol-independent requests and responses of the group coordinator. Differences between Kafka API versions are expressed
// as client capabilities, never as version numbers.

/**
 * A protocol that a member supports, typically a partition assignor. The metadata is opaque to the broker, except that it
 * reads the subscribed topics when the protocol type is `consumer`.
 */
export interface GroupProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

export interface JoinRequest {
  readonly groupId: string;
  /** Empty if the member has no ID yet. */
  readonly memberId: string;
  readonly instanceId?: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  /** Absent in the oldest API version, where it defaults to the session timeout. */
  readonly rebalanceTimeoutMs?: number | undefined;
  readonly protocolType: string;
  /** Supported protocols in order of preference. */
  readonly protocols: readonly GroupProtocol[];
  /**
   * True from version 4. A member without an ID is assigned one and must rejoin with it, so a lost response does not leave
   * a phantom member in the group.
   */
  readonly requiresKnownMemberId: boolean;
  /** True from version 9. A returning leader can be told to skip the assignment, because no member is waiting for one. */
  readonly canSkipAssignment: boolean;
  /** The sender, if security is on. To join a consumer group, it must be allowed to describe the topics that it names. */
  readonly principal?: Principal | undefined;
  readonly reason?: string | undefined;
}

export interface JoinedMember {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly metadata: Uint8Array;
}

export interface JoinResult {
  readonly memberId: string;
  readonly generationId: number;
  readonly protocolType: string;
  readonly protocolName: string;
  readonly leaderId: string;
  readonly skipAssignment: boolean;
  /** All members in the leader's response, and empty for the other members. */
  readonly members: readonly JoinedMember[];
}

/** The member that sent a request, and the generation that it claims to be in. */
export interface MemberClaim {
  readonly groupId: string;
  readonly memberId: string;
  readonly instanceId?: string | undefined;
  /** The member epoch in a consumer group. */
  readonly generationId: number;
}

export interface SyncRequest extends MemberClaim {
  /** Present from version 5. */
  readonly protocolType?: string | undefined;
  readonly protocolName?: string | undefined;
  /** Ignored unless the sender is the leader. */
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

export interface SyncResult {
  readonly protocolType: string;
  readonly protocolName: string;
  readonly assignment: Uint8Array;
}

export interface LeavingMember {
  /** If empty, the member is looked up by instance ID. Admin clients use this to remove static members. */
  readonly memberId: string;
  readonly instanceId?: string | undefined;
  readonly reason?: string | undefined;
}

export interface LeaveRequest {
  readonly groupId: string;
  readonly members: readonly LeavingMember[];
}

export interface LeftMember {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly error: GroupError | undefined;
}

export interface CommittedOffset {
  readonly offset: Offset;
  /** Leader epoch of the last record read. It lets a consumer detect that the log was truncated below the committed offset. */
  readonly leaderEpoch: number | undefined;
  readonly metadata: string;
  readonly topicId: TopicId | undefined;
  readonly committedAtMs: number;
  /** Explicit expiry time, which only the oldest clients request. */
  readonly expiresAtMs: number | undefined;
}

export interface PartitionCommit {
  readonly partition: number;
  readonly offset: number;
  readonly leaderEpoch?: number | undefined;
  readonly metadata: string;
}

export interface CommitRequest extends MemberClaim {
  /** Sent by versions 2 to 4. Otherwise the broker's retention setting applies. */
  readonly retentionMs?: number | undefined;
  /** True from version 9, where the client understands `group-id-not-found`. */
  readonly supportsGroupIdNotFound: boolean;
  /** If set, the offsets are pending until this producer's transaction ends. The gateway has verified that transaction. */
  readonly producer?: ProducerIdentity | undefined;
  readonly topics: readonly {
    readonly topic: string;
    readonly topicId?: TopicId | undefined;
    readonly partitions: readonly PartitionCommit[];
  }[];
}

/** The result for each partition in the request. */
export interface PartitionOutcomes {
  readonly topics: readonly {
    readonly topic: string;
    readonly topicId: TopicId | undefined;
    readonly partitions: readonly { readonly partition: number; readonly error: GroupError | undefined }[];
  }[];
}

export interface FetchOffsetsRequest {
  readonly groupId: string;
  /** Sent by members of a consumer group, so that a stale member learns that it is stale. */
  readonly member?: { readonly memberId: string; readonly memberEpoch: number } | undefined;
  /** Reports a partition as unstable, and withholds its offset, while a transaction may still change it (KIP-447). */
  readonly requiresStable?: boolean | undefined;
  /** `undefined` fetches all committed offsets of the group. */
  readonly topics:
    | readonly { readonly topic: string; readonly topicId?: TopicId | undefined; readonly partitions: readonly number[] }[]
    | undefined;
}

export interface FetchedOffsets {
  readonly topics: readonly {
    readonly topic: string;
    readonly topicId: TopicId | undefined;
    readonly partitions: readonly {
      readonly partition: number;
      readonly committed: CommittedOffset | undefined;
      readonly isUnstable?: boolean;
    }[];
  }[];
}

export interface DeleteOffsetsRequest {
  readonly groupId: string;
  readonly topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[];
}

/** Replaces a committed offset, if it has the expected value. The gateway has checked that only one record lies in between. */
export interface SkipRecordRequest {
  readonly groupId: string;
  readonly topic: string;
  readonly topicId: TopicId;
  readonly partition: number;
  readonly committedOffset: Offset;
  readonly nextOffset: Offset;
}

export interface SkipRecordResult {
  /** The committed offset that the group had, if any. Nothing was changed unless it is the expected one. */
  readonly foundOffset?: Offset | undefined;
  readonly removedMembers: readonly string[];
}

export type GroupStateName = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead';

export interface ListRequest {
  /** State filter, case-insensitive. An empty list matches all groups. */
  readonly states: readonly string[];
  readonly types: readonly string[];
  /** Lists only this partition of the offsets topic, and fails unless it is coordinated here. */
  readonly partition?: number;
  /** Lists only the groups that read this topic. */
  readonly topic?: string | undefined;
  /** Of those, lists only the ones with a member that subscribes to it, or may have done so within `serverGraceMs`. */
  readonly isActive?: boolean | undefined;
}

export interface ListedGroup {
  readonly groupId: string;
  readonly protocolType: string;
  readonly state: GroupStateName | ModernGroupState;
  readonly type: 'classic' | ModernGroupType;
}

export interface DescribedGroup {
  readonly groupId: string;
  /** `Dead` if the group does not exist. */
  readonly state: GroupStateName;
  readonly protocolType: string;
  /** Empty unless the group is stable. The same applies to each member's metadata. */
  readonly protocolName: string;
  readonly members: readonly {
    readonly memberId: string;
    readonly instanceId: string | undefined;
    readonly clientId: string;
    readonly clientHost: string;
    readonly metadata: Uint8Array;
    readonly assignment: Uint8Array;
  }[];
}

/** Maps each group operation to its request and response types. */
export interface GroupOperations extends ShareOperations {
  readonly join: { readonly request: JoinRequest; readonly response: JoinResult };
  readonly sync: { readonly request: SyncRequest; readonly response: SyncResult };
  readonly heartbeat: { readonly request: MemberClaim; readonly response: undefined };
  readonly leave: { readonly request: LeaveRequest; readonly response: { readonly members: readonly LeftMember[] } };
  readonly consumerHeartbeat: { readonly request: ConsumerHeartbeat; readonly response: HeartbeatResult };
  readonly shareHeartbeat: { readonly request: MemberHeartbeat; readonly response: HeartbeatResult };
  readonly awaitChange: { readonly request: AwaitChangeRequest; readonly response: { readonly isChanged: boolean } };
  readonly commit: { readonly request: CommitRequest; readonly response: PartitionOutcomes };
  readonly fetchOffsets: { readonly request: FetchOffsetsRequest; readonly response: FetchedOffsets };
  readonly deleteOffsets: { readonly request: DeleteOffsetsRequest; readonly response: PartitionOutcomes };
  readonly commitProgress: { readonly request: CommitProgressRequest; readonly response: CommitProgressResult };
  readonly skipRecord: { readonly request: SkipRecordRequest; readonly response: SkipRecordResult };
  readonly describe: { readonly request: { readonly groupId: string }; readonly response: DescribedGroup };
  /** Fails with `group-id-not-found` unless the group has this type. */
  readonly describeModern: {
    readonly request: { readonly groupId: string; readonly type: ModernGroupType };
    readonly response: DescribedModernGroup;
  };
  readonly overview: { readonly request: { readonly groupId: string }; readonly response: GroupOverview };
  readonly deleteGroup: { readonly request: { readonly groupId: string }; readonly response: undefined };
}

export type GroupOperation = keyof GroupOperations;

/** Any group request, tagged with its operation. */
export type GroupRequest = {
  readonly [V in GroupOperation]: { readonly operation: V } & GroupOperations[V]['request'];
}[GroupOperation];

export interface GroupRejection {
  readonly error: GroupError;
  /** The ID that a joining member must use from now on, or the ID that it sent. */
  readonly memberId?: string;
  readonly message?: string;
}

export type GroupResponse<V extends GroupOperation = GroupOperation> = Result<GroupOperations[V]['response'], GroupRejection>;
