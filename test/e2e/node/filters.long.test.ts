import { type Client, connect, text } from '@millrace/client';
import { putVarint } from '@millrace/protocol/records/varint';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client as RawClient } from '../../support/gateway/client.js';
import { batchAround, headersBomb, zerosBomb } from '../../support/hostile-batches.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// Filters over REST, and what hostile records and filters do to a real node.

let node: RunningNode;
let client: Client;
let raw: RawClient;

removeDirectoriesAfterwards();
beforeAll(async () => {
  node = await startNode(await newDirectory(), ['--shards', '2']);
  client = await connect(node.gateway);
  raw = await RawClient.open(Number(new URL(node.url).port));
});
afterAll(async () => {
  raw?.close();
  await client?.destroy();
  await killAll();
});

async function get(path: string) {
  const response = await fetch(`${node.url}/api/v1/topics/${path}`);
  return { status: response.status, body: await response.json() };
}

test('a REST read returns only the records that match its filter, and moves past the others', async () => {
  const producer = client.producer({ compression: 'zstd' });
  const keys = ['ann/1', 'bob/1', 'ann/2', null, 'cy', 'bob/2'];
  await Promise.all(keys.map((key, index) => producer.send({ topic: 'rest', key, value: 'v', headers: { n: `=${index % 2}` } })));
  const offsetsOf = async (query: string) => {
    const { status, body } = await get(`rest/partitions/0/records?${query}`);
    expect([status, body]).toMatchObject([200, { next: 6 }]);
    return (body as { records: { offset: number }[] }).records.map(({ offset }) => offset);
  };
  expect(await offsetsOf('key=cy&keyPrefix=ann/')).toEqual([0, 2, 4]);
  expect(await offsetsOf('header=n==1')).toEqual([1, 3, 5]);
  expect(await offsetsOf('keyPrefix=&header=n==1&from=2')).toEqual([5]);
  expect(await offsetsOf(`encoding=base64&key=${btoa('cy')}`)).toEqual([4]);
  for (const query of ['keys=cy', 'header=n', 'encoding=hex', 'encoding=base64&key=++8B', `keyPrefix=${'p'.repeat(257)}`])
    expect((await get(`rest/partitions/0/records?${query}`)).status, query).toBe(400);
});

test('a REST lookup finds the latest record in any partition, and answers 404 for a deleted key', async () => {
  await client.admin.createTopic('lookup', { partitions: 3 });
  const producer = client.producer();
  await producer.send({ topic: 'lookup', partition: 2, key: 'a/b', value: 'old', timestamp: 1 });
  await producer.send({ topic: 'lookup', partition: 1, key: 'a/b', value: 'new', timestamp: 2 });
  expect(await get('lookup/latest?key=a/b')).toMatchObject({
    status: 200,
    body: { partition: 1, offset: 0, value: { text: 'new' } },
  });
  await producer.send({ topic: 'lookup', partition: 1, key: 'a/b', value: null });
  expect(await get('lookup/latest?key=a/b')).toMatchObject({ status: 404, body: { error: { name: 'unknown-key' } } });
  expect(await get('missing/latest?key=a')).toMatchObject({ status: 404, body: { error: { name: 'unknown-topic' } } });
  expect((await get('lookup/latest')).status).toBe(400);
});

test('a key that a table has deleted does not come back when an older record arrives from another partition', async () => {
  await client.admin.createTopic('moved', { partitions: 2 });
  const table = client.table('moved');
  await table.ready();
  const producer = client.producer();
  await producer.send({ topic: 'moved', partition: 1, key: 'k', value: null, timestamp: 2 });
  await producer.send({ topic: 'moved', partition: 1, key: 'marker', value: 'v' });
  await expect.poll(() => table.has('marker'), { timeout: 30_000 }).toBe(true);
  await producer.send({ topic: 'moved', partition: 0, key: 'k', value: 'older', timestamp: 1 });
  await table.ready();
  expect([...table.keys()]).toEqual(['marker']);
});

/** A record with the key `x` whose timestamp is too large for a JavaScript number. */
function farFutureRecord(): Buffer {
  const body = Buffer.from([0, ...Buffer.alloc(8, 0xfe), 0x7f, 0, 2, 0x78, 2, 0x76, 0]);
  const length = { bytes: new Uint8Array(1), position: 0, end: 1 };
  putVarint(length, body.length);
  return Buffer.concat([length.bytes, body]);
}

test('decompression bombs and an absurd timestamp under other keys do not stop a filter, a table or a lookup', async () => {
  await client.admin.createTopic('hostile');
  const options = { filter: { keys: ['k', 'x'] }, valueDeserializer: text.deserialize };
  const live = client.table('hostile', options);
  await live.ready();
  for (const batch of [zerosBomb(), headersBomb(), batchAround(farFutureRecord())]) {
    expect(await raw.produce('hostile', batch)).toMatchObject({ error: null });
  }
  await client.producer().send({ topic: 'hostile', key: 'k', value: 'after' });
  await live.ready();
  expect(Object.fromEntries(live)).toEqual({ k: 'after', x: 'v' });
  const consumer = client.consumer({ topics: ['hostile'], from: 'beginning', ...options })[Symbol.asyncIterator]();
  expect([(await consumer.next()).value, (await consumer.next()).value]).toMatchObject([{ timestamp: -1 }, { value: 'after' }]);
  expect(await client.get('hostile', 'never')).toBeUndefined();
  const [all, errors] = [client.table('hostile'), [] as unknown[]];
  all.on('error', (error) => errors.push(error));
  await all.ready();
  expect([all.has('k'), errors]).toEqual([true, []]);
});
