import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { describeCluster, describeQuorum } from '@millrace/protocol/kafka/schema/cluster';
import { describeConfigs, incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { describeLogDirs, electLeaders } from '@millrace/protocol/kafka/schema/replicas';
import { deleteRecords, deleteTopics, describeTopicPartitions } from '@millrace/protocol/kafka/schema/topics';
import { describeProducers } from '@millrace/protocol/kafka/schema/transaction-admin';
import { initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { BatchHeader } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { eagerCleaner } from '../../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { Consumer, newest } from '../../support/groups/consumer.js';
import { eventually, KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';

// The Kafka protocol on three real nodes. The tests share one cluster and run in order.

let cluster: KafkaCluster;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  cluster = await KafkaCluster.start([
    '--offsets-topic-num-partitions',
    '6',
    '--offsets-topic-segment-bytes',
    '1MiB',
    ...eagerCleaner,
  ]);
});

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;
const notLeader = code('NOT_LEADER_OR_FOLLOWER');

interface Topic {
  readonly name: string;
  readonly topicId: TopicId;
}

function endpointOf(nodeId: number) {
  const [host, port] = cluster.addressOf(nodeId).split(':');
  return { nodeId, host, port: Number(port), rack: `rack-${nodeId}` };
}

/** A batch of one record. With a producer ID, its sequence number is `sequence`. */
function batchOf(producerId?: number, sequence = 0): Uint8Array {
  const plan = new BatchPlan([{ timestamp: 1_700_000_000_000, key: null, value: Uint8Array.of(sequence) }]);
  const batch = new Uint8Array(plan.size);
  if (producerId === undefined) plan.write(batch, crc32c);
  else plan.write(batch, crc32c, { producerId: BigInt(producerId), producerEpoch: 0, baseSequence: sequence });
  return batch;
}

async function send(
  nodeId: number,
  { topicId }: Topic,
  records = batchOf(),
  options: { acks?: number; timeoutMs?: number } = {},
) {
  const topicData = [{ topicId, partitionData: [{ index: 0, records }] }];
  const { responses, nodeEndpoints } = await cluster.request(nodeId, produce, {
    acks: -1,
    timeoutMs: 30_000,
    topicData,
    ...options,
  });
  return { ...responses[0]?.partitionResponses[0], nodeEndpoints };
}

interface FetchOptions {
  readonly fetchOffset?: number;
  readonly currentLeaderEpoch?: number;
  readonly lastFetchedEpoch?: number;
}

async function read(socket: KafkaSocket, { topicId }: Topic, options: FetchOptions = {}, maxWaitMs = 0) {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20, ...options }];
  const { responses, nodeEndpoints } = await socket.request(fetch, 17, {
    maxWaitMs,
    minBytes: 1,
    topics: [{ topicId, partitions }],
  });
  return { ...responses[0]?.partitions[0], nodeEndpoints };
}

/** The offset and sequence number of every batch in the log. */
async function logOf(nodeId: number, topic: Topic): Promise<readonly (readonly [number, number])[]> {
  const found: [number, number][] = [];
  for (;;) {
    const { records } = await read(cluster.socket(nodeId), topic, { fetchOffset: found.length });
    const header = BatchHeader.parse(records ?? new Uint8Array(0));
    if (!header.ok) return found;
    found.push([header.value.baseOffset, header.value.baseSequence]);
  }
}

async function latestOffset(nodeId: number, { name }: Topic) {
  const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
  return (await cluster.request(nodeId, listOffsets, { replicaId: -1, topics })).topics[0]?.partitions[0];
}

async function endOfEpoch(nodeId: number, { name: topic }: Topic, leaderEpoch: number) {
  const topics = [{ topic, partitions: [{ partition: 0, leaderEpoch }] }];
  return (await cluster.request(nodeId, offsetForLeaderEpoch, { topics })).topics[0]?.partitions[0];
}

async function epochOf({ name }: Topic): Promise<number> {
  return (await cluster.partitionOf(name))?.leaderEpoch ?? Number.NaN;
}

/** A member of a group whose requests go to whichever node `at.nodeId` names. */
function consumerOf(groupId: string, at: { nodeId: number }): Consumer {
  return new Consumer({ roundTrip: (frame) => cluster.socket(at.nodeId).roundTrip(frame) }, groupId, {
    ...newest,
    commit: 9,
    fetch: 9,
  });
}

