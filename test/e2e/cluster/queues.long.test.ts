import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { type Client, connect, text } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let client: Client;
const clients: Client[] = [];
const patience = { timeout: 60_000, interval: 20 };

async function connectTo(gateways: readonly string[]): Promise<Client> {
  const connected = await connect(gateways, { reconnect: { maxMs: 200 } });
  clients.push(connected);
  return connected;
}

beforeAll(async () => {
  const queues = ['--group-share-record-lock-duration-ms', '4000', '--group-share-delivery-count-limit', '10'];
  cluster = await ProcessCluster.start(await newDirectory(), { options: [...smallInternalTopics, ...queues] });
  client = await connectTo(cluster.gateways);
}, 60_000);

afterAll(async () => {
  await Promise.all(clients.map((each) => each.destroy()));
  killAll();
});

const queueOf = (member: Client, name: string, options: { onError?: () => void } = {}) =>
  member.queue({ group: name, topics: [name], from: 'beginning', prefetch: 3, valueDeserializer: text.deserialize, ...options });

async function untilInSync(name: string): Promise<void> {
  const counts = async (topic: string) =>
    new Set((await client.admin.describeTopic(topic)).partitions.map(({ inSyncReplicas }) => inSyncReplicas.length));
  for (const topic of [name, '__consumer_offsets']) await expect.poll(() => counts(topic), patience).toEqual(new Set([3]));
}

test('/metrics reports the unfinished records of a queue as its lag', async () => {
  await client.admin.createTopic('lagging', { partitions: 1 });
  const producer = client.producer();
  await Promise.all([...'abcde'].map((value) => producer.send({ topic: 'lagging', value })));
  const queue = queueOf(client, 'lagging');
  for await (const job of queue) {
    if (job.value !== 'a') await job.acknowledge();
    if (job.value === 'c') break;
  }
  await queue.close();
  const { coordinatorId } = await client.admin.describeGroup('lagging');
  const series = 'millrace_group_lag_records{group="lagging",topic="lagging"}';
  await expect.poll(async () => (await metricsOf(cluster.node(coordinatorId).url)).get(series), patience).toBe(3);
}, 90_000);

test('/metrics counts the records that a queue skips, by group and topic', async () => {
  const { partitions } = await client.admin.createTopic('skipping', { partitions: 1 });
  await client.producer().send({ topic: 'skipping', value: 'job' });
  const queue = queueOf(client, 'skipping');
  await (await queue[Symbol.asyncIterator]().next()).value.reject();
  await queue.close();
  const leader = cluster.node(partitions[0]?.replicas[0] ?? 0);
  const series = 'millrace_share_group_skipped_records_total{group="skipping",topic="skipping",reason="rejected"}';
  await expect.poll(async () => (await metricsOf(leader.url)).get(series), patience).toBe(1);
  expect(leader.log.join()).toContain('a share group skipped records that a member rejected');
}, 90_000);

test('postponed and archiving records survive a crash of every node', async () => {
  await client.admin.createTopic('stored', { partitions: 1 });
  await client.admin.alterGroupConfigs('stored', { 'errors.deadletterqueue.topic.name': 'dlq.stored' });
  const producer = client.producer();
  await Promise.all(['tomorrow', 'soon', 'rejected'].map((value) => producer.send({ topic: 'stored', value })));
  const queue = queueOf(client, 'stored');
  const next = async () => (await queue[Symbol.asyncIterator]().next()).value;
  const [tomorrow, soon, rejected] = [await next(), await next(), await next()];
  await Promise.all([tomorrow.release({ delayMs: 86_400_000 }), soon.release({ delayMs: 5000 }), rejected.reject()]);
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId)));
  await untilInSync('stored');
  const again = await next();
  expect(again).toMatchObject({ value: 'soon', deliveryCount: 2 });
  await again.acknowledge();
  const partition = async () => (await client.admin.describeGroup('stored')).partitions[0];
  expect(await partition()).toMatchObject({ lag: 2, postponed: 1, archiving: 1 });
  await client.admin.createTopic('dlq.stored', { configs: { 'errors.deadletterqueue.group.enable': 'true' } });
  await expect.poll(partition, patience).toMatchObject({ lag: 1, postponed: 1, archiving: 0 });
  expect([...(await fetch(client, { topic: 'dlq.stored', partition: 0, offset: 0 })).records]).toHaveLength(1);
  await queue.close();
}, 120_000);

