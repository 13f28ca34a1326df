import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { consumerGroupHeartbeat } from '@millrace/protocol/kafka/schema/consumer-groups';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Broker } from '../../support/groups/broker.mjs';
import { Consumer, newest } from '../../support/groups/consumer.js';
import { sendRequest } from '../../support/kafka/send-request.js';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();

const name = '__consumer_offsets';
let broker: Broker | undefined;
afterEach(async () => {
  await broker?.close();
  broker = undefined;
});

async function started(): Promise<Broker> {
  broker = await Broker.start(await newDirectory(), { options: { 'offsets.topic.num.partitions': '4' } });
  await sendRequest(broker, findCoordinator, 4, { keyType: 0, coordinatorKeys: ['g'] });
  return broker;
}

test('the offsets topic is created with the Kafka configs and reported as internal', async () => {
  const broker = await started();
  const { topics } = await sendRequest(broker, metadata, 12, { topics: [{ name }] });
  expect(topics).toMatchObject([{ errorCode: 0, name, isInternal: true }]);
  expect(topics[0]?.partitions.length).toBe(4);
  expect(broker.operations().routing.view.configsOf(name)).toEqual({
    'cleanup.policy': 'compact',
    'delete.retention.ms': '86400000',
    'segment.bytes': '8388608',
    'max.message.bytes': '16777216',
  });
  expect(broker.operations().routing.topic(name)?.durability).toBe('fsync');
});

test.each([
  ['true', true, [0, 0, 3, 3]],
  ['true', false, [3, 3, 3, 3]],
  ['false', true, [3, 3, 3, 3]],
])(
  "with auto.create.topics.enable=%s and allowAutoTopicCreation %s, Metadata for the coordinators' topics and two others returns %j",
  async (isEnabled, allowAutoTopicCreation, errorCodes) => {
    const options = { 'offsets.topic.num.partitions': '4', 'auto.create.topics.enable': isEnabled };
    broker = await Broker.start(await newDirectory(), { options });
    const requested = [name, '__transaction_state', '__schemas', '__audit_log'].map((each) => ({ name: each }));
    const { topics } = await sendRequest(broker, metadata, 12, { topics: requested, allowAutoTopicCreation });
    expect(topics.map(({ errorCode }) => errorCode)).toEqual(errorCodes);
    expect(topics[0]?.partitions.length).toBe(errorCodes[0] === 0 ? 4 : 0);
  },
);

test("a member's regular expression matches the offsets topic", async () => {
  const broker = await started();
  const join = { groupId: 'g', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };
  const assigned = async () =>
    (await sendRequest(broker, consumerGroupHeartbeat, 1, { ...join, subscribedTopicRegex: '__consumer.*' })).assignment;
  const topicId = broker.operations().routing.topic(name)?.topicId;
  await expect.poll(assigned, { timeout: 20_000 }).toMatchObject({ topicPartitions: [{ topicId, partitions: [0, 1, 2, 3] }] });
});

test('rejects produce requests to the offsets topic', async () => {
  const broker = await started();
  const partitionData = [{ index: 0, records: batchOf(['a']) }];
  const produced = await sendRequest(broker, produce, 9, {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name, partitionData }],
  });
  expect(produced.responses[0]?.partitionResponses[0]?.errorCode).toBe(17);
});

test('rejects creating, deleting or growing the offsets topic, and unsafe config changes', async () => {
  const { controlPlane } = await started();
  const rejected = { ok: false, error: { error: 'invalid-topic' } };
  expect(await controlPlane.commands.createTopic({ name: '__consumer.offsets', configs: {} }, false)).toMatchObject(rejected);
  expect(await controlPlane.commands.deleteTopic(name)).toMatchObject(rejected);
  expect(await controlPlane.commands.addPartitions(name, 8, false)).toMatchObject(rejected);
  const alter = (set: Record<string, string>, reset: string[] = []) =>
    controlPlane.commands.alterTopic(name, { set, reset }, false);
  const fixed = { ok: false, error: { error: 'invalid-config' } };
  expect(await alter({ 'cleanup.policy': 'delete' })).toMatchObject(fixed);
  expect(await alter({}, ['max.message.bytes'])).toMatchObject(fixed);
  expect(await alter({ 'segment.bytes': '1048576', durability: 'buffered' })).toMatchObject({ ok: true });
});

test('broker-wide topic defaults do not cause group data to be lost', async () => {
  const data = await newDirectory();
  const options = {
    'offsets.topic.num.partitions': '1',
    'log.retention.ms': '1',
    'log.retention.bytes': '0',
    'log.roll.ms': '1',
    'message.max.bytes': '100',
    'log.message.timestamp.type': 'LogAppendTime',
    'min.insync.replicas': '1',
    'log.flush.interval.messages': '10000',
  };
  broker = await Broker.start(data, { options });
  await broker.controlPlane.commands.createTopic({ name: 'orders', partitions: 1, configs: {} }, false);
  const commit = async (on: Broker, committedOffset: number) => {
    const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: 'x'.repeat(200) }];
    const request = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', topics: [{ name: 'orders', partitions }] };
    expect((await sendRequest(on, offsetCommit, 9, request)).topics[0]?.partitions).toMatchObject([{ errorCode: 0 }]);
  };
  await new Consumer(broker, 'g', newest).fetch('orders', [0]);
  for (const offset of [1, 2, 3]) await commit(broker, offset);
  await broker.close();
  broker = await Broker.start(data, { options });
  expect(await new Consumer(broker, 'g', newest).fetch('orders', [0])).toMatchObject([[0, 3, -1, 'x'.repeat(200), 0]]);
});

test('rejects a group too large for the offsets topic, even after the node batch limit is raised', async () => {
  const data = await newDirectory();
  broker = await Broker.start(data, { options: { 'message-size-max': '1MiB' } });
  await sendRequest(broker, findCoordinator, 4, { keyType: 0, coordinatorKeys: ['g'] });
  await broker.close();
  broker = await Broker.start(data);
  const consumer = new Consumer(broker, 'g', newest);
  const joined = await consumer.join({ protocols: [{ name: 'range', metadata: new Uint8Array(1_200_000) }] });
  expect(joined.errorCode).toBe(81);
});
