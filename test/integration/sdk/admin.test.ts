import { gatewayUrls } from '@millrace/client/internal/core/connection/gateway-url';
import { expect, test } from 'vitest';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';

test('creates, describes, grows, alters and deletes topics', async () => {
  const { client } = await connectToModel(new ModelServer());
  const { admin } = client;
  expect(await admin.createTopic('t', { partitions: 2, configs: { 'retention.ms': '5' } })).toMatchObject({
    name: 't',
    durability: 'fsync',
  });
  await expect(admin.createTopic('t')).rejects.toMatchObject({ code: 'topic-exists', retriable: false });
  expect((await admin.createPartitions('t', 5)).partitions).toHaveLength(5);
  await admin.alterTopicConfigs('t', { 'retention.ms': null });
  expect(await admin.describeTopic('t')).toMatchObject({
    usage: expect.any(Array),
    configs: [{ name: 'retention.ms', source: 'default' }],
  });
  expect((await admin.listTopics()).map(({ name, topicId }) => [name, topicId.length])).toEqual([['t', 32]]);
  await admin.deleteTopic('t');
  expect(await admin.listTopics()).toEqual([]);
});

test('lists offsets, describes the cluster and the node, and pings', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  await client.producer().send({ topic: 't', partition: 1, value: 'x' });
  expect((await client.admin.listOffsets('t', 'end')).map(({ offset }) => offset)).toEqual([0, 1, 0]);
  expect(await client.admin.describeCluster()).toMatchObject({ clusterId: 'model', nodes: [{ nodeId: 1 }] });
  expect(await client.admin.describeNode()).toMatchObject({ isReady: true });
  expect(await client.admin.ping()).toBeGreaterThanOrEqual(0);
});

test('retries read-only requests after a lost connection', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  let messages = 0;
  server.breaksAfter = () => ++messages === 1;
  expect(await client.admin.listTopics()).toEqual([]);
});

test('a change goes to the next connection if the node says goodbye while the client reads its time', async () => {
  const server = new ModelServer();
  server.create('t');
  const { client } = await connectToModel(server);
  server.nowMs = () => {
    server.nowMs = () => 0;
    server.goodbye(0);
    return 0;
  };
  await client.admin.deleteTopic('t');
  expect([server.topics.size, server.requests]).toEqual([0, ['admin']]);
});

test('an unknown topic fails immediately unless this client just created it', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const { admin } = client;
  const unknown = { code: 'unknown-topic', retriable: false, hint: 'create it first' };
  await expect(admin.describeTopic('nowhere')).rejects.toMatchObject(unknown);
  await expect(admin.listOffsets('nowhere', 'end')).rejects.toMatchObject(unknown);

  await admin.createTopic('lagging', { partitions: 1 });
  const topic = server.topic('lagging');
  server.topics.delete('lagging');
  const describing = admin.describeTopic('lagging');
  await until(() => server.requests.filter((body) => body === 'admin').length > 3);
  server.topics.set('lagging', topic);
  expect((await describing).name).toBe('lagging');

  await admin.deleteTopic('lagging');
  await expect(admin.describeTopic('lagging')).rejects.toMatchObject(unknown);
});

test('converts every address form to the gateway URL', () => {
  const gatewayUrl = (address: string) => gatewayUrls(address, false)[0];
  expect(gatewayUrl('localhost:9080')).toBe('ws://localhost:9080/v1');
  expect(gatewayUrl('https://example.org')).toBe('wss://example.org/v1');
  for (const path of ['/x', '/x/', '/x/v1']) expect(gatewayUrl(`ws://h:1${path}`)).toBe('ws://h:1/x/v1');
  for (const wrong of ['', 'ftp://h', 'h:port']) expect(() => gatewayUrl(wrong)).toThrow('invalid gateway address');
});
