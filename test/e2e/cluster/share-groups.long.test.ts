import type { TopicId } from '@millrace/protocol/ids';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { shareGroupDescribe } from '@millrace/protocol/kafka/schema/share-groups';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
} from '@millrace/protocol/kafka/schema/share-offsets';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { acknowledging, RawShareSession, shareHeartbeat } from '../../support/kafka/share-member.js';
import { errorName } from '../../support/kafka/transactions.js';
import { killAll } from '../../support/node-process.mjs';

// Share groups on three real nodes with two shards each, with raw Kafka requests. The tests share one cluster and run in order.

let cluster: KafkaCluster;
let coordinator: number;
/** A node that is not the coordinator. */
let other: number;
let queuesCount = 0;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  cluster = await KafkaCluster.start(['--offsets-topic-num-partitions', '1']);
  await eventually(async () => {
    coordinator = (await cluster.coordinatorOf('any')) ?? -1;
    expect(coordinator).toBeGreaterThan(0);
  });
  other = (coordinator % 3) + 1;
});

/** A topic, and a share group with the same name that starts at offset 0. */
async function newQueue(leader: number, letters: string, partitionsCount = 1) {
  const name = `queue-${++queuesCount}`;
  const partitions = Array.from({ length: partitionsCount }, (_, partition) => partition);
  const brokerIds = [leader, ...[1, 2, 3].filter((each) => each !== leader)];
  const assignments = partitions.map((partitionIndex) => ({ partitionIndex, brokerIds }));
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }];
  const topicId = (await cluster.request(leader, createTopics, { topics })).topics[0]?.topicId as TopicId;
  await cluster.untilPartition(name, { leaderId: leader });
  const queue = {
    name,
    topicId,
    append: async (values: string, index = 0) => {
      const topicData = [{ name, partitionData: [{ index, records: batchOf([...values], Date.now()) }] }];
      const { responses } = await cluster.request(
        leader,
        produce,
        { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData },
        12,
      );
      expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
    },
    reset: async (startOffset: number) => {
      const topics = [{ topicName: name, partitions: partitions.map((partitionIndex) => ({ partitionIndex, startOffset })) }];
      return errorName((await cluster.request(coordinator, alterShareGroupOffsets, { groupId: name, topics })).errorCode);
    },
    offsets: async () => {
      const { groups } = await cluster.request(coordinator, describeShareGroupOffsets, {
        groups: [{ groupId: name, topics: null }],
      });
      return groups[0]?.topics.flatMap((topic) => topic.partitions.map(({ startOffset, lag }) => ({ startOffset, lag })));
    },
    open: (memberId: string, nodeId = leader) =>
      RawShareSession.open(cluster.addressOf(nodeId), name, memberId, topicId, partitions),
  };
  await eventually(async () => expect(await queue.reset(0)).toBe('NONE'));
  if (letters !== '') await queue.append(letters);
  return queue;
}

test('members share a partition, and acknowledge with a fetch or on their own', async () => {
  const queue = await newQueue(other, 'abcde');
  const [one, two] = await Promise.all([queue.open('one'), queue.open('two')]);
  expect(await one.deliveries({ maxRecords: 3 })).toEqual(['a/1', 'b/1', 'c/1']);
  expect(await two.deliveries({ maxRecords: 1 })).toEqual(['d/1']);
  const topics = acknowledging(queue.topicId, 0, ['accept', 'release', 'reject']);
  expect(await one.deliveries({ topics })).toEqual(['b/2', 'e/1']);
  expect(await two.acknowledge(acknowledging(queue.topicId, 1, ['accept']))).toBe('INVALID_RECORD_STATE');
  expect(await two.acknowledge(acknowledging(queue.topicId, 3, ['accept']))).toBe('NONE');
  expect(await queue.offsets()).toEqual([{ startOffset: 1, lag: 2 }]);
  const renewal = { topics: acknowledging(queue.topicId, 1, ['renew']), maxWaitMs: 0 };
  expect(await one.deliveries(renewal)).toEqual(['INVALID_REQUEST']);
  expect(await one.deliveries({ ...renewal, isRenewAck: true })).toEqual([]);
});

