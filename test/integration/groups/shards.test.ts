import { listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { afterEach, expect, test } from 'vitest';
import { partitionOfGroup } from '../../../ts/model/groups/partition-of-group.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Broker } from '../../support/groups/broker.mjs';
import { Consumer, newest, text, whenLoaded } from '../../support/groups/consumer.js';
import { sendRequest } from '../../support/kafka/send-request.js';

removeDirectoriesAfterwards();

let broker: Broker | undefined;
afterEach(async () => {
  await broker?.close();
  broker = undefined;
});

const names = Array.from({ length: 12 }, (_, index) => `group-${index}`);

function shardOf(broker: Broker, groupId: string): number {
  const { partitions } = broker.operations().routing.topic('__consumer_offsets');
  return partitions[partitionOfGroup(groupId, partitions.length)].shard;
}

test('with several shards, every gateway reaches and lists every group', async () => {
  broker = await Broker.start(await newDirectory(), { shards: 2 });
  const { controlPlane } = broker;
  await controlPlane.commands.createTopic({ name: 'orders', partitions: 1, configs: {} }, false);
  for (const [index, groupId] of names.entries()) {
    const writer = new Consumer(broker, groupId, newest, { thread: index % 2 });
    expect(await writer.commit('orders', [index])).toEqual([0]);
    const reader = new Consumer(broker, groupId, newest, { thread: 1 - (index % 2) });
    expect(await reader.fetch('orders', [0])).toEqual([[0, index, 1, 'm', 0]]);
  }
  expect(new Set(names.map((groupId) => shardOf(broker as Broker, groupId)))).toEqual(new Set([0, 1]));
  for (const thread of [0, 1]) {
    const listed = await sendRequest(broker, listGroups, 5, {}, { thread });
    expect(listed.groups.map(({ groupId }) => groupId).sort()).toEqual([...names].sort());
  }
  const remoteGroup = names.find((groupId) => shardOf(broker as Broker, groupId) === 1) ?? '';
  const member = new Consumer(broker, remoteGroup, newest, { thread: 0 });
  expect(await member.join()).toMatchObject({ errorCode: 0, generationId: 1 });
  expect(text((await member.sync([[member, 'through the port']])).assignment)).toBe('through the port');

  await controlPlane.commands.deleteTopic('orders');
  await controlPlane.commands.createTopic({ name: 'orders', partitions: 1, configs: {} }, false);
  for (const groupId of names) {
    const reader = new Consumer(broker, groupId, newest);
    expect(await reader.fetch('orders', [0])).toEqual([[0, -1, -1, '', 0]]);
  }
});

test('never returns a partial group list while a shard is loading', async () => {
  const data = await newDirectory();
  broker = await Broker.start(data, { shards: 2 });
  await broker.controlPlane.commands.createTopic({ name: 'orders', partitions: 1, configs: {} }, false);
  for (const groupId of names) await new Consumer(broker, groupId, newest).commit('orders', [1]);
  await broker.close();
  broker = await Broker.start(data, { shards: 2 });
  const list = () => sendRequest(broker as Broker, listGroups, 5, {});
  const first = await list();
  expect([0, 14]).toContain(first.errorCode);
  expect(first.groups.length).toBe(first.errorCode === 0 ? names.length : 0);
  expect((await whenLoaded(list, ({ errorCode }) => errorCode)).groups.length).toBe(names.length);
});
