import { heartbeat, leaveGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { describeConfigs, incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { consumerGroupDescribe, consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import { deleteGroups, describeGroups, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit, offsetDelete, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { shareGroupDescribe, shareGroupHeartbeat } from '@millrace/protocol/kafka/schema/share-groups';
import { committing, fetching, lastVersionWithNames } from './groups.js';
import type { BrokerProbe } from './probe.js';

/** Members of a consumer group, whose topic has the same name. They use the range assignor, because its result is predictable. */
async function newGroup(broker: BrokerProbe, groupId: string) {
  const topicId = await broker.topic(groupId, 4);
  const epochs = new Map<string, number>();
  const beat = async (label: string, memberId: string, more: object = {}) => {
    const request = { groupId, memberId, memberEpoch: epochs.get(memberId) ?? 0, ...more };
    const response = await broker.probe(label, consumerGroupHeartbeat, request);
    if (epochs.size === 0) broker.groupEpoch = response?.memberEpoch ?? 0;
    if (response?.errorCode === 0) epochs.set(memberId, response.memberEpoch);
  };
  const joining = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: [groupId], serverAssignor: 'range', topicPartitions: [] };
  return {
    beat,
    epochOf: (memberId: string) => epochs.get(memberId) ?? 0,
    join: (label: string, memberId: string, more: object = {}) => beat(label, memberId, { ...joining, memberEpoch: 0, ...more }),
    owning: (...partitions: readonly number[]) => ({ topicPartitions: [{ topicId, partitions }] }),
    describe: (label: string) =>
      broker.probe(label, consumerGroupDescribe, { groupIds: [groupId], includeAuthorizedOperations: true }),
  };
}

export async function reconciliation(broker: BrokerProbe): Promise<void> {
  const groupId = 'reconciled';
  const { beat, join, owning, describe, epochOf } = await newGroup(broker, groupId);
  const commit = (label: string, memberId: string, epoch: number, partitionIndex = 0, version = lastVersionWithNames) => {
    const request = committing(groupId, groupId, { memberId, generationIdOrMemberEpoch: epoch }, { partitionIndex });
    return broker.probe(label, offsetCommit, request, version);
  };
  const fetch = (label: string, memberId: string | null, memberEpoch: number) => {
    const groups = [{ groupId, memberId, memberEpoch, topics: null }];
    return broker.probe(label, offsetFetch, { ...fetching(groupId, null), groups }, lastVersionWithNames);
  };
  await join('a joins', 'a', { rackId: 'rack' });
  const firstEpoch = epochOf('a');
  await beat('a confirms', 'a', owning(0, 1, 2, 3));
  await beat('no change', 'a');
  await describe('one member');
  await join('b joins', 'b');
  await beat('a must revoke', 'a');
  await beat('a still owns everything', 'a', owning(0, 1, 2, 3));
  await beat('b waits', 'b');
  await describe('during a revocation');
  await commit('a partition that is being revoked', 'a', firstEpoch, 3);
  await beat('a has revoked', 'a', owning(0, 1));
  await beat('the previous epoch with a lost partition', 'a', { ...owning(0, 1, 2), memberEpoch: firstEpoch });
  await beat('the previous epoch after a lost response', 'a', { ...owning(0, 1), memberEpoch: firstEpoch });
  await beat('b gets its partitions', 'b');
  await describe('two members');

  await commit('the previous epoch for a kept partition', 'a', firstEpoch);
  await commit('the previous epoch for a lost partition', 'a', firstEpoch, 3);
  await commit('an old version', 'a', epochOf('a'), 0, lastVersionWithNames - 1);
  for (const request of [commit, fetch]) {
    await request('the current epoch', 'a', epochOf('a'));
    await request('an epoch from the future', 'a', 100);
    await request('an unknown member', 'non-member', epochOf('a'));
  }
  await commit('no member', '', -1);
  await fetch('no member', null, -1);
  await fetch('the previous epoch', 'a', firstEpoch);
  await broker.probe('consumer groups', listGroups, { statesFilter: ['stable'], typesFilter: ['consumer'] });
  await broker.probe('a consumer group with members', deleteGroups, { groupsNames: [groupId] });
  await probeOtherGroupApis(broker, groupId, 'consumer');

  await join('b joins again', 'b');
  await beat('b unsubscribes', 'b', { subscribedTopicNames: [], ...owning(2, 3) });
  await beat('b leaves', 'b', { memberEpoch: -1 });
  await beat('b leaves again', 'b', { memberEpoch: -1 });
  await beat('a gets everything back', 'a');
  await beat('a leaves', 'a', { memberEpoch: -1 });
  await describe('no members');
  await commit('no member of an empty group', '', -1);
  await broker.probe('an empty consumer group', deleteGroups, { groupsNames: [groupId] });
}

export async function staticConsumers(broker: BrokerProbe): Promise<void> {
  const { beat, join, describe, epochOf } = await newGroup(broker, 'restarted');
  const instance = { instanceId: 'instance' };
  await join('the first process joins', 'first', instance);
  const memberEpoch = epochOf('first');
  await beat('it leaves temporarily', 'first', { ...instance, memberEpoch: -2 });
  await describe('an absent static member');
  await join('the second process joins', 'second', instance);
  await beat('the first process is back', 'first', { ...instance, memberEpoch });
  await beat('the first process leaves', 'first', { ...instance, memberEpoch: -1 });
  await describe('a replaced static member');
  const members = ['instance', 'unknown'].map((groupInstanceId) => ({ memberId: '', groupInstanceId }));
  await broker.probe('an administrator removes it', leaveGroup, { groupId: 'restarted', memberId: '', members });
  await beat('after its removal', 'second', instance);
  await describe('a removed static member');
}

/** Sends requests that are meant for other types of group. The group has members, which subscribe to the topic of its name. */
export async function probeOtherGroupApis(broker: BrokerProbe, groupId: string, type: 'consumer' | 'share'): Promise<void> {
  const label = `a ${type} group`;
  const describing = { groupIds: [groupId], includeAuthorizedOperations: false };
  const join = { groupId, memberId: 'non-member', memberEpoch: 0, subscribedTopicNames: [groupId] };
  await broker.probe(label, describeGroups, { groups: [groupId], includeAuthorizedOperations: false });
  await broker.probe(label, heartbeat, { groupId, memberId: 'non-member', generationId: 1 });
  await broker.probe(label, offsetDelete, { groupId, topics: [{ name: groupId, partitions: [{ partitionIndex: 0 }] }] });
  if (type === 'consumer') {
    await broker.probe(label, shareGroupHeartbeat, join);
    await broker.probe(label, shareGroupDescribe, describing);
  } else {
    await broker.probe(label, consumerGroupHeartbeat, { ...join, rebalanceTimeoutMs: 60_000, topicPartitions: [] });
    await broker.probe(label, consumerGroupDescribe, describing);
    await broker.probe(label, offsetCommit, committing(groupId, groupId), lastVersionWithNames);
    await broker.probe(label, offsetFetch, fetching(groupId, null), lastVersionWithNames);
  }
}

export async function rejectedHeartbeats(broker: BrokerProbe): Promise<void> {
  await broker.topic('joined', 2);
  const join = {
    ...{ groupId: 'newer', memberId: 'non-member', memberEpoch: 0, rebalanceTimeoutMs: 60_000 },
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
