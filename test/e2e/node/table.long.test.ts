import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import { connect, text } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { afterAll, expect, test } from 'vitest';
import { residentKibOf } from '../../../bench/harness/meters/processes.js';
import { eagerCleaner, eagerCompaction } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { logIn } from '../../support/security/web-clients.js';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 90_000, interval: 200 };
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
const options = [...smallInternalTopics, '--log-cleaner-backoff-ms', '100'];
const configs = {
  'cleanup.policy': 'compact',
  'segment.ms': '100',
  'max.compaction.lag.ms': '100',
  'delete.retention.ms': '100',
};

test('a table that was away while compaction removed a tombstone drops that key', { timeout: 200_000 }, async () => {
  const data = await newDirectory();
  const first = await startNode(data, options);
  const reader = await connect(first.gateway, { reconnect: { maxMs: 100 } });
  await reader.admin.createTopic('t', { partitions: 1, configs });
  const producer = reader.producer({ compression: 'gzip' });
  await Promise.all(['gone', 'kept', 'changed'].map((key) => producer.send({ topic: 't', key, value: 'old', timestamp: 1000 })));
  const table = reader.table('t', asText);
  await table.ready();
  const changes: unknown[] = [];
  table.on('change', ({ key, value }) => changes.push([key, value]));

  // The node runs on another port meanwhile, where the table cannot find it.
  await first.kill('SIGTERM');
  const second = await startNode(data, options);
  const writer = await connect(second.gateway);
  const transactional = writer.producer({ transactionalId: 'writer' });
  await transactional.transaction((tx) => {
    tx.write({ topic: 't', key: 'gone', value: null });
    tx.write({ topic: 't', key: 'changed', value: 'new' });
  });
  const aborted = transactional.transaction((tx) =>
    tx.send({ topic: 't', key: 'kept', value: 'aborted' }).then(() => Promise.reject(new Error('no'))),
  );
  await expect(aborted).rejects.toThrow('no');
  const stored = async () => [
    ...(await fetch(writer, { topic: 't', partition: 0, offset: 0, isolation: 'read_uncommitted', ...asText })).records,
  ];
  await expect.poll(stored, patience).toMatchObject([
    { key: 'kept', timestamp: 1000 },
    { key: 'changed', value: 'new' },
  ]);
  await writer.close();
  await second.kill('SIGTERM');

  await startNode(data, [...options, '--gateway', first.gateway]);
  await table.ready();
  expect(Object.fromEntries(table)).toEqual({ kept: 'old', changed: 'new' });
  expect(changes).toEqual([
    ['changed', 'new'],
    ['gone', undefined],
  ]);
  await reader.close();
});

test('a table too large for the node drops a key whose tombstone is removed during its first load', {
  timeout: 200_000,
}, async () => {
  const node = await startNode(await newDirectory(), [...options, '--latest-values-memory', '1MiB']);
  const writer = await connect(node.gateway);
  await writer.admin.createTopic('t', { partitions: 1, configs });
  const producer = writer.producer({ compression: 'none' });
  await producer.send({ topic: 't', key: 'gone', value: 'old' });
  const fill = (prefix: string, length: number) =>
    Promise.all(Array.from({ length }, (_, key) => producer.send({ topic: 't', key: prefix + key, value: 'v'.repeat(1000) })));
  await fill('before', 8000);

  // The link slows down to a crawl once the table has its first row.
  let isSlow = false;
  async function* delay(chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) yield isSlow ? await setTimeout(1000, chunk) : chunk;
  }
  const link = createServer((client) => {
    const server = createConnection(Number(node.gateway.split(':')[1]), '127.0.0.1');
    pipeline(client, server, () => undefined);
    pipeline(server, delay, client, () => undefined);
  }).listen(0, '127.0.0.1');
  await once(link, 'listening');
  const reader = await connect(`127.0.0.1:${(link.address() as AddressInfo).port}`);
  let hasFirstRow = false;
  const valueDeserializer = () => {
    isSlow ||= !hasFirstRow;
    hasFirstRow = true;
    return true;
  };
  const table = reader.table('t', { valueDeserializer });
  await expect.poll(() => hasFirstRow).toBe(true);
  const { offset = 0 } = await producer.send({ topic: 't', key: 'gone', value: null });
  // These push the tombstone out of the node's memory.
  await fill('after', 2000);
  const keyAtTombstone = async () => [...(await fetch(writer, { topic: 't', partition: 0, offset, ...asText })).records][0]?.key;
  await expect.poll(keyAtTombstone, patience).toBe('after0');
  expect(table.status).toBe('loading');
  isSlow = false;
  await table.ready();
  expect([table.has('gone'), table.size]).toEqual([false, 10_000]);
  await Promise.all([reader.close(), writer.close()]);
  link.close();
});

