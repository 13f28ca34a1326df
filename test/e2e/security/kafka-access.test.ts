import { noTopicId } from '@millrace/protocol/kafka/field';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { joinGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { consumerGroupDescribe, consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { shareFetch } from '@millrace/protocol/kafka/schema/share-groups';
import { createTopics, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { describeTransactions } from '@millrace/protocol/kafka/schema/transaction-admin';
import { addPartitionsToTxn, initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { encodeAssignment } from '../../../ts/coordinator/groups/records/consumer-protocol.js';
import { encodeSubscription } from '../../integration/groups/coordinator/model-classic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { aclOf, addAcls, errorsIn, fieldsIn, setAcls, throwOnError } from '../../support/security/kafka-acls.js';
import { commitOf, fetchFrom, type NamedTopic, produceTo, type Resources } from '../../support/security/kafka-cases.js';
import { createFilledTopic, createResources } from '../../support/security/kafka-resources.js';
import { connectAs, password, startSecuredNode } from '../../support/security/secured-node.js';

// What the matrix cannot show: grants and their revocation, requests that are partly allowed, and indirect ways to learn of a
// topic.

removeDirectoriesAfterwards();
afterAll(killAll);

const denied = ['TOPIC_AUTHORIZATION_FAILED'];
/** Longer than the test's time limit, so only a revocation can end the wait. */
const foreverMs = 200_000;

let node: RunningNode;
let admin: KafkaSocket;
let alice: KafkaSocket;
let resources: Resources;
let topic: NamedTopic;
let hidden: NamedTopic;

beforeAll(async () => {
  node = await startSecuredNode([
    '--shards',
    '1',
    '--offsets-topic-num-partitions',
    '1',
    '--group-initial-rebalance-delay-ms',
    '0',
    '--transaction-state-log-num-partitions',
    '1',
  ]);
  admin = await connectAs(node.kafka, 'admin');
  resources = await createResources(admin, '');
  [topic, hidden] = [resources.topic, await createFilledTopic(admin, 'oracle')];
});
beforeEach(async () => {
  alice = await connectAs(node.kafka, 'alice');
});

const asAdmin = { authorization: `Basic ${btoa(`admin:${password}`)}` };
// The admin's connection never produces or fetches between two readings.
const metric = async (name: string, label?: string) =>
  totalOf(`millrace_gateway_${name}`, await metricsOf(node.url, asAdmin), label);
const fastPathCount = () => metric('kafka_fast_path_requests_total');
const untilWaiting = () => eventually(async () => expect(await metric('delayed_fetches')).toBe(1));
const recordsSizeOf = (response: unknown) =>
  fieldsIn(response, /^records$/).reduce<number>((sum, each) => sum + (each as Uint8Array).length, 0);

async function endOf({ name }: NamedTopic): Promise<number> {
  const { topics } = await admin.request(listOffsets, 1, {
    replicaId: -1,
    topics: [{ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  });
  return topics[0]?.partitions[0]?.offset ?? -1;
}

test('an allowed request earns the fast path for that connection, topic and direction only', async () => {
  await setAcls(admin, [aclOf('topic', topic.name, 'write'), aclOf('topic', hidden.name, 'read')]);
  const bob = await connectAs(node.kafka, 'bob');
  const [before, deniedBefore] = [await fastPathCount(), await metric('authorization_denials_total', 'topic')];
  for (const version of [12, 13]) {
    throwOnError(await alice.request(produce, version, produceTo(topic)));
    throwOnError(await alice.request(fetch, version, fetchFrom(hidden)));
    expect(errorsIn(await alice.request(produce, version, produceTo(hidden)))).toEqual(denied);
    expect(errorsIn(await alice.request(fetch, version, fetchFrom(topic)))).toEqual(denied);
    expect(errorsIn(await bob.request(produce, version, produceTo(topic)))).toEqual(denied);
  }
  expect([(await fastPathCount()) - before, (await metric('authorization_denials_total', 'topic')) - deniedBefore]).toEqual([
    2, 6,
  ]);
  await addAcls(admin, [aclOf('topic', 'or', 'write', { patternType: 'prefixed', permission: 'deny' })]);
  const end = await endOf(topic);
  expect(errorsIn(await alice.request(produce, 12, produceTo(topic)))).toEqual(denied);
  expect(await endOf(topic)).toBe(end);
});

test('a revocation ends a fetch that waits on the fast path, and the next one is denied', async () => {
  await setAcls(admin, [aclOf('topic', topic.name, 'read')]);
  const end = await endOf(topic);
  throwOnError(await alice.request(fetch, 13, fetchFrom(topic)));
  const before = await fastPathCount();
  const waiting = alice.request(fetch, 13, fetchFrom(topic, end, foreverMs));
  await untilWaiting();
  expect(await fastPathCount()).toBe(before + 1);
  await setAcls(admin, []);
  expect(recordsSizeOf(await waiting)).toBe(0);
  expect(errorsIn(await alice.request(fetch, 13, fetchFrom(topic)))).toEqual(denied);
});

test('a revocation ends a fetch that waits on the slow path, and its other topics are unaffected', async () => {
  await setAcls(admin, [aclOf('topic', '*', 'read')]);
  const topics = [...fetchFrom(topic, await endOf(topic)).topics, ...fetchFrom(hidden, await endOf(hidden)).topics];
  const waiting = alice.request(fetch, 9, { minBytes: 1, maxWaitMs: foreverMs, topics });
  await untilWaiting();
  await addAcls(admin, [aclOf('topic', hidden.name, 'read', { permission: 'deny' })]);
  expect((await waiting).responses.map(errorsIn)).toEqual([[], denied]);
});

test.each(['topic', 'group'] as const)('revoking access to the %s ends a waiting share fetch', async (type) => {
  const groupId = resources.shareGroup;
  await setAcls(admin, [aclOf('topic', '*', 'read'), aclOf('group', '*', 'read')]);
  const topics = [{ topicId: hidden.topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }];
  const request = { groupId, memberId: type, minBytes: 1, maxRecords: 1, batchSize: 1, topics, forgottenTopicsData: [] };
  throwOnError(await alice.request(shareFetch, 1, { ...request, shareSessionEpoch: 0, maxWaitMs: 0 }));
  const before = await metric('kafka_requests_total');
  const waiting = alice.request(shareFetch, 1, { ...request, shareSessionEpoch: 1, maxWaitMs: foreverMs });
  await eventually(async () => expect(await metric('kafka_requests_total')).toBe(before + 1));
  await addAcls(admin, [aclOf(type, '*', 'read', { permission: 'deny' })]);
  expect(errorsIn(await waiting)).toEqual([`${type.toUpperCase()}_AUTHORIZATION_FAILED`]);
});

test('a denied produce with acks=0 closes the connection and stores nothing', async () => {
  await setAcls(admin, []);
  const end = await endOf(topic);
  const frame = toWireBytes(encodeRequest(produce, 12, { correlationId: 1, clientId: null }, { ...produceTo(topic), acks: 0 }));
  await expect(alice.roundTrip(frame.subarray(4))).rejects.toThrow('closed');
  expect(await endOf(topic)).toBe(end);
});

test('the allowed topics of a request are served beside the denied ones', async () => {
  await setAcls(admin, [aclOf('topic', topic.name, 'all'), aclOf('group', '*', 'all')]);
  const both = [hidden, topic];
  const produced = await alice.request(produce, 13, {
    ...produceTo(topic),
    topicData: both.flatMap((each) => produceTo(each).topicData),
  });
  const fetched = await alice.request(fetch, 13, { ...fetchFrom(topic), topics: both.flatMap((each) => fetchFrom(each).topics) });
  const committed = await alice.request(offsetCommit, 10, {
    ...commitOf('g', topic),
    topics: both.flatMap((each) => commitOf('g', each).topics),
  });
  const listed = await alice.request(listOffsets, 1, {
    replicaId: -1,
    topics: both.map(({ name }) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] })),
  });
  for (const topics of [produced.responses, fetched.responses, committed.topics, listed.topics])
    expect(topics.map(errorsIn)).toEqual([denied, []]);
  expect(fetched.responses.map((each) => recordsSizeOf(each) > 0)).toEqual([false, true]);
});

test('a hidden topic looks like a missing one, and its name and ID cannot be derived from each other', async () => {
  await setAcls(admin, []);
  const byName = async (name: string) => {
    const responses = [
      await alice.request(metadata, 12, { topics: [{ name }] }),
      await alice.request(deleteTopics, 6, { timeoutMs: 1, topics: [{ name, topicId: noTopicId }] }),
    ];
    return JSON.stringify(responses).replaceAll(name, 'NAME');
  };
  expect(await byName(hidden.name)).toBe(await byName('missing'));
  const deleted = await alice.request(deleteTopics, 6, { timeoutMs: 1, topics: [{ topicId: hidden.topicId }] });
  expect([errorsIn(deleted), JSON.stringify(deleted).includes(hidden.name)]).toEqual([denied, false]);
});

test('internal topics need ACLs like any other, and using a group does not reveal them', async () => {
  await setAcls(admin, [aclOf('group', '*', 'all'), aclOf('transactional-id', '*', 'all')]);
  expect((await alice.request(metadata, 12, { topics: null })).topics).toEqual([]);
  for (const name of ['__consumer_offsets', '__transaction_state'])
    expect(errorsIn(await alice.request(fetch, 12, fetchFrom({ name, topicId: noTopicId })))).toEqual(denied);
});

test('the retention of the audit topic can be changed only with the alter permission on the cluster', async () => {
  const configs = [{ name: 'retention.ms', configOperation: 0, value: '1' }];
  const request = { validateOnly: true, resources: [{ resourceType: 2, resourceName: '__audit_log', configs }] };
  await setAcls(admin, [aclOf('topic', '*', 'all'), aclOf('cluster', 'kafka-cluster', 'alter-configs')]);
  expect(errorsIn(await alice.request(incrementalAlterConfigs, 1, request))).toEqual(['CLUSTER_AUTHORIZATION_FAILED']);
  await setAcls(admin, [aclOf('cluster', 'kafka-cluster', 'alter')]);
  throwOnError(await alice.request(incrementalAlterConfigs, 1, request));
});

const findGroups = (client: KafkaSocket, count: number, length = 1) =>
  client.request(findCoordinator, 4, { keyType: 0, coordinatorKeys: Array.from({ length: count }, () => 'g'.repeat(length)) });

test('a request with too long a string, or with too many long ones, closes its connection', async () => {
  expect((await findGroups(admin, 64, 32_767)).coordinators).toHaveLength(64);
  await expect(findGroups(alice, 65, 16_001)).rejects.toThrow('closed');
  await expect(findGroups(await connectAs(node.kafka, 'alice'), 1, 32_768)).rejects.toThrow('closed');
});

test('a request with too many elements closes its connection, and the log names the client', async () => {
  const anonymous = await KafkaSocket.open(node.listeners[1] ?? '');
  expect((await findGroups(anonymous, 10_001)).coordinators).toHaveLength(10_001);
  expect(errorsIn(await anonymous.request(produce, 12, produceTo(topic, 'x'.repeat(50_000))))).toEqual(denied);
  await expect(findGroups(await connectAs(node.kafka, 'bob'), 999_999, 0)).rejects.toThrow('closed');
  await expect
    .poll(() => node.log.filter((line) => line.includes('FindCoordinator: the request has more than 11000')))
    .toEqual([expect.stringMatching(/"client":"127.0.0.1","principal":"User:bob".*raise quota.request.element.rate/)]);
  expect((await findGroups(admin, 12_000)).coordinators).toHaveLength(12_000);
  await expect(findGroups(await connectAs(node.kafka, 'admin'), 65_537, 0)).rejects.toThrow('closed');
  await expect.poll(() => node.log.join()).toMatch(/more than 65536 list items[^"]*raise request.elements.max/);
});

test('a partition that a fetch names many times is read once', async () => {
  const partitions = new Array(1000).fill({ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 });
  const { responses } = await admin.request(fetch, 11, {
    maxWaitMs: 0,
    minBytes: 0,
    topics: [{ topic: topic.name, partitions }],
  });
  expect(responses[0]?.partitions).toMatchObject([{ errorCode: 0 }]);
});

test('a topic ID under many names is described once', async () => {
  const topics = Array.from({ length: 10_000 }, (_, index) => ({ topicId: topic.topicId, name: `name-${index}` }));
  expect((await admin.request(metadata, 12, { topics })).topics.map(({ name }) => name)).toEqual([topic.name]);
});

test('a fetch that can read none of its partitions opens no session', async () => {
  await setAcls(admin, [aclOf('topic', topic.name, 'read')]);
  const partitions = Array.from({ length: 40 }, (_, partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1 }));
  const opens = async ({ name }: NamedTopic) =>
    (await alice.request(fetch, 12, { ...fetchFrom(topic), sessionEpoch: 0, topics: [{ topic: name, partitions }] })).sessionId >
    0;
  expect([await opens(hidden), await opens(topic)]).toEqual([false, true]);
});

test('a topic is created without showing its configs to a client that may not describe them', async () => {
  await setAcls(admin, [aclOf('cluster', 'kafka-cluster', 'create')]);
  const topics = [{ name: 'fresh', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }];
  expect((await alice.request(createTopics, 7, { topics })).topics).toMatchObject([
    { errorCode: 0, topicConfigErrorCode: 29, configs: null },
  ]);
});

test('a described transaction omits hidden topics', async () => {
  const transactionalId = 'open';
  const { producerId, producerEpoch } = throwOnError(
    await admin.request(initProducerId, 4, { transactionalId, transactionTimeoutMs: 60_000 }),
  );
  const added = {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
  };
  throwOnError(
    await admin.request(addPartitionsToTxn, 3, {
      ...added,
      v3AndBelowTopics: [topic, hidden].map(({ name }) => ({ name, partitions: [0] })),
    }),
  );
  await setAcls(admin, [aclOf('transactional-id', '*', 'describe'), aclOf('topic', topic.name, 'describe')]);
  expect(fieldsIn(await alice.request(describeTransactions, 0, { transactionalIds: [transactionalId] }), /^topic$/)).toEqual([
    topic.name,
  ]);
});

test('a regular expression assigns only topics that the member may describe', async () => {
  await setAcls(admin, [aclOf('group', '*', 'read'), aclOf('topic', topic.name, 'read')]);
  const member = { groupId: 'by-regex', memberId: 'm', memberEpoch: 0 };
  const assigned: unknown[][] = [];
  const beat = async (fields = {}) => {
    const { memberEpoch, assignment } = throwOnError(await alice.request(consumerGroupHeartbeat, 1, { ...member, ...fields }));
    member.memberEpoch = memberEpoch;
    if ((assignment?.topicPartitions.length ?? 0) > 0) assigned.push([...fieldsIn(assignment, /^topicId$/)].sort());
  };
  await beat({ rebalanceTimeoutMs: 60_000, subscribedTopicRegex: 'or.*', topicPartitions: [] });
  await eventually(async () => {
    await beat();
    expect(assigned).toEqual([[topic.topicId]]);
  });
  const described = throwOnError(
    await alice.request(consumerGroupDescribe, 1, { groupIds: [member.groupId], includeAuthorizedOperations: false }),
  );
  expect(new Set(fieldsIn(described, /^topicName$/))).toEqual(new Set([topic.name]));
  await addAcls(admin, [aclOf('topic', hidden.name, 'describe')]);
  await eventually(async () => {
    await beat();
    expect(assigned.at(-1)).toEqual([topic.topicId, hidden.topicId].sort());
  });
});

const joining = { memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };

/** Joins a group with a regular expression. The member gives up revoked partitions at once. */
async function joinByRegex(client: KafkaSocket, groupId: string, memberId: string, subscribedTopicRegex: string) {
  let last = throwOnError(
    await client.request(consumerGroupHeartbeat, 1, { ...joining, groupId, memberId, subscribedTopicRegex }),
  );
  let topicPartitions = last.assignment?.topicPartitions ?? [];
  const beat = async () => {
    const request = { groupId, memberId, memberEpoch: last.memberEpoch, topicPartitions };
    last = throwOnError(await client.request(consumerGroupHeartbeat, 1, request));
    topicPartitions = last.assignment?.topicPartitions ?? topicPartitions;
    return last;
  };
  const untilAssigned = (...topics: NamedTopic[]) =>
    eventually(async () => {
      await beat();
      expect(topicPartitions.map(({ topicId }) => topicId).sort()).toEqual(topics.map(({ topicId }) => topicId).sort());
    });
  return { beat, untilAssigned };
}

test('a hidden topic that matches a regular expression changes neither the heartbeats nor the description', async () => {
  await setAcls(admin, [aclOf('group', '*', 'read'), aclOf('topic', topic.name, 'read')]);
  const regex = `${topic.name}|secret-.*`;
  const member = await joinByRegex(alice, 'probe', 'm', regex);
  const witness = await joinByRegex(admin, 'witness', 'm', regex);
  await member.untilAssigned(topic);
  const observe = async () => [
    await member.beat(),
    throwOnError(await alice.request(consumerGroupDescribe, 1, { groupIds: ['probe'], includeAuthorizedOperations: false })),
  ];
  const before = await observe();
  await witness.untilAssigned(topic, await createFilledTopic(admin, 'secret-plan'));
  expect(await observe()).toEqual(before);
  const other = await alice.request(consumerGroupDescribe, 1, { groupIds: ['witness'], includeAuthorizedOperations: false });
  expect(errorsIn(other)).toEqual(denied);
});

test('the partitions of a matching topic move to the members that may describe it', async () => {
  const acls = [aclOf('group', '*', 'read', { principal: 'User:*' })];
  await setAcls(admin, acls);
  const first = await joinByRegex(alice, 'mixed', 'alice', hidden.name);
  const second = await joinByRegex(await connectAs(node.kafka, 'bob'), 'mixed', 'bob', hidden.name);
  for (const [principal, owner, other] of [
    ['User:bob', second, first],
    ['User:alice', first, second],
  ] as const) {
    await setAcls(admin, [...acls, aclOf('topic', hidden.name, 'read', { principal })]);
    await eventually(async () => {
      await other.beat();
      await owner.beat();
      const described = await admin.request(consumerGroupDescribe, 1, {
        groupIds: ['mixed'],
        includeAuthorizedOperations: false,
      });
      const owners = described.groups[0]?.members.filter(({ assignment }) => assignment.topicPartitions.length > 0);
      expect(owners?.map(({ memberId }) => `User:${memberId}`)).toEqual([principal]);
    });
    await owner.untilAssigned(hidden);
  }
});

test('naming a hidden topic in a subscription fails like naming a missing one, in both group protocols', async () => {
  await setAcls(admin, [aclOf('group', '*', 'read'), aclOf('topic', topic.name, 'read')]);
  const join = (groupId: string, name: string) =>
    alice.request(consumerGroupHeartbeat, 1, { ...joining, groupId, memberId: 'm', subscribedTopicNames: [name] });
  const joinAsClassic = (groupId: string, name: string) => {
    const protocols = [{ name: 'range', metadata: encodeSubscription([name]) }];
    const timeouts = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000 };
    return alice.request(joinGroup, 3, { groupId, memberId: '', ...timeouts, protocolType: 'consumer', protocols });
  };
  /** A classic group's leader may assign any name to itself, and an upgrade would look that name up. */
  const upgrade = async (groupId: string, subscribed: string, assigned: string) => {
    const { memberId, generationId } = throwOnError(await joinAsClassic(groupId, subscribed));
    const assignments = [{ memberId, assignment: encodeAssignment([{ topic: assigned, partitions: [0] }]) }];
    throwOnError(await alice.request(syncGroup, 2, { groupId, memberId, generationId, assignments }));
    return join(groupId, topic.name);
  };
  throwOnError(await join('modern', topic.name));
  const outcomes = async (name: string) => [
    await join('named', name),
    await joinAsClassic('modern', name),
    await upgrade(`subscribes-${name}`, name, topic.name),
    await upgrade(`assigns-${name}`, topic.name, name),
  ];
  const ofHidden = await outcomes(hidden.name);
  expect(ofHidden.map(errorsIn)).toEqual([denied, denied, denied, denied]);
  expect(await outcomes('missing')).toEqual(ofHidden);
  expect((await outcomes(topic.name)).map(errorsIn)).toEqual([[], [], [], []]);
});

test('a group whose members name a hidden topic cannot be described', async () => {
  const member = { ...joining, groupId: 'by-name', memberId: 'm' };
  throwOnError(await admin.request(consumerGroupHeartbeat, 1, { ...member, subscribedTopicNames: [hidden.name] }));
  await setAcls(admin, [aclOf('group', '*', 'describe')]);
  const described = await alice.request(consumerGroupDescribe, 1, {
    groupIds: [member.groupId],
    includeAuthorizedOperations: false,
  });
  expect([errorsIn(described), described.groups[0]?.members]).toEqual([denied, []]);
});
