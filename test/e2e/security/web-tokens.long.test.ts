import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { connect, text } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { deleteAcls } from '@millrace/protocol/kafka/schema/acls';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { aclOf, addAcls, anyAcl, throwOnError } from '../../support/security/kafka-acls.js';
import { securityOptions, startSecuredNode } from '../../support/security/secured-node.js';
import { logIn, rest, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test("the SDK's connections to leaders log in and refresh their tokens, and a revocation ends subscriptions on every node", async () => {
  // The cluster's Kafka listeners are plain, so an anonymous client manages the ACLs.
  const options = (await securityOptions()).map((each) => (each === 'User:admin' ? 'User:admin;User:ANONYMOUS' : each));
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  const acls = await KafkaSocket.open(cluster.addressesOf(1).kafka);
  await eventually(() => addAcls(acls, [aclOf('topic', 'prices', 'all')]));
  const backend = await connect(cluster.gateways, { auth: userAuth('alice'), directConnections: false });
  await backend.admin.createTopic('prices', { partitions: 3 });
  const events: string[] = [];
  const onEvent = (_: unknown, name: string | symbol) => void events.push(String(name));
  const channels = ['direct.open', 'direct.lost', 'connection.lost'].map((name) => `millrace:${name}`);
  for (const channel of channels) subscribe(channel, onEvent);
  let issuedCount = 0;
  const token = async () => {
    issuedCount++;
    return (await backend.admin.issueToken({ lifetimeMs: 3_000 })).token;
  };
  const client = await connect(cluster.gateways, { auth: { token } });
  onTestFinished(async () => {
    for (const channel of channels) unsubscribe(channel, onEvent);
    await Promise.all([client.destroy(), backend.destroy()]);
  });
  const producer = client.producer();
  const records = client.consumer({ topics: ['prices'], from: 'beginning' })[Symbol.asyncIterator]();
  await eventually(async () => {
    for (const partition of [0, 1, 2]) {
      await producer.send({ topic: 'prices', partition, value: 'x' });
      await records.next();
    }
    // By the fourth token, the first has expired.
    expect(issuedCount).toBeGreaterThanOrEqual(4);
  });
  expect(events).toEqual(['millrace:direct.open', 'millrace:direct.open']);

  const readers = await Promise.all(
    [...cluster.gateways, ...cluster.gateways].map((gateway) => logIn(gateway, userAuth('alice'))),
  );
  for (const reader of readers) await reader.request({ subscribe: { subscriptionId: 1, topic: 'prices', credit: 1 << 20 } });
  throwOnError(await acls.request(deleteAcls, 3, { filters: [anyAcl] }));
  for (const reader of readers) await reader.until(() => reader.events().includes('failed'));
  await expect(records.next()).rejects.toMatchObject({ name: 'AuthorizationError' });
  await expect(producer.send({ topic: 'prices', value: 'x' })).rejects.toMatchObject({ name: 'AuthorizationError' });
});

test('a token for one topic reads only that, ends its subscription when it expires, and lasts if the SDK can replace it', async () => {
  const node = await startSecuredNode(['--shards', '2']);
  const admin = await connect(node.gateway, { auth: userAuth('admin') });
  const write = (topic: string, value: string) => admin.producer().send({ topic, value });
  for (const topic of ['prices', 'salaries']) await write(topic, 'first');
  const issue = async () => (await admin.admin.issueToken({ lifetimeMs: 4_000, readTopics: ['prices'] })).token;
  let issuedCount = 0;
  const token = () => (++issuedCount === 2 ? Promise.reject(new Error('the backend is down')) : issue());
  const page = await connect(node.gateway, { auth: { token } });
  const records = page
    .consumer({ topics: ['prices'], from: 'beginning', valueDeserializer: text.deserialize })
    [Symbol.asyncIterator]();
  await records.next();
  await expect(fetch(page, { topic: 'salaries', partition: 0, offset: 0 })).rejects.toMatchObject({
    name: 'AuthorizationError',
  });
  await expect(page.admin.issueToken()).rejects.toMatchObject({ name: 'AuthorizationError' });
  // This token is newer than the page's first one.
  const fixed = await logIn(node.gateway, { token: await issue() });
  await fixed.request({ subscribe: { subscriptionId: 1, topic: 'prices' } });
  await fixed.until(() => fixed.closed?.code === 4116);
  await write('prices', 'later');
  while ((await records.next()).value.value !== 'later');
  expect(issuedCount).toBeGreaterThan(2);
  // Only the fixed token has expired, so the page never had to reconnect.
  const { body } = await rest(node.url, userAuth('admin'), 'GET /metrics');
  expect(String(body).match(/^millrace_gateway_sessions_ended_total{.*} [1-9]\d*$/gm)).toEqual([
    expect.stringMatching(/expired.* 1$/),
  ]);
  await Promise.all([page.destroy(), admin.destroy()]);
});