test('tables whose clients do not read take bounded memory, and hold up no other table', async () => {
  const node = await startNode(await newDirectory(), ['--shards', '1', '--memory', '256MiB']);
  const client = await connect(node.gateway);
  await client.admin.createTopic('t', { partitions: 16 });
  const producer = client.producer({ compression: 'none' });
  const honest = client.table('t', { ...asText, filter: { keys: ['small'] } });
  // A key's rows are sent together, so each of the tables below needs one message of 14 MB.
  for (let partition = 0; partition < 16; partition++)
    await producer.send({ topic: 't', partition, key: 'large', value: randomBytes(900_000) });
  await honest.ready();
  const kibBefore = residentKibOf(node.pid);
  const stalled = await Promise.all(Array.from({ length: 4 }, () => logIn(node.gateway)));
  for (const [index, each] of stalled.entries()) {
    each.socket.pause();
    for (let subscriptionId = 1; subscriptionId <= 20; subscriptionId++) {
      const keys = { keys: ['large', `${index} ${subscriptionId}`].map((key) => Buffer.from(key)) };
      each.send({ requestId: 100 + subscriptionId, openTable: { subscriptionId, topic: 't', credit: 1e9, keys } });
    }
  }
  for (let round = 0; round < 10; round++) {
    await setTimeout(500);
    await producer.send({ topic: 't', partition: 0, key: 'small', value: `${round}` });
    await honest.ready();
    expect(honest.get('small')).toBe(`${round}`);
  }
  expect(residentKibOf(node.pid) - kibBefore).toBeLessThan(400 << 10);
  for (const { socket } of stalled) socket.terminate();
  await client.close();
});

test.each([
  ['in memory', []],
  ['from the log', ['--latest-values-memory', '1024']],
])(
  'a table that loads %s and `get` find every key, while the keys are replaced and compacted all the time',
  async (_, memory) => {
    const node = await startNode(await newDirectory(), [...smallInternalTopics, ...eagerCleaner, ...memory]);
    const client = await connect(node.gateway);
    const producer = client.producer();
    const keys = Array.from({ length: 300 }, (_, index) => `key-${index}`);
    for (let round = 0; round < 10; round++) {
      const topic = `busy-${round}`;
      const write = () => Promise.all(keys.map((key) => producer.send({ topic, key, value: randomBytes(1000).toString('hex') })));
      await client.admin.createTopic(topic, { partitions: 4, configs: { ...eagerCompaction, 'segment.ms': '5' } });
      await write();
      let isRewriting = true;
      const rewriting = (async () => {
        for (let count = 0; count < 30; count++) await write();
        isRewriting = false;
      })();
      await setTimeout(10 * round);
      const table = client.table(topic, asText);
      await table.ready();
      expect(table.size).toBe(keys.length);
      expect(await client.get(topic, 'absent')).toBeUndefined();
      while (isRewriting)
        expect(await Promise.all(keys.slice(0, 50).map((key) => client.get(topic, key)))).not.toContain(undefined);
      await Promise.all([rewriting, table.close()]);
    }
    await client.destroy();
    await node.kill('SIGTERM');
  },
  120_000,
);