test('one session waits on the partitions of both shards', async () => {
  const queue = await newQueue(coordinator, '', 4);
  const session = await queue.open('one');
  for (const partition of [0, 1, 2, 3]) {
    const waiting = session.deliveries();
    await queue.append(String(partition), partition);
    expect(await waiting).toEqual([`${partition}/1`]);
  }
});

test('closing a session or its connection releases its records', async () => {
  const queue = await newQueue(other, 'ab');
  const [one, two, three] = await Promise.all([queue.open('one'), queue.open('two'), queue.open('three')]);
  await one.fetch();
  expect(await one.acknowledge(acknowledging(queue.topicId, 0, ['accept']), -1)).toBe('NONE');
  expect(await two.deliveries()).toEqual(['b/2']);
  two.socket.close();
  expect(await three.deliveries({ maxWaitMs: 20_000 })).toEqual(['b/3']);
  expect(await one.deliveries()).toEqual(['SHARE_SESSION_NOT_FOUND']);
});

test('a wrong session epoch, member or node gets its error and changes nothing', async () => {
  const queue = await newQueue(other, 'a');
  const [session, misrouted] = await Promise.all([queue.open('one'), queue.open('one', coordinator)]);
  const topics = acknowledging(queue.topicId, 0, ['accept']);
  expect(await session.deliveries({ shareSessionEpoch: 0, topics })).toEqual(['INVALID_REQUEST']);
  expect(await session.acknowledge(topics, 0)).toBe('INVALID_SHARE_SESSION_EPOCH');
  expect(await session.deliveries()).toEqual(['a/1']);
  expect(await session.acknowledge(topics, 7)).toBe('INVALID_SHARE_SESSION_EPOCH');
  expect(await session.deliveries({ shareSessionEpoch: 1, memberId: null })).toEqual(['INVALID_REQUEST']);
  const tooMany = Array.from({ length: 12_000 }, (_, partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }));
  const large = { memberId: 'large', shareSessionEpoch: 0, topics: [{ topicId: queue.topicId, partitions: tooMany }] };
  expect(await session.deliveries(large)).toEqual(['SHARE_SESSION_LIMIT_REACHED']);
  expect(await misrouted.fetch()).toMatchObject({
    responses: [{ partitions: [{ errorCode: 6, currentLeader: { leaderId: other } }] }],
    nodeEndpoints: [{ nodeId: other }],
  });
  expect(await session.acknowledge(topics)).toBe('NONE');
});

