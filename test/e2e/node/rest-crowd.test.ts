import { connect, defineTopic } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { sharedNode } from '../../support/shared-nodes.js';

test('200 concurrent REST clients all get their records, also from compressed batches', async () => {
  const node = await sharedNode();
  const [client, topic] = [await connect(node.gateway), defineTopic('rows', { kind: 'state', partitions: 1 })];
  onTestFinished(() => client.destroy());
  await client.admin.ensureTopic(topic);
  const [producer, keys] = [client.producer({ compression: 'gzip' }), Array.from({ length: 200 }, (_, index) => `${index}`)];
  await Promise.all(keys.map((key) => producer.send({ topic, key, value: key.padEnd(500) })));
  await producer.send({ topic, key: 'large', value: 'x'.repeat(500_000) });
  const get = async (path: string) => {
    const response = await fetch(`${node.url}/api/v1/topics/rows/${path}`);
    expect(response.status).toBe(200);
    const body = (await response.json()) as { records?: unknown[] };
    return body.records?.[0] ?? body;
  };
  for (const path of ['latest?key=', 'latest?key=', 'partitions/0/records?limit=1&from='])
    expect(await Promise.all(keys.map((key) => get(path + key)))).toMatchObject(keys.map((text) => ({ key: { text } })));
  expect(await get('latest?key=large')).toMatchObject({ value: { text: expect.stringMatching(/^"x{500000}"$/) } });
});
