// The operator's view of groups, as the admin client and the REST API return it. group.proto documents the fields.

export interface TopicPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

export interface PartitionSelection {
  readonly topic: string;
  /** By default, all of them. */
  readonly partitions?: readonly number[] | undefined;
}

export interface GroupSummary {
  readonly groupId: string;
  readonly type: 'classic' | 'consumer' | 'share';
  /** Kafka's name: Empty, Stable, Assigning, Reconciling, PreparingRebalance or CompletingRebalance. */
  readonly state: string;
}

export interface GroupMemberStatus {
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly assignment: readonly TopicPartitions[];
}

export interface GroupPartitionStatus {
  readonly topic: string;
  readonly partition: number;
  /** The committed offset, or a share group's start offset. */
  readonly offset: number | undefined;
  /** Undefined if the partition's leader did not respond. */
  readonly highWatermark: number | undefined;
  readonly lag: number | undefined;
  /** The records in a share group's lag that are postponed, and those whose dead letters are not written yet. */
  readonly postponed?: number | undefined;
  readonly archiving?: number | undefined;
}

export interface GroupStatus extends GroupSummary {
  readonly coordinatorId: number;
  /** Empty if the group has not chosen one. */
  readonly assignor: string;
  readonly members: readonly GroupMemberStatus[];
  /** Every partition that is assigned or has an offset, ordered by topic and partition. */
  readonly partitions: readonly GroupPartitionStatus[];
  /** Only a share group can have one. */
  readonly deadLetterTopic?: string | undefined;
}

export interface GroupConfigStatus {
  readonly name: string;
  /** The value in effect. */
  readonly value: string;
  /** `group` if it is set on the group, and `node` if it comes from a broker setting. */
  readonly source: 'default' | 'node' | 'group';
}

/** `timestamp` is in milliseconds since the Unix epoch. A negative `shift` moves back. */
export type ResetTarget =
  | 'earliest'
  | 'latest'
  | { readonly offset: number }
  | { readonly timestamp: number }
  | { readonly shift: number };

export interface GroupReset {
  /** An offset outside a partition's log becomes the nearer end of the log. */
  readonly to: ResetTarget;
  /** By default, every partition in which the group has an offset. */
  readonly topics?: readonly PartitionSelection[] | undefined;
  /** Reports the changes without making them. */
  readonly dryRun?: boolean | undefined;
}

export interface OffsetChange {
  readonly topic: string;
  readonly partition: number;
  readonly before: number | undefined;
  readonly after: number;
}
