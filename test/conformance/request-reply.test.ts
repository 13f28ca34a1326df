import { type Client, connect, text } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { Framework, killFrameworks } from './kafka-frameworks.js';

// The SDK's request and reply against Spring for Apache Kafka, in both directions. spring/RequestReply.java describes the other
// side.

let client: Client;

const asText = { valueDeserializer: text.deserialize };
const call = async (value: string, key?: string) =>
  (await client.request({ topic: 'spring', key, value }, { ...asText, timeoutMs: 120_000, waitForServer: true })).value;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const node = await startNode(await newDirectory(), ['--num-partitions', '3']);
  client = await connect(node.gateway);
  const server = client.serve({ topic: 'sdk', group: 'sdk', ...asText, onError: () => undefined }, ({ value }) => {
    if (value === 'throw') throw new Error('out of stock');
    return `served ${value}`;
  });
  await server.ready();
  await Framework.startWithJars('spring', '../spring/RequestReply.java', node.kafka);
});
afterAll(async () => {
  await Promise.all([client.destroy(), killFrameworks()]);
  await killAll();
});

test('client.request gets the replies of a @KafkaListener with @SendTo, with and without a key', async () => {
  expect(await Promise.all([call('a'), call('b', 'k1'), call('c', 'k2'), call('d', 'k1')])).toEqual(['A', 'B', 'C', 'D']);
});

test("a ReplyingKafkaTemplate gets the replies of client.serve in the partition that it names, and the handler's errors", async () => {
  expect(await call('call x')).toBe('served x');
  expect(await call('call throw')).toBe('failed: out of stock');
});
