import { join } from 'node:path';
import { expect, test } from 'vitest';
import { newDirectory } from '../support/directory.js';
import { startNode } from '../support/node-process.mjs';
import { franzGo } from './client-libraries.js';
import { testClient } from './client-suite.js';
import { createTopic } from './kafka-clients.js';

// franz-go uses the highest version of each API that both it and the broker support.

const { open } = franzGo;

const subject = testClient(franzGo);

test('anomaly 27: a timestamp lookup during retention returns the first remaining record, never no result', async () => {
  const { node, client } = subject();
  await createTopic(node.gateway, 'retained', { 'segment.bytes': '4000', 'retention.bytes': '8000' });
  const [count, perBatch] = [200, 10];
  for (let first = 0; first < count; first += perBatch) {
    const timestamps = Array.from({ length: perBatch }, (_, index) => first + index);
    const records = timestamps.map((timestamp) => ({ timestamp, key: null, value: 'x'.repeat(200), headers: [] }));
    await client.call('produce', { topic: 'retained', partition: 0, records });
  }
  const wanted = count / 2;
  let beginning = 0;
  while (beginning <= wanted) {
    const offsets = await client.call<{ beginning: number; end: number; found: number }>('offsets', {
      topic: 'retained',
      partition: 0,
      time: wanted,
    });
    // The log start offset was queried first and may have advanced since.
    expect(offsets.end).toBe(count);
    expect(offsets.found).toBeGreaterThanOrEqual(Math.max(wanted, offsets.beginning));
    expect(offsets.found).toBeLessThan(count);
    beginning = offsets.beginning;
  }
});

test('anomaly 28: the end offset of every earlier leader epoch is known after a restart', async () => {
  const data = join(await newDirectory(), 'data');
  const ends: (readonly [number, number])[] = [];
  for (const incarnation of [1, 2, 3]) {
    const node = await startNode(data);
    if (incarnation === 1) await createTopic(node.gateway, 'restarts');
    const client = await open(node.kafka);
    const records = Array.from({ length: incarnation }, () => ({ timestamp: 1, key: null, value: 'x', headers: [] }));
    await client.call('produce', { topic: 'restarts', partition: 0, records });
    const { end } = await client.call<{ end: number }>('offsets', { topic: 'restarts', partition: 0, time: 0 });
    const endOf = (epoch: number) => client.call('endOfEpoch', { topic: 'restarts', partition: 0, time: epoch });
    ends.push([await client.call<number>('epoch', { topic: 'restarts' }), end]);
    for (const [epoch, end] of ends) expect(await endOf(epoch)).toEqual([epoch, end]);
    await client.kill();
    await node.kill('SIGKILL');
  }
  expect(ends.map(([, end]) => end)).toEqual([1, 3, 6]);
});
