import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import { offsetCommit, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { describeProducers, listTransactions } from '@millrace/protocol/kafka/schema/transaction-admin';
import { addOffsetsToTxn, addPartitionsToTxn, endTxn, writeTxnMarkers } from '@millrace/protocol/kafka/schema/transactions';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { beforeAll, describe, expect, test } from 'vitest';
import { partitionOfGroup } from '../../../ts/model/groups/partition-of-group.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { errorName, type Flow, RawProducer, readCommitted, type Target } from '../../support/kafka/transactions.js';
import { sharedCluster } from '../../support/shared-nodes.js';

// Transactions on three real nodes, with raw Kafka requests. The tests share one cluster and run in order.

let cluster: KafkaCluster;
let namesCount = 0;

beforeAll(async () => {
  cluster = await KafkaCluster.connect(await sharedCluster());
});

const flows: readonly Flow[] = ['classic', 'KIP-890'];

async function newTopic(leader: number, replicas = [leader, ...[1, 2, 3].filter((each) => each !== leader)]): Promise<Target> {
  const name = `topic-${++namesCount}`;
  await cluster.createTopic(name, replicas);
  return { name, leader };
}

const newProducer = (flow: Flow, timeoutMs?: number) => RawProducer.start(cluster, `id-${++namesCount}`, flow, timeoutMs);

/** Waits until the targets hold exactly these committed values, and no open transaction. */
async function expectSettled(values: readonly number[], ...targets: readonly Target[]): Promise<void> {
  for (const target of targets) {
    await eventually(async () => expect((await readCommitted(cluster, target)).isHeldBack).toBe(false));
    expect(await readCommitted(cluster, target)).toEqual({ values, isHeldBack: false });
  }
}

test.for(flows)('in the %s flow, commits and aborts reach leaders on every node', async (flow) => {
  const targets = await Promise.all([1, 2, 3].map((leader) => newTopic(leader)));
  const producer = await newProducer(flow);
  for (const [value, outcome] of (['commit', 'abort', 'commit'] as const).entries()) {
    await producer.write(value, ...targets);
    expect(await producer.end(outcome)).toBe('NONE');
  }
  expect(producer.identity.producerEpoch).toBe(flow === 'classic' ? 0 : 3);
  await expectSettled([0, 2], ...targets);
});

describe('anomalies', () => {
  test.for(flows)('5, aborted read: a write that arrives after its abort is never read (%s)', async (flow) => {
    const [target, other] = await Promise.all([newTopic(1), newTopic(2)]);
    const producer = await newProducer(flow);
    await producer.write(1, target);
    const late = producer.snapshot();
    expect(await producer.end('abort')).toBe('NONE');
    await producer.untilState('CompleteAbort');
    await producer.write(3, other);
    const response = await late.send(target, 2);
    if (flow === 'classic') expect(await producer.add(target)).toBe('NONE');
    expect(await producer.end('commit')).toBe('NONE');
    await expectSettled([], target);
    expect(response).toBe(flow === 'classic' ? 'TRANSACTION_ABORTABLE' : 'INVALID_PRODUCER_EPOCH');
  });

  test('6, circular information flow: two open transactions do not see each other', async () => {
    const [left, right] = await Promise.all([newTopic(1), newTopic(2)]);
    const [one, other] = await Promise.all([newProducer('KIP-890'), newProducer('classic')]);
    await one.write(1, left);
    await other.write(2, right);
    for (const target of [left, right]) expect(await readCommitted(cluster, target)).toEqual({ values: [], isHeldBack: true });
    expect([await one.end('commit'), await other.end('commit')]).toEqual(['NONE', 'NONE']);
    await expectSettled([1], left);
    await expectSettled([2], right);
  });

  test('7, torn transaction: a write that overtakes its AddPartitionsToTxn is rejected, not left out of the commit', async () => {
    const [added, overtaken] = await Promise.all([newTopic(2), newTopic(3)]);
    const producer = await newProducer('classic');
    await producer.write(1, added);
    expect(await producer.snapshot().send(overtaken, 1)).toBe('TRANSACTION_ABORTABLE');
    expect(await producer.snapshot().send(overtaken, 1, 10)).toBe('INVALID_TXN_STATE');
    expect(await producer.end('abort')).toBe('NONE');
    await expectSettled([], added, overtaken);
  });

  test.for(['commit', 'abort'] as const)('8, late %s: a held EndTxn does not end the next transaction', async (outcome) => {
    const [first, second] = await Promise.all([newTopic(3), newTopic(1)]);
    const producer = await newProducer('KIP-890');
    await producer.write(1, first, second);
    const late = producer.snapshot();
    expect(await producer.end(outcome)).toBe('NONE');
    await producer.write(2, first);
    expect(await late.end(outcome)).toBe('PRODUCER_FENCED');
    await producer.write(2, second);
    expect(await producer.end(outcome === 'commit' ? 'abort' : 'commit')).toBe('NONE');
    await expectSettled(outcome === 'commit' ? [1] : [2], first, second);
  });

  test.for(flows)('9, zombie transaction: a new epoch aborts the older one on every partition (%s)', async (flow) => {
    const [shared, abandoned] = await Promise.all([newTopic(1), newTopic(3)]);
    const zombie = await newProducer(flow);
    await zombie.write(1, shared, abandoned);
    const successor = await RawProducer.start(cluster, zombie.transactionalId, flow);
    for (const target of [shared, abandoned])
      expect(await readCommitted(cluster, target)).toEqual({ values: [], isHeldBack: false });
    expect(await zombie.send(abandoned, 1)).toBe('INVALID_PRODUCER_EPOCH');
    expect([await zombie.add(shared), await zombie.end('commit'), await zombie.init()]).toEqual(Array(3).fill('PRODUCER_FENCED'));
    const older = [await zombie.add(shared, 1), await zombie.end('commit', 1), await zombie.init(1000, 3)];
    expect(older).toEqual(Array(3).fill('INVALID_PRODUCER_EPOCH'));
    await successor.write(2, shared);
    expect(await successor.end('commit')).toBe('NONE');
    await expectSettled([2], shared);
  });
});

test('pipelined requests keep their order while the first is being verified', async () => {
  const producer = await newProducer('KIP-890');
  const target = await newTopic(await producer.coordinator());
  const values = [1, 2, 3, 4, 5];
  const plan = new BatchPlan([{ timestamp: 0, key: null, value: Uint8Array.of(3) }]);
  const records = new Uint8Array(plan.size);
  plan.write(records, crc32c);
  // The unknown topic keeps this request off the fast path, which would hold it back by itself.
  const topicData = [target.name, 'unknown'].map((name) => ({ name, partitionData: [{ index: 0, records }] }));
  const plain = { acks: -1, timeoutMs: 30_000, topicData };
  const sendPlain = async () =>
    (await cluster.request(target.leader, produce, plain, 12)).responses[0]?.partitionResponses[0]?.errorCode;
  const sending = values.map((value) =>
    value === 3 ? sendPlain() : producer.sendOnce(target, producer.batchFor(target, value)),
  );
  const { transactionalId, identity } = producer;
  const ended = await cluster.request(target.leader, endTxn, { transactionalId, ...identity, committed: true });
  expect([...(await Promise.all(sending)), ended.errorCode]).toEqual([0, 0, 0, 0, 0, 0]);
  await expectSettled(values, target);
});

test('a transaction that times out is aborted, and its producer recovers with InitProducerId', async () => {
  const target = await newTopic(2);
  const producer = await newProducer('KIP-890', 1);
  await producer.send(target, 1);
  await producer.untilState('CompleteAbort');
  expect(await producer.end('commit')).toBe('PRODUCER_FENCED');
  expect(await producer.init(900_001)).toBe('INVALID_TRANSACTION_TIMEOUT');
  expect(await producer.init()).toBe('NONE');
  await producer.write(2, target);
  expect(await producer.end('commit')).toBe('NONE');
  await expectSettled([2], target);
});

test('a transaction completes although one of its topics was deleted', async () => {
  const [kept, deleted] = await Promise.all([newTopic(1), newTopic(2)]);
  const producer = await newProducer('classic');
  await producer.write(1, kept, deleted);
  await cluster.request(1, deleteTopics, { topicNames: [deleted.name], timeoutMs: 30_000 }, 5);
  expect(await producer.end('commit')).toBe('NONE');
  await producer.untilState('CompleteCommit');
  await expectSettled([1], kept);
});

test('AddPartitionsToTxn adds all partitions or none, and only on the coordinator', async () => {
  const { name } = await newTopic(1);
  const producer = await newProducer('classic');
  const coordinator = await producer.coordinator();
  const add = async (nodeId: number, partitions: readonly number[]) => {
    const { resultsByTopicV3AndBelow: results } = await cluster.request(nodeId, addPartitionsToTxn, {
      v3AndBelowTransactionalId: producer.transactionalId,
      v3AndBelowProducerId: producer.identity.producerId,
      v3AndBelowProducerEpoch: producer.identity.producerEpoch,
      v3AndBelowTopics: [{ name, partitions }],
    });
    return results[0]?.resultsByPartition.map(({ partitionErrorCode }) => errorName(partitionErrorCode));
  };
  expect(await add(coordinator, [0, 1])).toEqual(['OPERATION_NOT_ATTEMPTED', 'UNKNOWN_TOPIC_OR_PARTITION']);
  expect(await add((coordinator % 3) + 1, [0])).toEqual(['NOT_COORDINATOR']);
  expect(await producer.describe()).toMatchObject({ transactionState: 'Empty', topics: [] });
  expect(await producer.end('commit')).toBe('INVALID_TXN_STATE');
});

test('admin requests show an open transaction, and WriteTxnMarkers can abort it as a whole but never commit it', async () => {
  const [target, other] = await Promise.all([newTopic(2), newTopic(3)]);
  const producer = await newProducer('classic');
  const { transactionalId, identity } = producer;
  const coordinator = await producer.coordinator();
  await producer.write(1, target, other);
  await eventually(async () => {
    const added = await cluster.request(coordinator, addOffsetsToTxn, { transactionalId, ...identity, groupId: 'g' });
    expect(added.errorCode).toBe(0);
  });
  const topics = [
    ...[target, other].map(({ name }) => ({ topic: name, partitions: [0] })),
    { topic: '__consumer_offsets', partitions: [partitionOfGroup('g', 3)] },
  ];
  expect(await producer.describe()).toMatchObject({
    ...identity,
    transactionState: 'Ongoing',
    transactionTimeoutMs: 60_000,
    topics,
  });
  const list = (stateFilters: readonly string[], durationFilter = -1) =>
    cluster.request(coordinator, listTransactions, { stateFilters, producerIdFilters: [identity.producerId], durationFilter });
  expect(await list(['Ongoing', 'Odd'])).toMatchObject({
    unknownStateFilters: ['Odd'],
    transactionStates: [{ transactionalId }],
  });
  for (const listed of [await list(['Empty']), await list(['Odd']), await list([], 3_600_000)])
    expect(listed.transactionStates).toEqual([]);

  const named = [{ name: target.name, partitionIndexes: [0] }];
  const described = await cluster.request(target.leader, describeProducers, { topics: named });
  expect(described.topics[0]?.partitions[0]?.activeProducers).toMatchObject([{ ...identity, currentTxnStartOffset: 0 }]);
  const mark = async (transactionResult: boolean, producerEpoch = identity.producerEpoch) => {
    const markers = [{ ...identity, producerEpoch, transactionResult, topics: named, coordinatorEpoch: 0 }];
    const response = await cluster.request(target.leader, writeTxnMarkers, { markers });
    return errorName(response.markers[0]?.topics[0]?.partitions[0]?.errorCode);
  };
  expect([await mark(true), await mark(false, 7)]).toEqual(['CLUSTER_AUTHORIZATION_FAILED', 'INVALID_PRODUCER_EPOCH']);
  expect(await readCommitted(cluster, target)).toEqual({ values: [], isHeldBack: true });
  expect(await mark(false)).toBe('NONE');
  expect(await producer.end('commit')).toBe('PRODUCER_FENCED');
  await expectSettled([], target, other);
});

test('__transaction_state has three replicas and rejects clients, and ApiVersions announces transaction.version 2', async () => {
  const name = '__transaction_state';
  const { leaderId = -1, replicaNodes } = (await cluster.partitionOf(name)) ?? {};
  expect(replicaNodes).toHaveLength(3);
  const producer = await newProducer('classic');
  const target = { name, leader: leaderId };
  expect(await producer.add(target)).toBe('INVALID_TOPIC_EXCEPTION');
  const topicData = [{ name, partitionData: [{ index: 0, records: producer.batchFor(target, 1) }] }];
  const produced = await cluster.request(
    leaderId,
    produce,
    { transactionalId: producer.transactionalId, acks: -1, timeoutMs: 1000, topicData },
    12,
  );
  expect(errorName(produced.responses[0]?.partitionResponses[0]?.errorCode)).toBe('INVALID_TOPIC_EXCEPTION');
  expect((await cluster.request(1, deleteTopics, { topicNames: [name], timeoutMs: 1000 }, 5)).responses[0]?.errorCode).not.toBe(
    0,
  );
  const { finalizedFeatures } = await cluster.request(1, apiVersions, { clientSoftwareName: 'test', clientSoftwareVersion: '1' });
  expect(finalizedFeatures).toContainEqual({ name: 'transaction.version', minVersionLevel: 2, maxVersionLevel: 2 });
});

describe('a request that arrives on a connection which its client has replaced', () => {
  /** Returns a connection that is older than the one that the cluster's requests use. */
  async function abandonConnection(nodeId: number) {
    const abandoned = await KafkaSocket.open(cluster.addressOf(nodeId));
    await abandoned.request(apiVersions, 3, { clientSoftwareName: 'test', clientSoftwareVersion: '1' });
    await cluster.reconnect(nodeId);
    return abandoned;
  }

  test.for(['commit', 'abort'] as const)('a late %s does not end the next classic transaction', async (outcome) => {
    const [first, second] = await Promise.all([newTopic(1), newTopic(2)]);
    const producer = await newProducer('classic');
    const abandoned = await abandonConnection(await producer.coordinator());
    await producer.write(1, first, second);
    expect(await producer.end(outcome)).toBe('NONE');
    await producer.write(2, first);
    const late = { transactionalId: producer.transactionalId, ...producer.identity, committed: outcome === 'commit' };
    await abandoned.request(endTxn, 4, late).catch(() => undefined);
    await producer.write(2, second);
    expect(await producer.end(outcome === 'commit' ? 'abort' : 'commit')).toBe('NONE');
    await expectSettled(outcome === 'commit' ? [1] : [2], first, second);
    expect(abandoned.isClosed).toBe(true);
  });

  test('a new producer may use an older connection than the one that it fences', async () => {
    const target = await newTopic(1);
    const producer = await newProducer('classic');
    const older = await abandonConnection(await producer.coordinator());
    await producer.write(1, target);
    expect(await producer.init()).toBe('NONE');
    const request = { transactionalId: producer.transactionalId, ...producer.identity, groupId: 'older' };
    await eventually(async () => expect(errorName((await older.request(addOffsetsToTxn, 3, request)).errorCode)).toBe('NONE'));
    older.close();
  });

  test("a member's late commit does not move its offset back", async () => {
    const [{ name }, groupId, memberId] = [await newTopic(1), 'late-commits', 'member'];
    let nodeId = -1;
    await eventually(async () => {
      nodeId = (await cluster.coordinatorOf(groupId)) ?? -1;
      expect(cluster.running).toContain(nodeId);
    });
    const abandoned = await abandonConnection(nodeId);
    const join = {
      groupId,
      memberId,
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: [name],
      topicPartitions: [],
    };
    let generationIdOrMemberEpoch = 0;
    await eventually(async () => {
      const { errorCode, memberEpoch } = await cluster.request(nodeId, consumerGroupHeartbeat, join);
      generationIdOrMemberEpoch = memberEpoch;
      expect(errorName(errorCode)).toBe('NONE');
    });
    const commitOf = (committedOffset: number) => {
      const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: null }] }];
      return { groupId, memberId, generationIdOrMemberEpoch, topics };
    };
    expect((await cluster.request(nodeId, offsetCommit, commitOf(20), 9)).topics[0]?.partitions[0]?.errorCode).toBe(0);
    await expect(abandoned.request(offsetCommit, 9, commitOf(10))).rejects.toThrow('the connection is closed');
    const { topics } = await cluster.request(nodeId, offsetFetch, { groupId, topics: [{ name, partitionIndexes: [0] }] }, 7);
    expect(topics[0]?.partitions[0]?.committedOffset).toBe(20);
    await cluster.request(nodeId, consumerGroupHeartbeat, { groupId, memberId, memberEpoch: -1 });
  });
});

test('anomaly 7, torn transaction: the next coordinator finishes a commit whose markers were only partly written', async () => {
  const producer = await newProducer('KIP-890');
  const coordinator = await producer.coordinator();
  const [away = 0, stays = 0] = [1, 2, 3].filter((each) => each !== coordinator);
  const [offline, online] = await Promise.all([newTopic(away, [away]), newTopic(stays)]);
  await producer.write(1, offline, online);
  const retry = producer.snapshot();
  await cluster.kill(away);
  expect(await producer.end('commit')).toBe('NONE');
  await expectSettled([1], online);
  await eventually(async () =>
    expect(await producer.describe()).toMatchObject({ transactionState: 'PrepareCommit', topics: [{ topic: offline.name }] }),
  );
  await cluster.kill(coordinator);
  await cluster.restart(away);
  await producer.untilState('CompleteCommit');
  await expectSettled([1], offline, online);
  expect(await retry.end('commit')).toBe('NONE');
  expect(retry.identity).toEqual(producer.identity);
});
