import { type TransactionSettings, transactionDefaults } from '../../coordinator/transactions/settings.js';
import type { NewTopic } from '../../model/cluster.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { coordinatorMemory } from './memory.js';

/** Lower bound on the memory limit for the transactional IDs of one partition. */
const sizeLimitFloor = 4 << 20;

export function transactionSettings(config: BrokerConfig): TransactionSettings {
  return {
    ...transactionDefaults,
    timeoutMsMax: config['transaction.max.timeout.ms'],
    idExpiryMs: config['transactional.id.expiration.ms'],
    sweepIntervalMs: config['transaction.remove.expired.transaction.cleanup.interval.ms'],
    sizeMax: Math.max(coordinatorMemory() / config['transaction.state.log.num.partitions'], sizeLimitFloor),
  };
}

/** Settings of `__transaction_state`. */
export function transactionsTopicSettings(config: BrokerConfig): Omit<NewTopic, 'name'> {
  return {
    partitions: config['transaction.state.log.num.partitions'],
    replicationFactor: config['transaction.state.log.replication.factor'],
    configs: {
      'cleanup.policy': 'compact',
      // A load that has read a record must still find the tombstone that follows it.
      'delete.retention.ms': '86400000',
      'segment.bytes': String(config['transaction.state.log.segment.bytes']),
      'max.message.bytes': String(config['message-size-max']),
      // Whatever the cluster's defaults are: a decision that is lost after its first marker tears the transaction.
      durability: 'fsync',
      'unclean.leader.election.enable': 'false',
    },
  };
}
