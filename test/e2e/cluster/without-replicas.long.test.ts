// Five nodes, and topics with one to three replicas. Node 5 is drained first, so it has no replica of any topic, not even of an
// internal one.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { describeProducers } from '@millrace/protocol/kafka/schema/transaction-admin';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, linesOf } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { killWorkers, startWorker } from '../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { holdOpen } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killWorkers);

const patience = { timeout: 90_000, interval: 500 };
const topics = ['rf1', 'rf2', 'rf3'];
const partitions = [0, 1, 2, 3];
const hourAgoMs = Date.now() - 3_600_000;
let cluster: ProcessCluster;
let client: Client;
const rest = (path: string, init?: RequestInit) => fetch(`${cluster.node(5).url}${path}`, init);
const json = async (path: string) => (await rest(`/api/v1/${path}`)).json();

beforeAll(async () => {
  const options = ['--offsets-topic-num-partitions', '8', '--transaction-state-log-num-partitions', '2'];
  cluster = await ProcessCluster.start(await newDirectory(), { size: 5, votersCount: 3, options });
  expect((await rest('/api/v1/cluster/nodes/5/drain', { method: 'PUT' })).status).toBe(202);
  client = await connect(cluster.node(5).gateway, { directConnections: false });
  const producer = client.producer();
  for (const [index, topic] of topics.entries()) {
    await client.admin.createTopic(topic, { partitions: partitions.length, replicationFactor: index + 1 });
    for (const timestamp of [hourAgoMs, Date.now()])
      await Promise.all(
        partitions.map((partition) => producer.send({ topic, partition, key: `k${partition}`, value: 'v', timestamp })),
      );
  }
  return () => client.destroy();
}, 240_000);

test.for(topics)('a node without replicas serves the records, latest values and offsets of %s', async (topic) => {
  const ends = partitions.map(() => ({ highWatermark: 2 }));
  expect(await json(`topics/${topic}`)).toMatchObject({ partitions: ends });
  expect(await json(`topics/${topic}/partitions/3/records?offset=0`)).toMatchObject({
    records: [{ key: { text: 'k3' } }, { key: { text: 'k3' } }],
  });
  expect(await json(`topics/${topic}/latest?key=k2`)).toMatchObject({ partition: 2, offset: 1 });
  const filtered = client.consumer({ topics: [topic], from: 'beginning', filter: { keys: ['k1'] } });
  expect((await filtered[Symbol.asyncIterator]().next()).value).toMatchObject({ partition: 1, offset: 0 });
  await filtered.close();
  await client.admin.resetGroupOffsets(`reset-${topic}`, { to: 'earliest', topics: [{ topic }] });
  expect(await json(`groups/reset-${topic}`)).toMatchObject({ partitions: partitions.map(() => ({ lag: 2 })) });
});

