import { connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually, untilSettled } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { aclOf, errorsIn } from '../../support/security/kafka-acls.js';
import { produceTo } from '../../support/security/kafka-cases.js';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { batchWith, errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const write = ['POST /api/v1/topics/orders/records', { records: [{ value: 'x' }] }] as const;
const read = 'GET /api/v1/topics/orders/partitions/0/records?from=0';
const subscribeTo = (topic: string) => ({ subscribe: { subscriptionId: 1, topic, credit: 1 << 20 } });
const forAllUsers = aclOf('topic', 'orders', 'all', { principal: 'User:*' });

test.for([
  { rule: 'an ACL for User:*', start: () => sharedSecuredNode(), acls: [forAllUsers] },
  { rule: 'allow.everyone.if.no.acl.found', start: () => startSecuredNode(['--allow-everyone-if-no-acl-found']), acls: [] },
])('$rule covers clients without a login on a Kafka listener, but never on the gateway', async ({ start, acls }) => {
  const node = await start();
  const client = await connect(node.gateway, { auth: userAuth('admin') });
  onTestFinished(() => client.destroy());
  const { admin } = client;
  for (const topic of ['orders', 'prices']) await admin.createTopic(topic, { partitions: 1 });
  for (const acl of acls) await admin.createAcls([acl]);

  const kafka = await KafkaSocket.open(node.listeners[1] ?? '');
  const orders = { name: 'orders', topicId: '' as never };
  await eventually(async () => expect(errorsIn(await kafka.request(produce, 12, produceTo(orders)))).toEqual([]));
  await eventually(async () => expect(await rest(node.url, userAuth('alice'), read)).toMatchObject({ status: 200 }));
  expect(await rest(node.url, undefined, read)).toMatchObject({ status: 401 });
  expect(await rest(node.url, undefined, ...write)).toMatchObject({ status: 401 });
  expect((await logIn(node.gateway)).closed).toEqual({ code: 4115, reason: 'authentication-failed' });

  // One public topic lets anonymous clients in, and opens nothing else.
  await admin.createAcls([aclOf('topic', 'prices', 'read', { principal: 'User:ANONYMOUS' })]);
  const visitor = await vi.waitUntil(async () => {
    const socket = await logIn(node.gateway);
    return socket.closed === undefined && socket;
  }, untilSettled);
  expect(errorNamesIn(await visitor.request(subscribeTo('orders')))).toEqual(['topic-authorization-failed']);
  expect(errorNamesIn(await visitor.produce('orders', batchWith('x')))).toEqual(['topic-authorization-failed']);
  expect(errorNamesIn(await visitor.request(subscribeTo('prices')))).toEqual([]);
  await eventually(async () => {
    expect(await rest(node.url, undefined, read)).toMatchObject({ status: 403 });
    expect(await rest(node.url, undefined, ...write)).toMatchObject({ status: 403 });
    expect(await rest(node.url, undefined, 'GET /api/v1/topics')).toMatchObject({ body: { topics: [{ name: 'prices' }] } });
  });

  const question = { principal: 'User:ANONYMOUS', operation: 'read', resourceType: 'topic', resourceName: 'orders' } as const;
  expect(await admin.explainAccess(question)).toMatchObject({
    isAllowed: true,
    message: expect.stringContaining('only on Kafka'),
  });
});
