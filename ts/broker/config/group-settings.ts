import { groupSizeMaxIn } from '../../coordinator/groups/machine/settings.js';
import { type CoordinatorSettings, coordinatorDefaults } from '../../coordinator/groups/settings.js';
import type { NewTopic } from '../../model/cluster.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { coordinatorMemory } from './memory.js';

/** Lower bound on the memory limit for the groups of one partition. */
const sizeLimitFloor = 4 << 20;

/** Derives the group coordinator settings from the broker config and the largest batch that the journals can hold. */
export function coordinatorSettings(config: BrokerConfig, batchSizeMax = config['message-size-max']): CoordinatorSettings {
  const { group } = coordinatorDefaults;
  const groupSizeMax = groupSizeMaxIn(batchSizeMax);
  return {
    ...coordinatorDefaults,
    group: {
      ...group,
      sessionTimeoutMsMin: config['group.min.session.timeout.ms'],
      sessionTimeoutMsMax: config['group.max.session.timeout.ms'],
      initialRebalanceDelayMs: config['group.initial.rebalance.delay.ms'],
      membersMax: config['group.max.size'],
      modernMembersMax: { consumer: config['group.consumer.max.size'], share: config['group.share.max.size'] },
      migrationPolicy: config['group.consumer.migration.policy'],
      groupSizeMax,
      offsetMetadataMax: config['offset.metadata.max.bytes'],
      offsetsRetentionMs: config['offsets.retention.minutes'] * 60_000,
    },
    // Each partition of the offsets topic gets an equal share of the memory, but no less than the floor or one group's record.
    // The limits can then add up to more than the total, because not every partition is expected to reach its own.
    sizeMax: Math.max(coordinatorMemory() / config['offsets.topic.num.partitions'], sizeLimitFloor, groupSizeMax),
    sweepIntervalMs: config['offsets.retention.check.interval.ms'],
  };
}

/**
 * Settings of `__consumer_offsets`. It has its own `delete.retention.ms`, whatever the cluster's default: a load that has read
 * a record must still find the tombstone or marker that follows it.
 */
export function offsetsTopicSettings(config: BrokerConfig): Omit<NewTopic, 'name'> {
  return {
    partitions: config['offsets.topic.num.partitions'],
    replicationFactor: config['offsets.topic.replication.factor'],
    configs: {
      'cleanup.policy': 'compact',
      'delete.retention.ms': '86400000',
      'segment.bytes': String(config['offsets.topic.segment.bytes']),
      'max.message.bytes': String(config['message-size-max']),
    },
  };
}
