import { connect } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

test('anomaly 14: a reader gets past the largest allowed batch, however small its fetch size', async () => {
  const node = await startNode(await newDirectory(), ['--message-size-max', '16MiB', '--memory', '192MiB']);
  const sdk = await connect(node.gateway);
  await sdk.admin.createTopic('t', { partitions: 1, configs: { 'max.message.bytes': String(15 << 20) } });
  await sdk.producer().send({ topic: 't', value: new Uint8Array(14 << 20) });
  await sdk.producer().send({ topic: 't', value: 'behind it' });
  const sizes: number[] = [];
  for await (const { value } of sdk.consumer({ topics: ['t'], from: 'beginning', maxBufferedBytes: 64 << 10 })) {
    sizes.push(value?.length ?? 0);
    if (sizes.length === 2) break;
  }
  expect(sizes).toEqual([14 << 20, 9]);
  const fetched = await fetch(sdk, { topic: 't', partition: 0, offset: 0, maxBytes: 1 });
  expect([...fetched.records].map(({ value }) => value?.length)).toEqual([14 << 20]);
  const consumers = [1, 2].map(() => sdk.consumer({ topics: ['t'], from: 'beginning' }));
  const firsts = await Promise.all(consumers.map((consumer) => consumer[Symbol.asyncIterator]().next()));
  expect(firsts.map(({ value }) => value?.offset)).toEqual([0, 0]);
  await expect(fetch(sdk, { topic: 't', partition: 0, offset: 9 })).rejects.toMatchObject({ code: 'offset-out-of-range' });
  await expect(sdk.admin.describeTopic('nowhere')).rejects.toMatchObject({ code: 'unknown-topic', retriable: false });
  await sdk.close();
  const client = await Client.open(Number(node.gateway.split(':')[1]));
  const closed = new Promise<'closed'>((resolve) => void client.socket.once('close', () => resolve('closed')));
  const reply = await Promise.race([closed, client.request({ fetch: { topic: 't', partition: 0, offset: 0, maxBytes: 1 } })]);
  expect(reply).toMatchObject({ body: 'fetch', fetch: { nextOffset: 1 } });
  client.socket.terminate();
});
