import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Consumer, newest, text } from '../../support/groups/consumer.js';
import { sendRequest } from '../../support/kafka/send-request.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Tests against a real node process with two data threads, over its sockets.

removeDirectoriesAfterwards();
const sockets = new Set<KafkaSocket>();
afterEach(() => {
  for (const socket of sockets) socket.close();
  killAll();
});

async function dial(address: string): Promise<KafkaSocket> {
  const socket = await KafkaSocket.open(address);
  sockets.add(socket);
  return socket;
}

const options = ['--group-initial-rebalance-delay-ms', '0', '--shards', '2', '--journal', '8MiB'];
/** These versions address topics by name, because topic IDs are irrelevant here. */
const versions = { ...newest, commit: 9, fetch: 9 };
const groups = ['one', 'two', 'three', 'four'];

test('offsets, members and the generation survive SIGKILL', async () => {
  const data = await newDirectory();
  const first = await startNode(data, options);
  const socket = await dial(first.kafka);
  await sendRequest(socket, metadata, 4, { topics: [{ name: 'orders' }], allowAutoTopicCreation: true });
  const found = await sendRequest(socket, findCoordinator, 4, { keyType: 0, coordinatorKeys: groups });
  const [, port] = first.kafka.split(':');
  expect(found.coordinators).toMatchObject(groups.map((key) => ({ key, nodeId: 1, errorCode: 0, port: Number(port) })));
  const members = groups.map((groupId) => new Consumer(socket, groupId, versions));
  for (const [index, member] of members.entries()) {
    await member.join();
    expect(text((await member.sync([[member, 'all']])).assignment)).toBe('all');
    expect(await member.commit('orders', [index + 10])).toEqual([0]);
  }
  await first.kill('SIGKILL');

  const second = await startNode(data, options);
  const again = await dial(second.kafka);
  for (const [index, { groupId, memberId, generationId }] of members.entries()) {
    const member = new Consumer(again, groupId, versions);
    Object.assign(member, { memberId, generationId });
    expect(await member.fetch('orders', [0])).toEqual([[0, index + 10, 1, 'm', 0]]);
    expect(await member.heartbeat()).toBe(0);
    expect(await member.commit('orders', [index + 20])).toEqual([0]);
  }
  again.close();
  expect(await second.kill('SIGTERM')).toBe(0);
});

test('a node that shuts down fails pending joins', async () => {
  const node = await startNode(await newDirectory(), options);
  const member = new Consumer(await dial(node.kafka), 'g', versions);
  await member.join();
  await member.sync([[member, 'all']]);
  const waiting = new Consumer(await dial(node.kafka), 'g', versions);
  const joined = waiting.join();
  await expect.poll(() => member.heartbeat()).toBe(27);
  const exited = node.kill('SIGTERM');
  expect((await joined).errorCode).toBe(16);
  expect(await exited).toBe(0);
});
