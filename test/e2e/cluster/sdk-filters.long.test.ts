import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type Consumer, connect, text } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 30_000 };
const partitions = [0, 1, 2];
const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

function collect(consumer: Consumer<string | null, string | null>): () => readonly string[] {
  const pairs: string[] = [];
  void (async () => {
    for await (const { key, value } of consumer) pairs.push(`${key}=${value}`);
  })();
  return () => pairs.toSorted();
}

test('filters, several consumers of a topic and a key-limited token work on the connections to the leaders', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: await securityOptions() });
  const admin = await connect(cluster.gateways, { auth: { username: 'admin', password } });
  await admin.admin.createTopic('t', { partitions: partitions.length });
  const { token } = await admin.admin.issueToken({ readTopics: [{ topic: 't', keyPrefixes: ['a'] }] });
  const visitor = await connect(cluster.gateways, { auth: { token } });
  let directCount = 0;
  const countDirect = () => void directCount++;
  subscribe('millrace:direct.open', countDirect);
  onTestFinished(async () => {
    unsubscribe('millrace:direct.open', countDirect);
    await Promise.all([admin.destroy(), visitor.destroy()]);
  });
  const options = { topics: ['t'], from: 'beginning', ...asText } as const;
  const filtered = admin.consumer({ ...options, filter: { keyPrefixes: ['b'] } });
  const consumers = [
    admin.consumer(options),
    admin.consumer(options),
    filtered,
    visitor.consumer(options),
    visitor.consumer(options),
  ];
  const received = consumers.map(collect);
  const table = visitor.table('t', asText);
  const producer = admin.producer();
  const written: string[] = [];
  const write = async (prefix: string, value: string) => {
    await Promise.all(partitions.map((partition) => producer.send({ topic: 't', partition, key: prefix + partition, value })));
    written.push(...partitions.map((partition) => `${prefix}${partition}=${value}`));
  };
  for (const value of ['before', 'direct']) {
    await write('b', value);
    await write('a', value);
    // Each client connects to the two other nodes.
    await expect.poll(() => directCount, patience).toBeGreaterThanOrEqual(4);
    const expected = ['', '', 'b', 'a', 'a'].map((prefix) => written.filter((pair) => pair.startsWith(prefix)).sort());
    await expect.poll(() => received.map((pairs) => pairs()), patience).toEqual(expected);
    await table.ready();
    expect(Object.fromEntries(table)).toEqual({ a0: value, a1: value, a2: value });
  }
  const offsets = () => {
    filtered.requestProgress();
    return partitions.map((partition) => filtered.position('t', partition)?.offset);
  };
  await expect.poll(offsets, patience).toEqual([4, 4, 4]);
  await expect(visitor.table('t', { filter: { keys: ['b0'] } }).ready()).rejects.toMatchObject({ name: 'AuthorizationError' });
});
