import { expect, onTestFinished, test } from 'vitest';
import { adminMessage, adminResponseOf } from '../../support/gateway/admin-message.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf, TestGateway } from '../../support/gateway/test-gateway.js';

test('delivers every record once to thousands of subscribers, and cleans up when they disconnect', async () => {
  const server = await new TestGateway().start();
  onTestFinished(() => server.stop());
  server.cluster.add('t', 1);
  const producer = await Client.open(server.port);
  const subscribe = { subscriptionId: 1, topic: 't', credit: 1 << 20, start: { end: {} } };
  const subscribers: Client[] = [];
  for (let index = 0; index < 2000; index += 100) {
    const some = await Promise.all(Array.from({ length: 100 }, () => Client.open(server.port)));
    await Promise.all(some.map((client) => client.request({ subscribe })));
    subscribers.push(...some);
  }
  for (let index = 0; index < 20; index++) await producer.produce('t', batchOf([`${index}`]));
  await Promise.all(subscribers.map((client) => client.until(() => client.records.length === 20)));
  const expected = Array.from({ length: 20 }, (_, index) => `${index}`).join();
  expect(subscribers.every((client) => client.values.join() === expected)).toBe(true);
  for (const client of subscribers) client.close();
  await producer.until(() => true);
  for (let tries = 0; server.gateway.web.connectionsCount > 1 && tries < 10_000; tries++)
    await new Promise((resolve) => setImmediate(resolve));
  const described = await producer.request(adminMessage('describeNode'));
  expect(adminResponseOf(described)).toMatchObject({ connections: 1, subscriptions: 0 });
  await producer.produce('t', batchOf(['last']));
  producer.close();
});