test('malformed acknowledgements, IDs and offsets get an error and change nothing', async () => {
  const queue = await newQueue(other, 'abc');
  const { name, topicId } = queue;
  const session = await queue.open('one');
  const extreme = { maxRecords: 2 ** 31 - 1, maxBytes: -1, maxWaitMs: 2 ** 31 - 1 };
  expect(await session.deliveries(extreme)).toEqual(['a/1', 'b/1', 'c/1']);
  const batch = (firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]) => ({
    firstOffset,
    lastOffset,
    acknowledgeTypes,
  });
  const listing = (...acknowledgementBatches: ReturnType<typeof batch>[]) => ({
    topicId,
    partitions: [{ partitionIndex: 0, acknowledgementBatches }],
  });
  for (const batches of [
    [batch(-1, 0, 1)],
    [batch(1, 0, 1)],
    [batch(0, 0)],
    [batch(0, 2, 1, 1)],
    [batch(0, 0, 5)],
    [batch(0, 0, -1)],
    [batch(0, 1, 1), batch(1, 2, 1)],
  ])
    expect(await session.acknowledge([listing(...batches)])).toBe('INVALID_REQUEST');
  expect(await session.acknowledge([listing(batch(0, 0, 1)), listing(batch(0, 0, 1))])).toBe('INVALID_REQUEST');
  expect(await session.acknowledge([listing(batch(0, Number.MAX_SAFE_INTEGER, 1))])).toBe('INVALID_RECORD_STATE');
  expect(await session.acknowledge(acknowledging(topicId, 0, ['accept'], -1))).toBe('UNKNOWN_TOPIC_OR_PARTITION');
  for (const id of [{ groupId: 'g'.repeat(8001) }, { memberId: 'm'.repeat(129) }])
    expect(await session.deliveries({ ...id, shareSessionEpoch: 0 })).toEqual(['INVALID_REQUEST']);
  const partitions = [
    [0, -1],
    [0, Number.MAX_SAFE_INTEGER],
    [-1, 0],
  ].map(([partitionIndex = 0, startOffset = 0]) => ({ partitionIndex, startOffset }));
  const altered = await cluster.request(coordinator, alterShareGroupOffsets, {
    groupId: name,
    topics: [{ topicName: name, partitions }],
  });
  expect(altered.responses[0]?.partitions.map(({ errorCode }) => errorName(errorCode))).toEqual([
    'INVALID_REQUEST',
    'INVALID_REQUEST',
    'UNKNOWN_TOPIC_OR_PARTITION',
  ]);
  expect(await queue.offsets()).toEqual([{ startOffset: 0, lag: 3 }]);
  expect(await session.acknowledge([listing(batch(0, 0, 1)), listing(batch(1, 2, 1))])).toBe('NONE');
  expect(await queue.offsets()).toEqual([{ startOffset: 3, lag: 0 }]);
});

test('a group is described, and is reset or loses its offsets only while it has no members', async () => {
  const queue = await newQueue(other, 'abc');
  const { name, topicId } = queue;
  const joined = await shareHeartbeat(cluster.socket(coordinator), name, 0, name);
  expect(joined.assignment).toEqual({ topicPartitions: [{ topicId, partitions: [0] }] });
  expect((await cluster.request(coordinator, shareGroupDescribe, { groupIds: [name, 'missing'] })).groups).toMatchObject([
    { groupState: 'Stable', members: [{ assignment: { topicPartitions: [{ topicName: name, partitions: [0] }] } }] },
    { errorCode: 69 },
  ]);
  const session = await queue.open('member');
  await session.fetch();
  await session.acknowledge(acknowledging(topicId, 0, ['accept', 'accept', 'accept']), -1);
  expect(await queue.reset(1)).toBe('NON_EMPTY_GROUP');
  await shareHeartbeat(cluster.socket(coordinator), name, -1, name);
  expect(await queue.reset(1)).toBe('NONE');
  expect(await (await queue.open('member')).deliveries()).toEqual(['b/1', 'c/1']);
  const topics = [{ topicName: name }, { topicName: 'missing' }];
  const { responses } = await cluster.request(coordinator, deleteShareGroupOffsets, { groupId: name, topics });
  expect([responses.map(({ errorCode }) => errorName(errorCode)), await queue.offsets()]).toEqual([
    ['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'],
    [],
  ]);
});

test('outcomes and delivery counts survive the death of the node that is both leader and coordinator', async () => {
  const queue = await newQueue(coordinator, 'abcd');
  const session = await queue.open('one');
  await session.fetch();
  expect(await session.acknowledge(acknowledging(queue.topicId, 0, ['release', 'accept', 'reject']))).toBe('NONE');
  await cluster.kill(coordinator);
  await eventually(async () => expect(cluster.running).toContain((await cluster.partitionOf(queue.name))?.leaderId));
  const next = await queue.open('one', (await cluster.partitionOf(queue.name))?.leaderId);
  let deliveries: readonly unknown[] = [];
  await eventually(async () => {
    deliveries = await next.deliveries();
    expect(deliveries).not.toContain('NOT_LEADER_OR_FOLLOWER');
  });
  expect(deliveries).toEqual(['a/2', 'd/1']);
});
