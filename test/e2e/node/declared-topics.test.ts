import { type Client, connect, defineTopic, RecordError } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

let gateway: string;
let client: Client;

beforeAll(async () => {
  ({ gateway } = await startNode(await newDirectory(), smallInternalTopics));
  client = await connect(gateway);
});
afterAll(() => client.close());

const schema = z.object({ count: z.number() });

async function take<T>(records: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const record of records) if (taken.push(record) === count) break;
  return taken;
}

test('every reader decodes what a producer and a transaction have written', async () => {
  const stock = defineTopic('stock', { kind: 'state', schema, partitions: 1 });
  await client.admin.ensureTopic(stock);
  const producer = client.producer();
  await producer.send({ topic: stock, key: 'lamp', value: { count: 1 } });
  await client
    .producer({ transactionalId: 'id' })
    .transaction((tx) => tx.write({ topic: stock, key: 'desk', value: { count: 2 } }));
  await producer.send({ topic: stock, key: 'lamp', value: null });
  const log = [
    { topic: 'stock', key: 'lamp', value: { count: 1 } },
    { key: 'desk', value: { count: 2 } },
    { key: 'lamp', value: null },
  ];
  const from = 'beginning';
  const member = client.consumer({ group: 'g', topics: [stock], from });
  expect(await take(member, 3)).toMatchObject(log);
  expect(member.position(stock, 0)).toBeDefined();
  expect(await take(client.consumer({ topics: [{ topic: stock, from }] }), 3)).toMatchObject(log);
  expect(await take(client.queue({ group: 'q', topics: [stock], from }), 1)).toMatchObject(log.slice(0, 1));
  expect(await take(client.read({ topic: stock, partition: 0 }), 3)).toMatchObject(log);
  expect([...(await client.fetch({ topic: stock, partition: 0, offset: 0 })).records]).toMatchObject(log);
  expect(await client.get(stock, 'desk')).toMatchObject(log[1] as object);
  const table = client.table(stock);
  await table.ready();
  expect([table.topic, ...table]).toEqual(['stock', ['desk', { count: 2 }]]);
});

test('an invalid value is not sent, and one from another producer is a RecordError', async () => {
  const counts = defineTopic('counts', { schema });
  const producer = client.producer();
  await expect(producer.send({ topic: counts, value: { count: Number.NaN } })).rejects.toThrow("topic 'counts': count: ");
  expect(await producer.send({ topic: 'counts', value: '{}' })).toMatchObject({ offset: 0 });
  await producer.send({ topic: counts, value: { count: 1 } });
  const consumer = client.consumer({ topics: [counts], from: 'beginning' });
  await expect(take(consumer, 1)).rejects.toThrow(RecordError);
  expect(await take(consumer, 1)).toMatchObject([{ key: null, value: { count: 1 } }]);
});

test('a consumer decodes each topic as it is declared, also after assign', async () => {
  const [a, b] = [defineTopic('a', { schema: z.number() }), defineTopic('b', { schema: z.string().transform((text) => [text]) })];
  const producer = client.producer();
  await Promise.all([producer.send({ topic: a, value: 1 }), producer.send({ topic: b, value: 'b' })]);
  await producer.send({ topic: 'c', value: 'c' });
  const consumer = client.consumer({ topics: [a, 'c'], from: 'beginning' });
  const values = async () => Object.fromEntries((await take(consumer, 2)).map(({ topic, value }) => [topic, value]));
  expect(await values()).toMatchObject({ a: 1, c: { 0: 99 } });
  consumer.assign(['a', b], { from: 'beginning' });
  consumer.resume(b);
  expect(await values()).toEqual({ a: 1, b: ['b'] });
});

test('requests and replies are validated', async () => {
  const halves = defineTopic('halves', { schema, reply: z.int() });
  await client.serve({ topic: halves, group: 'servers' }, ({ value }) => value.count / 2).ready();
  expect(await client.request({ topic: halves, key: 'k', value: { count: 4 } })).toMatchObject({ key: 'k', value: 2 });
  await expect(client.request({ topic: halves, value: { count: 3 } })).rejects.toThrow("schema of topic 'halves.replies'");
  await expect(client.request({ topic: 'halves', value: '1' })).rejects.toThrow("schema of topic 'halves'");
});

test.each(['WebSocket', 'REST'])('the admin API takes declarations over %s', async (transport) => {
  const admin = transport === 'REST' ? adminClient(gateway) : client.admin;
  const topic = defineTopic(transport, { schema, partitions: 2, configs: { 'retention.ms': '5000' } });
  expect((await admin.createTopic(topic)).partitions).toHaveLength(2);
  await admin.createPartitions(topic, 3);
  await admin.alterTopicConfigs(topic, { 'segment.ms': '6000' });
  await admin.alterTopic({ topic, partitions: 4 });
  expect((await admin.describeTopic(topic)).configs).toContainEqual(expect.objectContaining({ value: '5000' }));
  expect(await admin.listTopics([topic])).toMatchObject([{ name: transport }]);
  expect(await admin.listOffsets(topic, 'end')).toHaveLength(4);
  await admin.commitOffsets(transport, [{ topic, partition: 0, offset: 0 }]);
  expect(await admin.resetGroupOffsets(transport, { to: 'latest', topics: [{ topic }] })).toHaveLength(4);
  expect(await admin.fetchBatches({ topic, partition: 0, offset: 0 })).toMatchObject({ nextOffset: 0 });
  await admin.deleteTopic(topic);
  expect(await admin.listTopics([topic])).toEqual([]);
});
