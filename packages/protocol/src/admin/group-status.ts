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

/** The sum of the known lags, or undefined if no partition has one. */
export function totalLagOf(partitions: GroupStatus['partitions']): number | undefined {
  const lags = partitions.flatMap(({ lag }) => lag ?? []);
  return lags.length === 0 ? undefined : lags.reduce((sum, lag) => sum + lag, 0);
}

/** Returns a lookup of the members that a partition is assigned to. Only in a share group can there be several. */
export function ownersIn({ members }: GroupStatus): (topic: string, partition: number) => readonly GroupMemberStatus[] {
  const owners = new Map<string, GroupMemberStatus[]>();
  for (const member of members) {
    for (const { topic, partitions } of member.assignment) {
      for (const key of partitions.map((partition) => `${topic} ${partition}`))
        if (owners.get(key)?.push(member) === undefined) owners.set(key, [member]);
    }
  }
  return (topic, partition) => owners.get(`${topic} ${partition}`) ?? [];
}

/** Formats a member's partitions, with runs as ranges: "orders:0-2,5 refunds:1". */
export function assignmentText({ assignment }: GroupMemberStatus): string {
  const topics = assignment.map(({ topic, partitions }) => {
    const runs: [number, number][] = [];
    for (const partition of [...partitions].sort((a, b) => a - b)) {
      const run = runs.at(-1);
      if (run?.[1] === partition - 1) run[1] = partition;
      else runs.push([partition, partition]);
    }
    return `${topic}:${runs.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(',')}`;
  });
  return topics.join(' ');
}
