import { statSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { freeze } from '../support/freeze.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { java } from './client-libraries.js';
import { createTopic, newNode } from './kafka-clients.js';
import { Wiretap } from './wiretap.js';

// How Kafka's Java consumer uses leader epochs and fetch sessions. Each test has its own nodes and JVMs.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killDrivers);

const { open } = java;

test('anomaly 28: after a broker restart, a consumer validates its position by leader epoch and continues', async () => {
  const wiretap = await Wiretap.open();
  const data = join(await newDirectory(), 'data');
  const options = ['--kafka-advertised', wiretap.address, '--group-initial-rebalance-delay-ms', '0'];
  const first = await startNode(data, options);
  wiretap.target = first.kafka;
  await createTopic(first.gateway, 'epochs');
  const java = await open(wiretap.address);
  const send = (value: string) =>
    java.call('produce', { topic: 'epochs', partition: 0, records: [{ timestamp: 1, key: null, value, headers: [] }] });
  const values = async () => (await java.call<{ readonly values: readonly string[] }>('member', { member: 'reader' })).values;
  await java.call('join', { member: 'reader', group: 'epochs', topic: 'epochs', sessionMs: 20_000 });
  await send('before');
  await expect.poll(values, { timeout: 30_000 }).toEqual(['before']);
  expect(wiretap.requestedApiKeys).not.toContain(offsetForLeaderEpoch.key);
  await first.kill('SIGKILL');
  const second = await startNode(data, [...options, '--kafka', first.kafka]);
  await send('after');
  await expect.poll(values, { timeout: 30_000 }).toEqual(['before', 'after']);
  expect(wiretap.requestedApiKeys).toContain(offsetForLeaderEpoch.key);
  wiretap.close();
  await second.kill('SIGKILL');
});

test('anomaly 28: a consumer that read records lost from the log rewinds to the divergence point and skips nothing', async () => {
  const [data, lost] = [join(await newDirectory(), 'data'), join(await newDirectory(), 'data')];
  const of = { topic: 'parted', partition: 0 };
  const send = (java: Driver, ...values: readonly string[]) =>
    java.call('produce', { ...of, records: values.map((value) => ({ timestamp: 1, key: null, value, headers: [] })) });
  const first = await startNode(lost);
  await createTopic(first.gateway, of.topic);
  const before = await open(first.kafka);
  await send(before, 'kept');
  // Simulate a power failure on an unsynced topic: copy the directory now, so that later writes of this epoch are lost.
  await freeze(first.pid);
  await cp(lost, data, { recursive: true, filter: (path) => !statSync(path).isSocket() });
  process.kill(first.pid, 'SIGCONT');
  await send(before, 'lost', 'lost too');
  expect(await before.call('read', { ...of, from: 'epoch', at: 1 })).toMatchObject([{ value: 'lost' }, { value: 'lost too' }]);
  await first.kill('SIGKILL');
  const second = await startNode(data);
  const after = await open(second.kafka);
  await send(after, 'a', 'b', 'c');
  const read = await after.call('read', { ...of, from: 'epoch', at: 3 });
  expect(read).toMatchObject([{ offset: 1, value: 'a' }, { value: 'b' }, { value: 'c' }]);
  await second.kill('SIGKILL');
});

test('reads many partitions in one incremental fetch session', async () => {
  const tap = await Wiretap.open();
  const tapped = await newNode(['--kafka-advertised', tap.address]);
  tap.target = tapped.kafka;
  const [partitions, rounds] = [60, 5];
  await createTopic(tapped.gateway, 'wide', {}, partitions);
  const reader = await open(tap.address);
  const values = Array.from({ length: partitions * rounds }, (_, index) => `${index}`);
  // Each response holds only a few partitions, so the others must be served in rotation.
  const read = reader.call<readonly string[]>('drain', { topic: 'wide', count: values.length, fetchSizeMax: 2000 });
  const client = await connect(tapped.gateway);
  const producer = client.producer();
  for (let round = 0; round < rounds; round++) {
    const own = values.slice(round * partitions, (round + 1) * partitions);
    await Promise.all(own.map((value, partition) => producer.send({ topic: 'wide', partition, value })));
  }
  expect([...(await read)].sort()).toEqual([...values].sort());
  await client.close();
  tap.close();
  const fetches = tap.of(fetch);
  const named = fetches.map(({ topics }) => topics.reduce((sum, each) => sum + each.partitions.length, 0));
  expect(fetches.filter(({ sessionEpoch }) => sessionEpoch === 0)).toHaveLength(1);
  expect(Math.max(...fetches.map(({ sessionEpoch }) => sessionEpoch))).toBeGreaterThan(1);
  expect(named[0]).toBe(partitions);
  // Each record changes a partition's fetch offset once, and a partition with buffered data is removed from the session and
  // added again.
  expect(named.reduce((sum, count) => sum + count, 0)).toBeLessThan(partitions * (2 * rounds + 1));
});