/** Commits until every node has compacted the segment that holds the member's earlier records. */
async function forceCompaction(nodeId: number, { groupId, memberId, generationId }: Consumer): Promise<void> {
  const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: 'x'.repeat(4000) }];
  const request = { groupId, memberId, generationIdOrMemberEpoch: generationId, topics: [{ name: 'orders', partitions }] };
  await Promise.all(Array.from({ length: 400 }, () => cluster.request(nodeId, offsetCommit, request, 9)));
  for (const { url } of cluster.running.map((each) => cluster.processes.node(each)))
    await eventually(async () =>
      expect(totalOf('millrace_cleaner_removed_records_total', await metricsOf(url))).toBeGreaterThan(0),
    );
}

describe('a healthy cluster', () => {
  test('every node reports all brokers with their racks, the same controller, and the replicas of a partition', async () => {
    expect(await cluster.createTopic('placed', [2, 3, 1])).toMatchObject({ numPartitions: 1, replicationFactor: 3 });
    const [quorum] =
      (
        await cluster.request(3, describeQuorum, {
          topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
        })
      ).topics[0]?.partitions ?? [];
    expect(quorum?.currentVoters.map(({ replicaId }) => replicaId).sort()).toEqual([1, 2, 3]);
    for (const nodeId of [1, 2, 3]) {
      expect(await cluster.metadataOf(nodeId, ['placed'])).toMatchObject({
        brokers: [1, 2, 3].map(endpointOf),
        controllerId: quorum?.leaderId,
        topics: [
          { partitions: [{ errorCode: 0, leaderId: 2, replicaNodes: [2, 3, 1], isrNodes: { length: 3 }, offlineReplicas: [] }] },
        ],
      });
    }
  });

  test('a follower and a node without a replica send clients to the leader', async () => {
    const topic = await cluster.createTopic('redirected', [2, 3]);
    const currentLeader = { leaderId: 2, leaderEpoch: await epochOf(topic) };
    const redirect = { errorCode: notLeader, currentLeader, nodeEndpoints: [endpointOf(2)] };
    const { name } = topic;
    for (const nodeId of [1, 3]) {
      expect(await send(nodeId, topic)).toMatchObject(redirect);
      expect(await read(cluster.socket(nodeId), topic)).toMatchObject(redirect);
      const deleting = { topics: [{ name, partitions: [{ partitionIndex: 0, offset: 0 }] }], timeoutMs: 1000 };
      const others = [
        await latestOffset(nodeId, topic),
        await endOfEpoch(nodeId, topic, 0),
        (await cluster.request(nodeId, deleteRecords, deleting)).topics[0]?.partitions[0],
      ];
      expect(others.map((each) => each?.errorCode)).toEqual(others.map(() => notLeader));
      // As in Kafka, every replica describes the producers.
      const described = await cluster.request(nodeId, describeProducers, { topics: [{ name, partitionIndexes: [0] }] });
      expect(described.topics[0]?.partitions[0]?.errorCode).toBe(nodeId === 3 ? 0 : notLeader);
    }
    expect(await send(2, topic)).toMatchObject({ errorCode: 0, baseOffset: 0, nodeEndpoints: [] });
    const sizesOn = async (nodeId: number) => {
      const { results } = await cluster.request(nodeId, describeLogDirs, { topics: [{ topic: name, partitions: [0] }] });
      return results
        .flatMap(({ topics }) => topics)
        .flatMap(({ partitions }) => partitions.map(({ partitionSize }) => partitionSize));
    };
    expect([await sizesOn(1), await sizesOn(2), await sizesOn(3)]).toEqual([[], [batchOf().length], [batchOf().length]]);
  });

  // A batch that must be recompressed cannot use the fast path.
  test.each([
    ['fast', {}],
    ['slow', { 'compression.type': 'gzip' }],
  ])(
    'on the %s path, acks=all waits for a stopped follower until the request times out, and acks=1 does not',
    async (path, configs) => {
      const { controllerId } = await cluster.metadataOf(1, []);
      const follower = (controllerId % 3) + 1;
      const topic = await cluster.createTopic(`timed-${path}`, [controllerId, follower], configs);
      expect(await send(controllerId, topic)).toMatchObject({ errorCode: 0 });
      const { pid } = cluster.processes.node(follower);
      await freeze(pid);
      try {
        expect(await send(controllerId, topic, batchOf(), { timeoutMs: 50 })).toMatchObject({
          errorCode: code('REQUEST_TIMED_OUT'),
        });
        expect(await send(controllerId, topic, batchOf(), { acks: 1, timeoutMs: 1 })).toMatchObject({
          errorCode: 0,
          baseOffset: 2,
        });
        expect(await latestOffset(controllerId, topic)).toMatchObject({ offset: 1 });
      } finally {
        process.kill(pid, 'SIGCONT');
      }
      await expect.poll(() => latestOffset(controllerId, topic), untilSettled).toMatchObject({ offset: 3 });
    },
  );

  test('a cluster default that is set through one node applies to the topics of all', async () => {
    const configs = [{ name: 'log.retention.ms', configOperation: 0, value: '123456789' }];
    const altering = { resources: [{ resourceType: 4, resourceName: '', configs }], validateOnly: false };
    expect((await cluster.request(2, incrementalAlterConfigs, altering)).responses).toMatchObject([{ errorCode: 0 }]);
    await cluster.untilMetadataApplied();
    for (const nodeId of [1, 2, 3]) {
      const resources = [{ resourceType: 2, resourceName: 'placed', configurationKeys: ['retention.ms'] }];
      const { results } = await cluster.request(nodeId, describeConfigs, { resources });
      expect(results[0]?.configs).toMatchObject([{ value: '123456789', configSource: 3 }]);
    }
  });

  test('only the coordinator serves and lists a group', async () => {
    const groupId = await cluster.groupCoordinatedBy(3, 'listed');
    expect([await cluster.coordinatorOf(groupId, 1), await cluster.coordinatorOf(groupId, 2)]).toEqual([3, 3]);
    expect(await consumerOf(groupId, { nodeId: 3 }).commit('placed', [1])).toEqual([0]);
    expect(await consumerOf(groupId, { nodeId: 2 }).commit('placed', [2])).toEqual([code('NOT_COORDINATOR')]);
    const listedBy = async (nodeId: number) => {
      const { errorCode, groups } = await cluster.request(nodeId, listGroups, {});
      return errorCode || groups.map((group) => group.groupId);
    };
    await expect.poll(() => Promise.all([1, 2, 3].map(listedBy)), untilSettled).toEqual([[], [], [groupId]]);
  });
});

