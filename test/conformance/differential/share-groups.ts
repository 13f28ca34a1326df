import type { TopicId } from '@millrace/protocol/ids';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { deleteGroups, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import {
  shareAcknowledge,
  shareFetch,
  shareGroupDescribe,
  shareGroupHeartbeat,
} from '@millrace/protocol/kafka/schema/share-groups';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
} from '@millrace/protocol/kafka/schema/share-offsets';
import { vi } from 'vitest';
import { acknowledging } from '../../support/kafka/share-member.js';
import { threeRecords } from './batches.js';
import { probeOtherGroupApis } from './consumer-groups.js';
import { type BrokerProbe, pollOptions } from './probe.js';
import { lastVersionWithNames, producing, unknownTopicId } from './producing.js';

type Fetch = Encodable<typeof shareFetch.request.fields>;

const memberId = 'AAAAAAAAAAAAAAAAAAAAAQ';

/**
 * Creates a topic with three batches of three records, and a share group of the same name that starts at the beginning. Returns
 * once its member has the partition, which Kafka assigns only after it has initialized the partition's state.
 */
async function newQueue(broker: BrokerProbe, groupId: string): Promise<{ topicId: TopicId; memberEpoch: number }> {
  const topicId = await broker.topic(groupId);
  for (let count = 0; count < 3; count++) await broker.send(produce, producing(groupId, threeRecords()), lastVersionWithNames);
  const configs = [{ name: 'share.auto.offset.reset', value: 'earliest', configOperation: 0 }];
  const resources = [{ resourceType: 32, resourceName: groupId, configs }];
  await broker.send(incrementalAlterConfigs, { resources, validateOnly: false });
  await broker.settled();
  let memberEpoch = 0;
  await vi.waitUntil(async () => {
    const response = await broker.send(shareGroupHeartbeat, { groupId, memberId, memberEpoch, subscribedTopicNames: [groupId] });
    memberEpoch = response.memberEpoch;
    return response.assignment?.topicPartitions.length === 1;
  }, pollOptions);
  broker.groupEpoch = memberEpoch;
  return { topicId, memberEpoch };
}

const partitionsOf = (topicId: TopicId, ...indexes: readonly number[]) => [
  { topicId, partitions: indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] })) },
];

function fetching(groupId: string, shareSessionEpoch: number, more: Partial<Fetch> = {}): Fetch {
  const limits = { maxWaitMs: 5000, minBytes: 1, maxRecords: 3, batchSize: 100 };
  return { groupId, memberId, shareSessionEpoch, ...limits, topics: [], forgottenTopicsData: [], ...more };
}

export async function shareMembers(broker: BrokerProbe): Promise<void> {
  const groupId = 'sharing';
  const { memberEpoch } = await newQueue(broker, groupId);
  const join = { memberId: 'second', memberEpoch: 0, subscribedTopicNames: [groupId] };
  const changes = {
    'no change': {},
    'the same subscription': { subscribedTopicNames: [groupId] },
    'an empty group ID': { groupId: '' },
    'an empty member ID': { ...join, memberId: '' },
    'an empty rack ID': { rackId: '' },
    'a join without topics': { ...join, subscribedTopicNames: [] },
    'an unknown member': { memberId: 'non-member' },
    'an unknown group': { groupId: 'unknown' },
    'an epoch from the future': { memberEpoch: 100 },
    'a static leave': { memberEpoch: -2 },
    'a leave of an unknown member': { memberId: 'non-member', memberEpoch: -1 },
    'a second member': { ...join, rackId: 'rack' },
    'after a second member has joined': {},
  };
  const check = (label: string, change: object) =>
    broker.probe(label, shareGroupHeartbeat, { groupId, memberId, memberEpoch, ...change });
  for (const [label, change] of Object.entries(changes)) await check(label, change);
  const describe = (label: string, ...groupIds: readonly string[]) =>
    broker.probe(label, shareGroupDescribe, { groupIds, includeAuthorizedOperations: true });
  await describe('two members', groupId);
  await describe('missing groups', 'unknown', '');
  await broker.probe('share groups', listGroups, { statesFilter: ['stable'], typesFilter: ['share'] });
  await probeOtherGroupApis(broker, groupId, 'share');
  for (const each of [memberId, 'second']) await check(`${each} leaves`, { memberId: each, memberEpoch: -1 });
  await describe('no members', groupId);
}

