// A topic's *kind* is a preset of ordinary topic configs, so that a user can ask for "a state topic" instead of setting five
// configs. The cluster stores only the configs. `configsOfKind` expands a kind when a topic is created, and `kindOfConfigs`
// derives it again when a topic is described. The SDK and the broker share this file, so that they agree.
//
// A *state topic* is used as a key-value store. Its preset has two configs that Kafka lacks:
//
// - `key.partitioner=murmur2` makes the broker reject a record that is not in the partition that Java's default partitioner gives
//   its key. The topic cannot gain partitions either, so a key never moves. This config is what makes a topic a state topic.
// - `key.index=on` keeps an index of where each key's records are, for lookups by key.

type Configs = Readonly<Record<string, string>>;

export const topicKinds = ['events', 'state', 'jobs'] as const;

/**
 * `events` keeps every record until its retention ends. `state` keeps the latest record of each key, and a key never changes its
 * partition. `jobs` is for work queues. It is like `events`, but retention removes records only by age, and never by size.
 */
export type TopicKind = (typeof topicKinds)[number];

/** The kinds of existing topics. A `compacted` topic is one that is compacted without being a state topic. */
export const describedKinds = [...topicKinds, 'compacted'] as const;
export type DescribedKind = (typeof describedKinds)[number];

const presets = {
  events: { 'cleanup.policy': 'delete' },
  state: {
    'cleanup.policy': 'compact',
    'key.partitioner': 'murmur2',
    'key.index': 'on',
    'message.timestamp.type': 'LogAppendTime',
    // After a lost acknowledgement, a conditional write is looked up among the key's recent records to learn whether it was
    // stored. Compaction must therefore leave the last 10 minutes alone.
    'min.compaction.lag.ms': '600000',
  },
  // Retention must not delete an unprocessed job early, whether because a producer's clock is behind or because the cluster has a
  // default size limit.
  jobs: { 'cleanup.policy': 'delete', 'message.timestamp.type': 'LogAppendTime', 'retention.bytes': '-1' },
  compacted: { 'cleanup.policy': 'compact' },
} as const satisfies Record<DescribedKind, Configs>;

/** The configs of a new topic of this kind. The user's own configs override the preset. */
export function configsOfKind(kind: DescribedKind, own: Configs = {}): Configs {
  // The preset's minimum lag must not exceed a maximum lag that the user has set.
  const lagMsMax = Number(own['max.compaction.lag.ms']);
  const isLagLowered = kind === 'state' && lagMsMax < Number(presets.state['min.compaction.lag.ms']);
  return { ...presets[kind], ...(isLagLowered && { 'min.compaction.lag.ms': String(lagMsMax) }), ...own };
}

/**
 * Derives a topic's kind. `own` has only the configs that the topic sets itself. Pass `isCompacted` if the topic may be compacted
 * by the cluster's default instead.
 */
export function kindOfConfigs(own: Configs, isCompacted = own['cleanup.policy']?.includes('compact')): DescribedKind {
  if (own['key.partitioner'] === 'murmur2') return 'state';
  if (isCompacted) return 'compacted';
  return Object.keys(presets.jobs).every((name) => name in own) ? 'jobs' : 'events';
}

/** The warning that the broker and the console give before partitions are added to a compacted topic, which must be forced. */
export const growthRisk =
  'most keys would move to another partition, so a deleted key can come back with its old value after delete.retention.ms';
