import type { BrokerConfig } from '../../model/config/broker-config.js';
import type { NewTopic } from '../../model/ports.js';
import { auditStreams } from '../../model/security/audit.js';

/** Settings of `__audit_log`. They override every default of the cluster that could lose or reject an event. */
export function auditTopicSettings(config: BrokerConfig): Omit<NewTopic, 'name'> {
  const replicationFactor = config['audit.log.replication.factor'];
  return {
    partitions: auditStreams.length,
    ...(replicationFactor === undefined ? {} : { replicationFactor }),
    configs: {
      'cleanup.policy': 'delete',
      'retention.ms': String(90 * 24 * 3_600_000),
      'retention.bytes': String(1 << 30),
      'segment.bytes': String(64 << 20),
      'max.message.bytes': String(config['message-size-max']),
      'message.timestamp.type': 'LogAppendTime',
      durability: 'fsync',
      'unclean.leader.election.enable': 'false',
    },
  };
}
