import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { SubscribeRequest } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage } from '@millrace/protocol/proto/messages';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import type { Client } from '../../support/gateway/client.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { logIn } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterEach(killAll);

/** Starts a node with the topic `t`. A restart raises its leader epoch, which a push omits while it is 0. */
async function start(shardsCount: number, { isRestarted = false } = {}) {
  const data = join(await newDirectory(), 'data');
  const options = ['--shards', String(shardsCount)];
  let node = await startNode(data, options);
  const connect = async () => {
    const client = await logIn(node.gateway);
    onTestFinished(() => client.close());
    return client;
  };
  let writer = await connect();
  expect(await writer.request({ createTopic: { name: 't', partitions: 1 } })).toMatchObject({ body: 'createTopic' });
  if (isRestarted) {
    await node.kill('SIGKILL');
    node = await startNode(data, options);
    writer = await connect();
  }
  return { node, writer, connect };
}

/** Each record has its key as its value, and in the header `to` before a slash. */
function batchOf(keys: readonly string[], isCompressed = false): Uint8Array {
  const writer = new BatchWriter();
  for (const [index, key] of keys.entries())
    writer.append(1_700_000_000_000 - index, Buffer.from(key), Buffer.from(key), [
      { name: Buffer.from('to'), value: Buffer.from(`${key}/1`) },
    ]);
  const batch = isCompressed ? writer.finish('gzip', gzipSync(writer.records())) : writer.finish();
  stampBatch(batch, crc32c);
  return batch;
}

async function subscribe(client: Client, fields: Draft<SubscribeRequest>): Promise<void> {
  const request = { subscriptionId: 5, topic: 't', credit: 1 << 24, start: { beginning: {} }, ...fields };
  expect(await client.request({ subscribe: request })).toMatchObject({ body: 'subscribe' });
}

const byKey = (key: string) => ({ filter: { keys: { keys: [Buffer.from(key)] } } });

// The file was recorded from the TypeScript implementation, before pushes moved to Rust.
test('live and catching-up pushes have the recorded bytes', async () => {
  const { writer, connect } = await start(2, { isRestarted: true });
  const kinds = {
    plain: {},
    tagged: { tagPushes: true },
    key: byKey('a'),
    prefix: { filter: { keys: { prefixes: [Buffer.from('a')] } } },
    header: { filter: { headers: [{ name: Buffer.from('to'), value: Buffer.from('b'), isFirstSegment: true }] } },
  };
  const lines: string[] = [];
  await writer.produce('t', batchOf(['a', 'b', 'ab', 'a', 'c']));
  for (const [name, fields] of Object.entries(kinds)) {
    const client = await connect();
    client.socket.on('message', (bytes: Buffer) => {
      const decoded = decodeServerMessage(bytes);
      if (!decoded.ok || decoded.value.body !== 'push') return;
      const { topicId, batches, ...push } = decoded.value.push;
      const fixed = { ...push, idSize: topicId.length };
      lines.push(`${name} ${JSON.stringify(fixed)}\n${Buffer.from(batches).toString('hex')}\n`);
    });
    await subscribe(client, fields);
    await client.until(() => client.pushes === 1);
    // The bytes of a compressed batch depend on the version of zlib, so only a filter gets one.
    await writer.produce('t', batchOf(['b', 'a', 'ab', 'b', 'c'], 'filter' in fields));
    await client.until(() => client.pushes === 2);
    await client.request({ unsubscribe: { subscriptionId: 5 } });
  }
  await expect(lines.join('')).toMatchFileSnapshot('../../fixtures/pushes.txt');
});

test.each([1, 2, 8])('with %i threads, a record is decoded once for all filters of the node', async (shardsCount) => {
  const { node, writer, connect } = await start(shardsCount);
  const keys = Array.from({ length: 48 }, (_, index) => `key ${index}`);
  const clients = await Promise.all(keys.map(connect));
  await Promise.all(clients.map((client, index) => subscribe(client, byKey(`key ${index}`))));
  const write = async (count: number) => {
    await writer.produce('t', batchOf(keys));
    await Promise.all(clients.map((client) => client.until(() => client.records.length === count)));
  };
  const scannedSize = async () => totalOf('millrace_gateway_filter_scanned_bytes_total', await currentMetricsOf(node.url));
  // A subscriber may still be catching up when this batch arrives.
  await write(1);
  const before = await scannedSize();
  for (let count = 2; count <= 21; count++) await write(count);
  expect((await scannedSize()) - before).toBe(20 * (batchOf(keys).length - layout.headerSize));
  expect(clients.map(({ values }) => [...new Set(values)])).toEqual(keys.map((key) => [key]));
});

test('a rejected produce request does not free the request id of a waiting fetch', async () => {
  const { writer } = await start(1);
  const fetch = { requestId: 70, fetch: { topic: 't', maxBytes: 1000, minBytes: 1, maxWaitMs: 60_000 } };
  writer.send(fetch);
  await writer.request({ ping: {} });
  writer.send({
    requestId: 70,
    produce: { entries: [{ topic: 't', batch: batchOf(['a']).fill(0, layout.crc, layout.crc + 4) }] },
  });
  await writer.until(() => writer.closed !== undefined || writer.messages.some(({ requestId }) => requestId === 70));
  writer.send(fetch);
  await writer.until(() => writer.closed !== undefined);
  expect(writer.closed?.reason).toBe('unexpected-message');
});
