// A topic's kind is a preset of ordinary topic configs. The cluster stores only the configs, and derives the kind from them.

type Configs = Readonly<Record<string, string>>;

export const topicKinds = ['events', 'state', 'jobs'] as const;

/**
 * `events` keeps every record until its retention ends. `state` keeps the latest record of each key, in one fixed partition.
 * `jobs` is like `events`, but only the age of a waiting job can remove it.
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
    // A writer that has lost an acknowledgement looks for its record in the key's recent history.
    'min.compaction.lag.ms': '600000',
  },
  // Neither a producer's clock nor the cluster's default size limit may remove a waiting job.
  jobs: { 'cleanup.policy': 'delete', 'message.timestamp.type': 'LogAppendTime', 'retention.bytes': '-1' },
  compacted: { 'cleanup.policy': 'compact' },
} as const satisfies Record<DescribedKind, Configs>;

/** The configs of a new topic of this kind. The user's own configs override the preset. */
export function configsOfKind(kind: DescribedKind, own: Configs = {}): Configs {
  const lagMsMax = Number(own['max.compaction.lag.ms']);
  const isLagLowered = kind === 'state' && lagMsMax < Number(presets.state['min.compaction.lag.ms']);
  return { ...presets[kind], ...(isLagLowered && { 'min.compaction.lag.ms': String(lagMsMax) }), ...own };
}

/** `own` has only the configs that the topic sets itself. It may also be compacted by the cluster's default. */
export function kindOfConfigs(own: Configs, isCompacted = own['cleanup.policy']?.includes('compact')): DescribedKind {
  if (own['key.partitioner'] === 'murmur2') return 'state';
  if (isCompacted) return 'compacted';
  return Object.keys(presets.jobs).every((name) => name in own) ? 'jobs' : 'events';
}

/** Why a compacted topic gains partitions only when forced. */
export const growthRisk =
  'most keys would move to another partition, so a deleted key can come back with its old value after delete.retention.ms';