describe('after kill -9 of node 1', () => {
  const coordinator = { nodeId: 1 };
  let topic: Topic;
  /** The node that leads the topic after the kill. */
  let successor: number;
  let producerId: number;
  let firstEpoch: number;
  let member: Consumer;
  /** The first successful response of the new leader to a request for the latest offset. */
  let firstLatest: unknown;

  beforeAll(async () => {
    topic = await cluster.createTopic('orders', [1, 2, 3]);
    await cluster.createTopic('strict', [2, 1, 3], { 'min.insync.replicas': '3' });
    await cluster.createTopic('lonely', [1]);
    await cluster.createTopic('recreated', [2, 3]);
    firstEpoch = await epochOf(topic);
    ({ producerId } = await cluster.request(3, initProducerId, { transactionalId: null, transactionTimeoutMs: 0 }));
    for (const sequence of [0, 1, 2])
      expect(await send(1, topic, batchOf(producerId, sequence))).toMatchObject({ baseOffset: sequence });
    member = consumerOf(await cluster.groupCoordinatedBy(1, 'moved'), coordinator);
    // The member sends no heartbeats during the tests in between, which can take longer than the usual session.
    await member.join({ sessionTimeoutMs: 300_000 });
    await member.sync([[member, 'everything']]);
    expect(await member.commit('recreated', [5])).toEqual([0]);
    await forceCompaction(1, member);
    expect(await member.commit('orders', [2])).toEqual([0]);
    // The followers reject this batch, which the leader then stores. That must not block the producer once one of them leads.
    for (const nodeId of [2, 3])
      expect(await send(nodeId, topic, batchOf(producerId, 3))).toMatchObject({ errorCode: notLeader });
    expect(await send(1, topic, batchOf(producerId, 3))).toMatchObject({ baseOffset: 3 });
    await cluster.kill(1);
    await cluster.untilPartition('orders', { errorCode: 0, isrNodes: { length: 2 }, offlineReplicas: [1] });
    successor = (await cluster.partitionOf('orders'))?.leaderId ?? 0;
    await eventually(async () => {
      firstLatest = await latestOffset(successor, topic);
      expect(firstLatest).toMatchObject({ errorCode: 0 });
    });
  });

  test('the new leader never reports a latest offset below the acknowledged records', () => {
    expect(firstLatest).toMatchObject({ offset: 4 });
  });

  test('the node is listed only as fenced, and its unreplicated partition has no leader', async () => {
    expect((await cluster.metadataOf(2, [])).brokers).toEqual([2, 3].map(endpointOf));
    const { brokers } = await cluster.request(3, describeCluster, {
      includeClusterAuthorizedOperations: false,
      includeFencedBrokers: true,
    });
    expect(brokers.map(({ brokerId, isFenced }) => [brokerId, isFenced])).toEqual([
      [1, true],
      [2, false],
      [3, false],
    ]);
    expect(await cluster.partitionOf('lonely')).toMatchObject({
      errorCode: code('LEADER_NOT_AVAILABLE'),
      leaderId: -1,
      offlineReplicas: [1],
    });
  });

  test('below min.insync.replicas, acks=all is rejected and the lost replica stays eligible', async () => {
    const [strict] = (await cluster.request(2, describeTopicPartitions, { topics: [{ name: 'strict' }] })).topics;
    expect(strict?.partitions).toMatchObject([{ leaderId: 2, isrNodes: { length: 2 }, eligibleLeaderReplicas: [1] }]);
    expect(await send(2, { name: 'strict', topicId: strict?.topicId as TopicId })).toMatchObject({
      errorCode: code('NOT_ENOUGH_REPLICAS'),
    });
  });

  test('the fast path and the slow path reject an append below min.insync.replicas with the same bytes', async () => {
    const fastPathCount = async () =>
      totalOf('millrace_gateway_kafka_fast_path_requests_total', await currentMetricsOf(cluster.processes.node(2).url));
    const topicData = [{ name: 'strict', partitionData: [{ index: 0, records: batchOf() }] }];
    const responseTo = async (version: number) => {
      const request = encodeRequest(
        produce,
        version,
        { correlationId: 7, clientId: 'both' },
        { acks: -1, timeoutMs: 1000, topicData },
      );
      // A connection stays on the slow path for a while after a rejection.
      const socket = await KafkaSocket.open(cluster.addressOf(2));
      return socket.roundTrip(toWireBytes(request).subarray(4)).finally(() => socket.close());
    };
    // Versions 6 and 7 have the same layout, and the fast path starts at 7.
    const before = await fastPathCount();
    const slow = Buffer.from(await responseTo(6));
    expect(await fastPathCount()).toBe(before);
    expect(Buffer.from(await responseTo(7))).toEqual(slow);
    expect(await fastPathCount()).toBe(before + 1);
  });

  test('anomalies 3, 12, 13: the new leader continues the sequence, reports the first offset of a retry, and rejects a gap', async () => {
    await expect
      .poll(async () => (await send(successor, topic, batchOf(producerId, 4))).errorCode, untilSettled)
      .not.toBe(notLeader);
    for (const sequence of [2, 3, 4])
      expect(await send(successor, topic, batchOf(producerId, sequence))).toMatchObject({ errorCode: 0, baseOffset: sequence });
    expect(await send(successor, topic, batchOf(producerId, 6))).toMatchObject({
      errorCode: code('OUT_OF_ORDER_SEQUENCE_NUMBER'),
      baseOffset: -1,
    });
    expect(await send(successor, topic, batchOf(producerId, 5))).toMatchObject({ errorCode: 0, baseOffset: 5 });
    expect(await logOf(successor, topic)).toEqual([0, 1, 2, 3, 4, 5].map((offset) => [offset, offset]));
  });

  test('anomaly 28: the new leader fences an old epoch, and tells a consumer that read past its end where the logs diverge', async () => {
    const leaderEpoch = await epochOf(topic);
    const leader = cluster.socket(successor);
    expect(await read(leader, topic, { currentLeaderEpoch: firstEpoch })).toMatchObject({
      errorCode: code('FENCED_LEADER_EPOCH'),
      currentLeader: { leaderId: successor, leaderEpoch },
    });
    expect(await read(leader, topic, { currentLeaderEpoch: leaderEpoch + 1 })).toMatchObject({
      errorCode: code('UNKNOWN_LEADER_EPOCH'),
    });
    expect(await endOfEpoch(successor, topic, firstEpoch)).toMatchObject({ leaderEpoch: firstEpoch, endOffset: 4 });
    expect(await read(leader, topic, { fetchOffset: 5, lastFetchedEpoch: firstEpoch })).toMatchObject({
      divergingEpoch: { epoch: firstEpoch, endOffset: 4 },
      records: { length: 0 },
    });
  });

  test('the group keeps its member and offsets across compaction and a new coordinator, but not those of a deleted topic', async () => {
    coordinator.nodeId = (await cluster.coordinatorOf(member.groupId)) ?? 0;
    expect(await member.fetch('orders', [0])).toEqual([[0, 2, 1, 'm', 0]]);
    expect([await member.heartbeat(), await member.commit('orders', [3])]).toEqual([0, [0]]);
    expect(await member.fetch('recreated', [0])).toEqual([[0, 5, 1, 'm', 0]]);
    await cluster.request(2, deleteTopics, { topicNames: ['recreated'], timeoutMs: 30_000 }, 5);
    await cluster.createTopic('recreated', [3, 2]);
    expect(await member.fetch('recreated', [0])).toEqual([[0, -1, -1, '', 0]]);
  });

  test('a preferred election fails while the node is down, and then moves leaders and coordinators back, ending waiting fetches', async () => {
    const elect = async (topicPartitions: readonly { topic: string; partitions: readonly number[] }[] | null) => {
      const { replicaElectionResults } = await cluster.request(3, electLeaders, { electionType: 0, topicPartitions });
      return replicaElectionResults.flatMap(({ partitionResult }) => partitionResult.map(({ errorCode }) => errorCode));
    };
    const requested = ['orders', 'strict', 'missing'].map((name) => ({ topic: name, partitions: [0] }));
    expect(await elect(requested)).toEqual(
      (['PREFERRED_LEADER_NOT_AVAILABLE', 'ELECTION_NOT_NEEDED', 'UNKNOWN_TOPIC_OR_PARTITION'] as const).map(code),
    );
    await cluster.restart(1);
    await cluster.untilPartition('orders', { leaderId: successor, isrNodes: { length: 3 } });
    // A fetch of many partitions takes the slow path. Neither fetch times out before the test does.
    const [fast, slow] = [
      await KafkaSocket.open(cluster.addressOf(successor)),
      await KafkaSocket.open(cluster.addressOf(successor)),
    ];
    const partitions = Array.from({ length: 40 }, () => ({ partition: 0, fetchOffset: 6, partitionMaxBytes: 1000 }));
    const waiting = [
      read(fast, topic, { fetchOffset: 6 }, 300_000),
      slow
        .request(fetch, 17, {
          maxWaitMs: 300_000,
          minBytes: 1,
          sessionEpoch: 0,
          topics: [{ topicId: topic.topicId, partitions }],
        })
        .then(({ responses }) => responses[0]?.partitions[0]),
    ];
    const waitingCount = async () =>
      totalOf('millrace_gateway_delayed_fetches', await currentMetricsOf(cluster.processes.node(successor).url));
    await expect.poll(waitingCount, untilSettled).toBe(2);
    expect(await elect(requested.slice(0, 1))).toEqual([0]);
    expect(await Promise.all(waiting)).toMatchObject([{ errorCode: notLeader }, { errorCode: notLeader }]);
    await cluster.untilPartition('orders', { leaderId: 1 });
    expect(await send(successor, topic)).toMatchObject({ errorCode: notLeader, currentLeader: { leaderId: 1 } });
    await expect.poll(() => elect(null), untilSettled).toEqual([]);
    await cluster.untilMetadataApplied();
    expect(await member.heartbeat()).toBe(code('NOT_COORDINATOR'));
    coordinator.nodeId = 1;
    expect(await member.fetch('orders', [0])).toEqual([[0, 3, 1, 'm', 0]]);
    for (const socket of [fast, slow]) socket.close();
  });
});