test('a member keeps its record when its node shuts down, and acknowledges it through another', async () => {
  const { partitions } = await client.admin.createTopic('kept', { partitions: 1 });
  await client.producer().send({ topic: 'kept', value: 'job' });
  const [nodeId = 0, otherId = 0] = cluster.nodeIds.filter((each) => each !== partitions[0]?.replicas[0]);
  const member = await connectTo([nodeId, otherId].map((each) => cluster.addressesOf(each).gateway));
  const queue = queueOf(member, 'kept');
  for await (const job of queue) {
    const stopped = cluster.node(nodeId).kill('SIGTERM');
    // Renewing fails if the record has been released.
    while (!(await Promise.race([stopped.then(() => true), setTimeout(100, false)]))) await job.renew();
    await job.acknowledge();
    break;
  }
  await queue.close();
  await cluster.start(nodeId);
  await untilInSync('kept');
}, 90_000);

test('a member keeps its record when it moves away from a node that is still running', async ({ onTestFinished }) => {
  await client.admin.createTopic('moved', { partitions: 1 });
  await client.admin.alterGroupConfigs('moved', { 'share.record.lock.duration.ms': '60000' });
  await client.producer().send({ topic: 'moved', value: 'job' });
  const [nodeId = 0, otherId = 0] = cluster.nodeIds;
  const { hostname, port } = new URL(cluster.node(nodeId).url);
  let dropsResponses = false;
  const closes: Promise<unknown>[] = [];
  const relay = createServer((socket) => {
    const upstream = createConnection(Number(port), hostname);
    for (const each of [socket, upstream]) each.on('error', () => undefined);
    socket.pipe(upstream).on('data', (bytes) => dropsResponses || socket.write(bytes));
    closes.push(new Promise((resolve) => upstream.on('close', resolve)));
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const member = await connectTo([`127.0.0.1:${(relay.address() as AddressInfo).port}`, cluster.addressesOf(otherId).gateway]);
  const queue = member.queue({ group: 'moved', topics: ['moved'], from: 'beginning', sessionTimeoutMs: 60_000 });
  const job = (await queue[Symbol.asyncIterator]().next()).value;
  expect(member.nodeId).toBe(nodeId);
  dropsResponses = true;
  await expect.poll(() => member.nodeId, patience).toBe(otherId);
  await closes[0];
  await expect.poll(async () => (await client.admin.describeGroup('moved')).members, patience).toEqual([]);
  await job.acknowledge();
  await queue.close();
}, 90_000);

test('while each node is killed in turn, every record is processed, and none after its acknowledgement has succeeded', async () => {
  await client.admin.createTopic('killed', { partitions: 2 });
  const [processed, acknowledged, violations] = [new Set<unknown>(), new Set<unknown>(), [] as string[]];
  const { gateways } = cluster;
  const members = await Promise.all(gateways.map((_, at) => connectTo([...gateways.slice(at), ...gateways.slice(0, at)])));
  // An acknowledgement fails when its partition has a new leader. Without `onError`, awaiting it would end the run.
  const queues = members.map((member) => queueOf(member, 'killed', { onError: () => undefined }));
  const runs = queues.map((queue) =>
    queue.run({
      concurrency: 4,
      eachMessage: async (job) => {
        if (acknowledged.has(job.value)) violations.push(`${job.value} was delivered after it had been acknowledged`);
        await setTimeout(5);
        if (job.value?.endsWith('0') && job.deliveryCount === 1) return job.release();
        processed.add(job.value);
        await job.acknowledge();
        if (acknowledged.has(job.value)) violations.push(`${job.value} was acknowledged twice`);
        acknowledged.add(job.value);
      },
    }),
  );
  const producer = client.producer();
  let writtenCount = 0;
  /** Writes more records, and returns while the members are in the middle of them. */
  const progress = async () => {
    const before = acknowledged.size;
    const send = () => producer.send({ topic: 'killed', partition: writtenCount % 2, value: String(writtenCount++) });
    await Promise.all(Array.from({ length: 300 }, send));
    await expect.poll(() => acknowledged.size, patience).toBeGreaterThan(before + 50);
  };
  for (const nodeId of cluster.nodeIds) {
    await progress();
    await cluster.node(nodeId).kill('SIGKILL');
    await progress();
    await cluster.start(nodeId);
    await untilInSync('killed');
  }
  const lags = async () => (await client.admin.describeGroup('killed')).partitions.map(({ lag }) => lag);
  await expect.poll(lags, patience).toEqual([0, 0]);
  await Promise.all([...queues.map((queue) => queue.close()), ...runs]);
  expect([processed.size, violations]).toEqual([writtenCount, []]);
}, 200_000);
