/** Limits and timings of a group. Each comment names the corresponding Kafka setting, if there is one. */
export type GroupSettings = Readonly<typeof groupDefaults>;

export const groupDefaults = {
  /** `group.min.session.timeout.ms`, `group.max.session.timeout.ms`. */
  sessionTimeoutMsMin: 6_000,
  sessionTimeoutMsMax: 1_800_000,
  /**
   * `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after the first. The first consumer
   * of any group, including a console consumer, waits this long for its first record. In return, a service that starts many
   * consumers at once avoids a rebalance for each.
   */
  initialRebalanceDelayMs: 3_000,
  /** How long a new member may wait for its first join response. Its own timeouts start with that response. */
  newMemberTimeoutMs: 300_000,
  /** `group.max.size`. The same limit applies separately to pending member IDs. */
  membersMax: 5_000,
  /** `group.consumer.max.size`, `group.share.max.size`. */
  modernMembersMax: { consumer: 5_000, share: 200 },
  /** Bounds the time of an assignment in a consumer group or a share group. See `assignmentCostOf`. */
  assignmentCostMax: 200_000,
  /** The most members, topics and partitions that an assignor processes in one step, before other work gets the thread. */
  assignmentItemsMax: 16_384,
  /** Sets the pause after an assignment. A step takes about a microsecond, so one group uses about a fifth of its thread. */
  assignmentStepsPerMs: 200,
  /**
   * `group.consumer.migration.policy`: which conversions between classic and consumer groups may happen while they have members.
   */
  migrationPolicy: 'bidirectional' as 'bidirectional' | 'upgrade' | 'downgrade' | 'disabled',
  /** Maximum total size of the members' metadata and assignments. They are stored as one record, which must fit in a batch. */
  groupSizeMax: 1 << 20,
  /** `offset.metadata.max.bytes`. Kafka also counts it in characters. */
  offsetMetadataMax: 4_096,
  /** Maximum number of committed offsets per group. */
  offsetsMax: 100_000,
  /** `offsets.retention.minutes`. */
  offsetsRetentionMs: 7 * 24 * 3_600_000,
};

/** A group's size is counted in characters, so this leaves a margin for the encoded record to fit in a batch. */
export const groupSizeMaxIn = (batchSizeMax: number): number => batchSizeMax / 4;

/** Maximum length of any name. A stored string has a 16-bit byte length, and a member ID is a name plus a suffix. */
export const nameLengthMax = 8_000;

/** The most protocols that a classic member can offer. Real clients offer a few. */
export const protocolsMax = 32;

/** The key of every offset repeats the group ID, so a group with an ID of more than 167 bytes may have fewer offsets. */
export function offsetsMaxOf({ offsetsMax }: GroupSettings, groupId: string): number {
  return Math.min(offsetsMax, Math.floor((16 << 20) / Buffer.byteLength(groupId)));
}

/** Kafka's maximum topic name length. */
export const topicLengthMax = 249;
