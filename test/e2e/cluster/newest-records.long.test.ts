import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { asText, consumeToEnd } from '../../support/history.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('history reads the partitions of other nodes, and waits for one that is offline', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const { gateway } = cluster.addressesOf(1);
  const [client, impatient] = await Promise.all([connect(gateway), connect(gateway, { requestTimeoutMs: 1000 })]);
  onTestFinished(async () => void (await Promise.all([client.destroy(), impatient.destroy()])));
  const producer = client.producer();
  const startMs = Date.now();
  for (const replicationFactor of [2, 1]) {
    const topic = `t${replicationFactor}`;
    await client.admin.createTopic(topic, { partitions: 6, replicationFactor });
    for (let n = 0; n < 600; n++)
      void producer.write({ topic, partition: n % 6, key: `k${n % 7}`, value: `${n}`, timestamp: startMs + n });
    await producer.flush();
    const consumed = await consumeToEnd(client, topic, { from: { last: 4 } });
    expect(consumed.map(({ value }) => value)).toEqual(['596', '597', '598', '599']);
    const { records } = await client.history(topic, { ...asText, filter: { keys: ['k0'] }, limit: 3 });
    expect(records.map(({ value }) => value)).toEqual(['581', '588', '595']);
  }
  await cluster.node(3).kill('SIGKILL');
  await expect(impatient.history('t1')).rejects.toMatchObject({ retriable: true });
  const waiting = client.history('t1', { ...asText, limit: 6 });
  await cluster.start(3);
  expect((await waiting).records.map(({ value }) => value).join()).toBe('594,595,596,597,598,599');
}, 120_000);