test('a node without replicas serves transactions, queues with dead letters, schemas and its status', async () => {
  await client.admin.createTopic('jobs', { partitions: 1, replicationFactor: 1 });
  await client.admin.createTopic('dlq.jobs', { partitions: 1, replicationFactor: 2 });
  const held = await holdOpen(client.producer({ transactionalId: 'open' }), [{ topic: 'jobs', value: 'job' }]);
  expect(await json('transactions')).toMatchObject({
    transactions: [{ transactionalId: 'open', partitions: [{ topic: 'jobs' }] }],
  });
  await held.commit();
  await client.admin.commitOffsets('at-marker', [{ topic: 'jobs', partition: 0, offset: 1 }]);
  const queue = client.queue({ group: 'workers', topics: ['jobs'], from: 'beginning', deadLetterTopic: 'dlq.jobs' });
  await (await queue[Symbol.asyncIterator]().next()).value.reject();
  await expect.poll(() => json('topics/dlq.jobs'), patience).toMatchObject({ partitions: [{ highWatermark: 1 }] });
  await queue.close();

  const cli = commandsAt(cluster.node(5).gateway);
  await cli.out(['schema', 'register', 'jobs-value'], '"int"');
  expect(await (await rest('/registry/subjects')).json()).toEqual(['jobs-value']);
  expect(linesOf(await cli.out(['consume', 'rf2', '--from', 'beginning', '--max', '8']))).toHaveLength(8);
  expect((await rest('/readyz')).status).toBe(200);
  expect(await json('cluster')).toMatchObject({ nodes: [{}, {}, {}, {}, { replicas: 0 }], counts: { offline: 0 } });

  const kafka = await KafkaSocket.open(cluster.node(5).kafka);
  expect(await kafka.request(describeLogDirs, 4, { topics: null })).toMatchObject({ results: [{ errorCode: 0, topics: [] }] });
  const producers = await kafka.request(describeProducers, 0, { topics: [{ name: 'rf1', partitionIndexes: [0] }] });
  expect(producers.topics[0]?.partitions[0]?.errorCode).toBe(kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
  kafka.close();
}, 180_000);

test('a node without replicas serves a Connect worker', async () => {
  const directory = await newDirectory();
  const file = join(directory, 'copy.txt');
  const worker = await startWorker(cluster.node(5).gateway, { args: ['--allow-path', directory] });
  await worker.put('copy', { 'connector.class': 'file-sink', topics: 'rf2', file });
  await expect.poll(() => readFile(file, 'utf8').catch(() => ''), patience).toBe('v\n'.repeat(8));
  await killWorkers();
}, 180_000);

/** For each series, its values on all of these nodes. */
async function scrape(nodeIds: readonly number[]): Promise<(series: string) => readonly number[]> {
  const all = await Promise.all(nodeIds.map((nodeId) => metricsOf(cluster.node(nodeId).url)));
  return (series) => all.flatMap((metrics) => metrics.get(`millrace_group_lag_${series}`) ?? []);
}

test("exactly one node reports each group's lag, and none does while one of its partitions is offline", async () => {
  const groups = Array.from({ length: 8 }, (_, index) => `g${index}`);
  const offsets = (index: number) =>
    topics.flatMap((topic) => partitions.map((partition) => ({ topic, partition, offset: index % 3 })));
  await Promise.all(groups.map((group, index) => client.admin.commitOffsets(group, offsets(index))));
  const lagsOn = async (nodeIds: readonly number[], topic: string) => {
    const valuesOf = await scrape(nodeIds);
    return groups.map((group) => {
      const labels = `{group="${group}",topic="${topic}"}`;
      return {
        records: valuesOf(`records${labels}`),
        hours: valuesOf(`seconds${labels}`).map((seconds) => Math.floor(seconds / 3600)),
      };
    });
  };
  const expected = groups.map((_, index) => ({ records: [4 * (2 - (index % 3))], hours: [index % 3 === 0 ? 1 : 0] }));
  for (const topic of topics) await expect.poll(() => lagsOn(cluster.nodeIds, topic), patience).toEqual(expected);
  const atMarker = async () => (await scrape(cluster.nodeIds))('seconds{group="at-marker",topic="jobs"}');
  await expect.poll(atMarker, patience).toEqual([0]);

  // Node 4 coordinates some of the groups, and has the only replica of one partition of rf1.
  await cluster.node(4).kill('SIGKILL');
  const running = [1, 2, 3, 5];
  await expect.poll(() => lagsOn(running, 'rf1'), patience).toEqual(groups.map(() => ({ records: [], hours: [] })));
  for (const topic of ['rf2', 'rf3']) await expect.poll(() => lagsOn(running, topic), patience).toEqual(expected);
  const missing = (await scrape(running))('missing_series{reason="no-leader"}');
  expect(missing.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(groups.length);
  await cluster.start(4);
  await expect.poll(() => lagsOn(cluster.nodeIds, 'rf1'), patience).toEqual(expected);
}, 400_000);
