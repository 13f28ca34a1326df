// The broker configs that can be set for one node while it runs. They are those that `kafka-reassign-partitions` sets.

export type NodeConfigs = Readonly<Record<string, string>>;

/** The description of each config. All values are in bytes per second. */
export const nodeConfigDocs = {
  'leader.replication.throttled.rate':
    'Bytes per second that the node sends to out-of-sync followers of the replicas in leader.replication.throttled.replicas.',
  'follower.replication.throttled.rate':
    'Bytes per second that the node receives for its out-of-sync replicas in follower.replication.throttled.replicas.',
  'replica.alter.log.dirs.io.max.bytes.per.second': 'This config has no effect: a node has one log directory.',
} as const;

export type NodeConfigName = keyof typeof nodeConfigDocs;

export function isNodeConfigName(name: string): name is NodeConfigName {
  return Object.hasOwn(nodeConfigDocs, name);
}
