import { expect, test } from 'vitest';
import { java } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { createTopic } from './kafka-clients.js';

// Kafka's own Java clients, which use the highest version of every API.

const subject = testClient(java);

test('finds the offset of the maximum timestamp and describes the log directories', async () => {
  const { node, client: java } = subject();
  await createTopic(node.gateway, 'newest');
  const records = [3000, 9000, 5000].map((timestamp) => ({ timestamp, key: null, value: 'x', headers: [] }));
  await java.call('produce', { topic: 'newest', partition: 0, records });
  expect(await java.call('newest', { topic: 'newest', partition: 0 })).toBe(1);
  expect(await java.call('logDirs')).toBe(1);
});

test('a cooperative rebalance revokes only the partitions that move to the new member', async () => {
  const { node, client: java } = subject();
  await createTopic(node.gateway, 'cooperative', {}, 4);
  const assignor = 'org.apache.kafka.clients.consumer.CooperativeStickyAssignor';
  const join = (member: string) =>
    java.call('join', { member, group: 'cooperative', topic: 'cooperative', sessionMs: 10_000, assignor });
  const memberState = (member: string) =>
    java.call<{ readonly assigned: readonly number[]; readonly revoked: number }>('member', { member });
  const count = async (member: string) => (await memberState(member)).assigned.length;
  await join('stays');
  await expect.poll(() => count('stays'), { timeout: 30_000 }).toBe(4);
  await join('comes');
  await expect.poll(() => count('comes'), { timeout: 30_000 }).toBe(2);
  expect(await memberState('stays')).toMatchObject({ assigned: { length: 2 }, revoked: 2 });
  await java.call('leave', { member: 'comes' });
  await java.call('leave', { member: 'stays' });
});

test('a consumer with group.protocol=consumer reads and commits', async () => {
  const { node, client: java } = subject();
  const of = { topic: 'newer', partition: 0 };
  await createTopic(node.gateway, of.topic);
  await java.call('produce', { ...of, records: [{ timestamp: 1, key: null, value: 'read', headers: [] }] });
  await java.call('join', { member: 'newer', group: 'newer', topic: of.topic, protocol: 'consumer' });
  await expect.poll(() => java.call('member', { member: 'newer' }), { timeout: 30_000 }).toMatchObject({ values: ['read'] });
  await java.call('leave', { member: 'newer' });
  expect(await java.call('committed', { ...of, group: 'newer' })).toBe(1);
});
