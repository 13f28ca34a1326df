import { join } from 'node:path';
import { decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { frame, RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { binary, exchange, produceMessage } from './raw-messages.js';

// WebSocket producers that push the native fast path to its limits.

removeDirectoriesAfterwards();

afterAll(killAll);

test('a producer that never reads its responses is disconnected', async () => {
  // One shard, because this is about a connection whose requests never leave its thread's fast path.
  const options = ['--message-size-max', '1MiB', '--socket-send-buffer-bytes', '64KiB', '--shards', '1'];
  const { url } = await startNode(join(await newDirectory(), 'data'), options);
  const writer = await RawWebSocket.open(Number(new URL(url).port));
  await exchange(writer, { requestId: 1, hello: { version: 1, client: 'deaf' } });
  const [partitions, count] = [200, 50];
  await exchange(writer, { requestId: 1, createTopic: { name: 'wide', partitions } });
  writer.pause();
  const entries = Array.from({ length: partitions }, (_, partition) => ['wide', partition, batchOf(['a'])] as const);
  const messages = Array.from({ length: count }, (_, index) => produceMessage(entries, {}, index + 1));
  const frames = messages.map((message) => frame(binary, encodeClientMessage(message)));
  // With one gateway, a single request is current.
  const metric = async (name: string, label = '') => totalOf(name, await metricsOf(url), label);
  const closed = () => metric('millrace_gateway_websocket_connections_closed_total', 'reason="limit"');
  const completedCount = () => metric('millrace_gateway_produce_duration_seconds_count');
  let sent = 0;
  // Send few enough at a time that JavaScript never has to reject any, because that would make it notice the connection.
  for (; sent < 8000 && (await closed()) === 0; sent += count) {
    writer.send(...frames);
    while ((await completedCount()) < sent + count && (await closed()) === 0);
  }
  expect(sent).toBeLessThan(8000);
  writer.destroy();
});

test('a large batch without acks is not overtaken by a later batch', async () => {
  const { url } = await startNode(join(await newDirectory(), 'data'), ['--memory', '64MiB', '--shards', '1']);
  const writer = await RawWebSocket.open(Number(new URL(url).port));
  await exchange(writer, { requestId: 1, hello: { version: 1, client: 'large' } });
  await exchange(writer, { requestId: 1, createTopic: { name: 'large', configs: { 'max.message.bytes': `${8 << 20}` } } });
  await exchange(writer, produceMessage([['large', 0, batchOf(['first'])]]));
  // Larger than a quarter of the ring to the log.
  const large = produceMessage([['large', 0, batchOf(['x'.repeat(5 << 20)])]], { acks: 2 });
  const [, responses] = await exchange(writer, large, produceMessage([['large', 0, batchOf(['behind it'])]], {}, 8));
  expect(decodeServerMessage((responses as Buffer).subarray(1))).toMatchObject({
    value: { requestId: 8, produce: { results: [{ baseOffset: 2 }] } },
  });
});
