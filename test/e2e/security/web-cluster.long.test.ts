import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../ts/sdk/node/index.js';
import { deleteAcls } from '../../../ts/wire/kafka/schema/31-delete-acls.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { aclOf, addAcls, anyAcl, throwOnError } from '../../support/security/kafka-acls.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { logIn, userAuth } from '../../support/security/web-clients.js';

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
