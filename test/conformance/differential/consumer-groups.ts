import { describeConfigs } from '../../../ts/wire/kafka/schema/32-describe-configs.js';
import { incrementalAlterConfigs } from '../../../ts/wire/kafka/schema/44-incremental-alter-configs.js';
import { consumerGroupHeartbeat } from '../../../ts/wire/kafka/schema/68-consumer-group-heartbeat.js';
import { consumerGroupDescribe } from '../../../ts/wire/kafka/schema/69-consumer-group-describe.js';
import type { BrokerProbe } from './probe.js';

/** Heartbeats of KIP-848 that must be rejected. Successful ones are not compared, because brokers may count epochs differently. */
export async function rejectedHeartbeats(broker: BrokerProbe): Promise<void> {
  await broker.topic('joined', 2);
  const join = {
    ...{ groupId: 'newer', memberId: 'stranger', memberEpoch: 0, rebalanceTimeoutMs: 60_000 },
    ...{ subscribedTopicNames: ['joined'], topicPartitions: [] },
  };
  await broker.send(consumerGroupHeartbeat, { ...join, memberId: 'first', instanceId: 'static' });
  const changes = {
    'an empty group ID': { groupId: '' },
    'an empty member ID': { memberId: '' },
    'an empty instance ID': { instanceId: '' },
    'no rebalance timeout': { rebalanceTimeoutMs: -1 },
    'no subscription': { subscribedTopicNames: null },
    'no owned partitions': { topicPartitions: null },
    'an unknown assignor': { serverAssignor: 'unknown' },
    'an invalid regex': { subscribedTopicRegex: '[' },
    'a regex with a backreference': { subscribedTopicRegex: '(a)\\1' },
    'an unknown member': { memberEpoch: 1 },
    'an unknown group': { groupId: 'unknown', memberEpoch: 1 },
    'an epoch from the future': { memberId: 'first', memberEpoch: 100 },
    'an instance ID in use': { instanceId: 'static' },
    'the instance ID of another member': { instanceId: 'static', memberEpoch: 1 },
    'a static leave without an instance ID': { memberEpoch: -2 },
  };
  for (const [label, change] of Object.entries(changes))
    await broker.probe(label, consumerGroupHeartbeat, { ...join, ...change });
  await broker.probe('missing groups', consumerGroupDescribe, { groupIds: ['unknown', ''], includeAuthorizedOperations: false });
}

const groupValues = {
  'consumer.session.timeout.ms': ['44999', '60001', 'long', '50000'],
  'consumer.heartbeat.interval.ms': ['4999', '15001', '15000'],
  'share.record.lock.duration.ms': ['14999', '60001', '15000'],
  'share.delivery.count.limit': ['1', '11', '2'],
  'share.partition.max.record.locks': ['99', '4001', '100'],
  'share.auto.offset.reset': ['none', 'by_duration:', 'by_duration:-PT1H', 'earliest', 'by_duration:PT1H'],
  'share.isolation.level': ['committed', 'read_committed'],
  'share.renew.acknowledge.enable': ['no', 'false'],
  'unknown.config': ['1'],
};

export async function groupConfigs(broker: BrokerProbe): Promise<void> {
  const resource = { resourceType: 32, resourceName: 'configured' };
  const describing = { resources: [{ ...resource, configurationKeys: Object.keys(groupValues) }], includeDocumentation: false };
  await broker.probe('a group without configs', describeConfigs, describing);
  for (const [name, values] of Object.entries(groupValues)) {
    for (const value of values) {
      const resources = [{ ...resource, configs: [{ name, value, configOperation: 0 }] }];
      await broker.probe(`group config ${name}=${value}`, incrementalAlterConfigs, { resources, validateOnly: false });
    }
  }
  await broker.settled();
  await broker.probe('a group with configs', describeConfigs, describing);
}