export async function shareRecords(broker: BrokerProbe): Promise<void> {
  const groupId = 'queued';
  const { topicId } = await newQueue(broker, groupId);
  let epoch = 0;
  const fetch = (label: string, more: Partial<Fetch> = {}) => broker.probe(label, shareFetch, fetching(groupId, epoch++, more));
  const acknowledge = (label: string, topics: Fetch['topics'], isRenewAck = false) =>
    broker.probe(label, shareAcknowledge, { groupId, memberId, shareSessionEpoch: epoch++, isRenewAck, topics });
  const batches = (...all: readonly (readonly [number, number, ...number[]])[]) => {
    const acknowledgementBatches = all.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => {
      return { firstOffset, lastOffset, acknowledgeTypes };
    });
    return [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }];
  };
  await broker.onOneConnection(async () => {
    await fetch('the first batch', { topics: partitionsOf(topicId, 0) });
    await acknowledge('a renewal', acknowledging(topicId, 0, ['renew']), true);
    await acknowledge('a renewal without its flag', acknowledging(topicId, 0, ['renew']));
    await acknowledge('an unknown type', batches([0, 0, 9]));
    await acknowledge('no type', batches([0, 0]));
    await acknowledge('too few types', batches([0, 2, 1, 1]));
    await acknowledge('a reversed range', batches([2, 0, 1]));
    await acknowledge('overlapping ranges', batches([0, 2, 1], [1, 2, 1]));
    await acknowledge('offsets that were never delivered', batches([6, 8, 1]));
    await acknowledge('an unknown topic', acknowledging(unknownTopicId, 0, ['accept']));
    await acknowledge('an unknown partition', acknowledging(topicId, 0, ['accept'], 7));
    await acknowledge('no topics', []);
    await acknowledge('accept, release and reject', acknowledging(topicId, 0, ['accept', 'release', 'reject']));
    await acknowledge('a released record', acknowledging(topicId, 1, ['accept']));
    await acknowledge('an accepted record', acknowledging(topicId, 0, ['accept']));
    await fetch('the released record', { maxRecords: 1, shareAcquireMode: 1 });
    await fetch('part of a batch', { maxRecords: 2, shareAcquireMode: 1, topics: acknowledging(topicId, 1, ['accept']) });
    const noFetch = { maxWaitMs: 0, minBytes: 0, maxBytes: 0, maxRecords: 0 };
    await fetch('a renewal', { ...noFetch, isRenewAck: true, topics: acknowledging(topicId, 3, ['renew']) });
    await fetch('the rest', { maxRecords: 100 });
    await fetch('nothing left', { maxWaitMs: 50 });
    await fetch('closing', { shareSessionEpoch: -1, topics: acknowledging(topicId, 3, ['accept', 'accept']) });
    await fetch('after closing');
  });
}

export async function shareSessions(broker: BrokerProbe): Promise<void> {
  const groupId = 'sessions';
  const topicId = await broker.topic('never-written');
  await newQueue(broker, groupId);
  const fetch = (label: string, epoch: number, more: Partial<Fetch> = {}) =>
    broker.probe(label, shareFetch, fetching(groupId, epoch, { maxWaitMs: 50, ...more }));
  const acknowledge = (label: string, shareSessionEpoch: number) =>
    broker.probe(label, shareAcknowledge, { groupId, memberId, shareSessionEpoch, topics: [] });
  await broker.onOneConnection(async () => {
    for (const epoch of [1, -1, 0]) await acknowledge(`epoch ${epoch} without a session`, epoch);
    for (const epoch of [1, -1]) await fetch(`epoch ${epoch} without a session`, epoch);
    await fetch('no group ID', 0, { groupId: null });
    await fetch('an empty member ID', 0, { memberId: '' });
    await fetch('opening with acknowledgements', 0, { topics: acknowledging(topicId, 0, ['accept']) });
    await fetch('opening without partitions', 0);
    await fetch('a skipped epoch', 5);
    await acknowledge('a skipped epoch', 5);
    await fetch('an unknown topic', 1, { topics: partitionsOf(unknownTopicId, 0) });
    await fetch('opening again, with an unknown partition', 0, { topics: partitionsOf(topicId, 7) });
    await fetch('a forgotten partition', 1, { forgottenTopicsData: [{ topicId, partitions: [7] }] });
    await acknowledge('closing', -1);
  });
}

export async function shareOffsets(broker: BrokerProbe): Promise<void> {
  const groupId = 'moved';
  await broker.topic('never-shared');
  await newQueue(broker, groupId);
  const describe = (label: string, id = groupId, names?: readonly string[]) => {
    const topics = names?.map((topicName) => ({ topicName, partitions: [0] })) ?? null;
    return broker.probe(label, describeShareGroupOffsets, { groups: [{ groupId: id, topics }] });
  };
  const alter = (label: string, id = groupId, topicName = groupId, partitionIndex = 0) => {
    const topics = [{ topicName, partitions: [{ partitionIndex, startOffset: 4 }] }];
    return broker.probe(label, alterShareGroupOffsets, { groupId: id, topics });
  };
  const remove = (label: string, id = groupId, topicName = groupId) =>
    broker.probe(label, deleteShareGroupOffsets, { groupId: id, topics: [{ topicName }] });
  await describe('before the first fetch');
  for (const change of [alter, remove]) await change('a group with a member');
  await broker.probe('a share group with a member', deleteGroups, { groupsNames: [groupId] });
  await broker.send(shareGroupHeartbeat, { groupId, memberId, memberEpoch: -1 });
  await alter('an empty group');
  await alter('an unknown topic', groupId, 'not-there');
  await alter('an unknown partition', groupId, groupId, 7);
  await describe('after a reset');
  await describe('named topics', groupId, [groupId, 'never-shared', 'not-there']);
  for (const request of [describe, remove, alter]) for (const id of ['', 'never-joined']) await request(`the group "${id}"`, id);
  await describe('a group that a reset has created', 'never-joined');
  for (const name of ['not-there', 'never-shared', groupId]) await remove(`the topic ${name}`, groupId, name);
  await describe('after a deletion');
  await broker.probe('empty share groups', deleteGroups, { groupsNames: [groupId, 'never-joined'] });
}
