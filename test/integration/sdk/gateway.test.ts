import { type Client, connect } from '@millrace/client';
import { text } from '@millrace/client/internal/core/serde';
import { afterEach, expect, test } from 'vitest';
import { TestGateway } from '../../support/gateway/test-gateway.js';
import { until } from './model-client.js';

// Runs the SDK against the real gateway. This checks that both agree on the protocol, since the model server could share a
// mistake with the SDK.

let server: TestGateway;
let client: Client;

async function start(): Promise<void> {
  server = await new TestGateway().start();
  client = await connect(server.url, { reconnect: { initialMs: 2, maxMs: 10 } });
}

afterEach(async () => {
  await client.close();
  server.stop();
});

test('a whole-topic consumer still discovers new partitions after a seek', async () => {
  await start();
  server.cluster.add('t', 1);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'first' });
  const consumer = client.consumer({ topics: ['t'], valueDeserializer: text.deserialize });
  await consumer.ready();
  consumer.seek('t', 0, 'beginning');
  const records = consumer[Symbol.asyncIterator]();
  expect((await records.next()).value).toMatchObject({ value: 'first' });
  server.cluster.grow('t', 2);
  await producer.send({ topic: 't', partition: 1, value: 'second' });
  expect((await records.next()).value).toMatchObject({ partition: 1, value: 'second' });
});

test('a partition paused from the start keeps its start position', async () => {
  await start();
  server.cluster.add('t', 2);
  const consumer = client.consumer({ topics: ['t'], valueDeserializer: text.deserialize });
  consumer.pause('t', [0]);
  await consumer.ready();
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'paused' });
  await producer.send({ topic: 't', partition: 1, value: 'other' });
  const records = consumer[Symbol.asyncIterator]();
  expect((await records.next()).value).toMatchObject({ value: 'other' });
  consumer.resume('t');
  expect((await records.next()).value).toMatchObject({ value: 'paused' });
});

test('throws on every read of a batch that is corrupt on the node, until a seek skips it', async () => {
  await start();
  const { partitions } = server.cluster.add('t', 1);
  const producer = client.producer();
  for (const value of ['whole', 'damaged', 'behind it']) await producer.send({ topic: 't', value });
  server.shard.partition(partitions[0]?.handle ?? 0).damaged = 1;
  const consumer = client.consumer({ topics: ['t'], from: 'beginning', valueDeserializer: text.deserialize });
  const next = async () => (await consumer[Symbol.asyncIterator]().next()).value;
  expect(await next()).toMatchObject({ value: 'whole' });
  const expectedError = { code: 'corrupt-log', message: 't-0: the batch with offset 1 is damaged' };
  await expect(next()).rejects.toMatchObject(expectedError);
  await expect(next()).rejects.toMatchObject(expectedError);
  consumer.seek('t', 0, { offset: 2 });
  expect(await next()).toMatchObject({ value: 'behind it' });
});

test('keeps reading a topic that was recreated with fewer partitions', async () => {
  await start();
  server.cluster.add('t', 3);
  const events: string[] = [];
  const consumer = client.consumer({
    topics: ['t'],
    valueDeserializer: text.deserialize,
    onEvent: ({ type, partition }) => events.push(`${type} ${partition}`),
  });
  await consumer.ready();
  server.cluster.recreate('t', 1);
  const records = consumer[Symbol.asyncIterator]();
  await client.producer().send({ topic: 't', partition: 0, value: 'of the new one' });
  expect((await records.next()).value).toMatchObject({ value: 'of the new one' });
  const next = records.next();
  await until(() => events.includes('partition-removed 1') && events.includes('partition-removed 2'));
  server.cluster.grow('t', 2);
  await client.producer().send({ topic: 't', partition: 1, value: 'again' });
  expect((await next).value).toMatchObject({ value: 'again' });
});
