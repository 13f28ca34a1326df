import { connect, type Client as Sdk } from '@millrace/client';
import type { TopicId } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as kafkaFetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { isolations } from '@millrace/protocol/proto/enums';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { recordsIn } from '../../support/gateway/transactional-batches.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';

// Reads from followers on three real nodes. Node N is in the rack "rack-N". The tests share one cluster and run in order.

let cluster: KafkaCluster;
let sdk: Sdk;
const subscribers: Client[] = [];

removeDirectoriesAfterwards();
beforeAll(async () => {
  const fewPartitions = ['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'];
  cluster = await KafkaCluster.start([...fewPartitions, '--auto-leader-rebalance-enable=false']);
  sdk = await connect(cluster.processes.gateways);
});
afterAll(async () => {
  await sdk?.destroy();
  killAll();
});

afterEach(async () => {
  for (const client of subscribers.splice(0)) client.close();
  if (cluster.running.includes(2)) await untilServedByFollower(false);
});

const metricOf = async (nodeId: number, name: string, label?: string) =>
  totalOf(`millrace_gateway_${name}`, await currentMetricsOf(cluster.processes.node(nodeId).url), label);
/** The number of feeds depends on the threads that the subscribers' connections were given. */
const untilServedByFollower = (isServed: boolean) =>
  eventually(async () => expect((await metricOf(2, 'follower_feeds')) > 0).toBe(isServed));
const untilValues = (client: Client, values: readonly string[]) => eventually(async () => expect(client.values).toEqual(values));

async function createTopic(name: string, configs: Readonly<Record<string, string>> = {}): Promise<TopicId> {
  return (await cluster.createTopic(name, [1, 2, 3], configs)).topicId;
}

async function write(topicId: TopicId, value: string, acks = -1, nodeId = 1): Promise<void> {
  const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value: Buffer.from(value) }]);
  const records = new Uint8Array(plan.size);
  plan.write(records, crc32c);
  const topicData = [{ topicId, partitionData: [{ index: 0, records }] }];
  const { responses } = await cluster.request(nodeId, produce, { transactionalId: null, acks, timeoutMs: 30_000, topicData });
  expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
}

/** A fetch from a consumer in node 2's rack, on a connection of its own. */
async function fetchFrom(nodeId: number, topicId: TopicId, fetchOffset = 0, fields: object = {}) {
  const socket = await KafkaSocket.open(cluster.addressOf(nodeId));
  const topics = [{ topicId, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] }];
  const { responses } = await socket.request(kafkaFetch, 17, { maxWaitMs: 0, minBytes: 1, rackId: 'rack-2', topics, ...fields });
  socket.close();
  const { records, ...rest } = responses[0]?.partitions[0] ?? {};
  return { ...rest, values: recordsIn(records ?? new Uint8Array(0)).map(({ value }) => value) };
}

const untilFetched = (expected: object, ...args: Parameters<typeof fetchFrom>) =>
  eventually(async () => expect(await fetchFrom(...args)).toMatchObject({ errorCode: 0, ...expected }));

async function subscribe(nodeId: number, topic: string, level: keyof typeof isolations, start = 'beginning') {
  const [host = '', port] = cluster.processes.addressesOf(nodeId).gateway.split(':');
  const client = await Client.open(Number(port), { host });
  subscribers.push(client);
  const request = { subscriptionId: 1, topic, start: { [start]: {} }, credit: 1 << 24, isolation: isolations[level] };
  expect((await client.request({ subscribe: request })).body).toBe('subscribe');
  return client;
}

async function replicaSize(nodeId: number, topic: string): Promise<number | undefined> {
  const { results } = await cluster.request(nodeId, describeLogDirs, { topics: [{ topic, partitions: [0] }] });
  return results[0]?.topics[0]?.partitions[0]?.partitionSize;
}

// This comes first, because later tests do make the follower read its segments.
test.each(['fsync', 'buffered'])(
  'a follower pushes new records of a %s topic without reading its segments',
  async (durability) => {
    const topicId = await createTopic(durability, { durability });
    const subscriber = await subscribe(2, durability, 'read_committed');
    await untilServedByFollower(true);
    const sizeOf = async (name: string) =>
      totalOf(`millrace_shard_${name}_bytes_total`, await currentMetricsOf(cluster.processes.node(2).url));
    const appendedBefore = await sizeOf('appended');
    // The larger ones are pushed by TypeScript, and together they wrap around the follower ring.
    const values = Array.from({ length: 100 }, (_, index) => String(index).padEnd(index % 10 === 0 ? 300_000 : 0));
    for (const [index, value] of values.entries()) {
      await write(topicId, value);
      await expect.poll(() => subscriber.values.length, { interval: 1, timeout: 30_000 }).toBe(index + 1);
    }
    expect(subscriber.values).toEqual(values);
    // A shard publishes its counters only every few seconds.
    await eventually(async () => expect(await sizeOf('appended')).toBeGreaterThan(appendedBefore + values.join('').length));
    expect(await sizeOf('read_copied')).toBe(0);
  },
);

test('a follower serves the routine fetches of its rack in native code, from memory', async () => {
  const topicId = await createTopic('native');
  await write(topicId, 'first');
  await untilFetched({ values: ['first'] }, 2, topicId);
  const counts = async () => {
    const metrics = await currentMetricsOf(cluster.processes.node(2).url);
    const names = ['gateway_kafka_fast_path_requests', 'gateway_kafka_follower_fetch_bytes', 'shard_read_copied_bytes'];
    return names.map((name) => totalOf(`millrace_${name}_total`, metrics));
  };
  await fetchFrom(2, topicId, 1);
  const [requests = 0, size = 0, copied] = await counts();
  for (let offset = 1; offset <= 20; offset++) {
    const [waiting, value] = [fetchFrom(2, topicId, offset, { maxWaitMs: 300_000 }), `${offset}`.padEnd(1000)];
    await write(topicId, value);
    expect(await waiting).toMatchObject({ errorCode: 0, preferredReadReplica: -1, values: [value] });
  }
  await eventually(async () => {
    const after = await counts();
    expect([(after[0] ?? 0) >= requests + 20, (after[1] ?? 0) > size + 20_000, after[2]]).toEqual([true, true, copied]);
  });
});

test('the leader sends a consumer to the follower in its rack, and serves all other consumers itself', async () => {
  const topicId = await createTopic('racks');
  await write(topicId, 'a');
  expect(await fetchFrom(1, topicId)).toMatchObject({ errorCode: 0, preferredReadReplica: 2, highWatermark: 1, values: [] });
  expect(await fetchFrom(1, topicId, 0, { rackId: 'rack-3' })).toMatchObject({ preferredReadReplica: 3, values: [] });
  for (const rackId of ['', 'rack-1', 'elsewhere'])
    expect(await fetchFrom(1, topicId, 0, { rackId })).toMatchObject({ preferredReadReplica: -1, values: ['a'] });
  await untilFetched({ preferredReadReplica: -1, values: ['a'] }, 2, topicId);
  expect(await fetchFrom(2, topicId, 0, { rackId: '' })).toMatchObject({ errorCode: kafkaErrors.NOT_LEADER_OR_FOLLOWER.code });
  expect(await metricOf(1, 'kafka_fetch_redirects_total', 'to="follower"')).toBe(2);
  expect(await metricOf(2, 'kafka_follower_fetch_bytes_total')).toBeGreaterThan(0);

  const waiting = fetchFrom(2, topicId, 1, { maxWaitMs: 300_000 });
  await eventually(async () => expect(await metricOf(2, 'delayed_fetches')).toBe(1));
  await write(topicId, 'b');
  expect(await waiting).toMatchObject({ values: ['b'], highWatermark: 2 });
});

test('only the leader reports that an offset is out of range', async () => {
  const topicId = await createTopic('range');
  await write(topicId, 'a');
  expect(await fetchFrom(2, topicId, 5)).toMatchObject({ errorCode: 0, preferredReadReplica: 1 });
  const outOfRange = { errorCode: kafkaErrors.OFFSET_OUT_OF_RANGE.code, preferredReadReplica: -1 };
  expect(await fetchFrom(1, topicId, 5)).toMatchObject(outOfRange);
});

test("subscribers are served from their node's follower, and one that starts at the end misses nothing and repeats nothing", async () => {
  const topicId = await createTopic('fan-out');
  const early = await subscribe(2, 'fan-out', 'read_uncommitted');
  await untilServedByFollower(true);
  const proxiedSize = () => metricOf(2, 'proxy_bytes_total', 'direction="received"');
  const [before, large] = [await proxiedSize(), 'x'.repeat(500_000)];
  await write(topicId, large);
  const late = await subscribe(2, 'fan-out', 'read_uncommitted', 'end');
  await write(topicId, 'b');
  await untilValues(early, [large, 'b']);
  await untilValues(late, ['b']);
  expect((await proxiedSize()) - before).toBeLessThan(large.length / 10);
});

test('a follower holds back an open transaction, and lists or drops an aborted one', async () => {
  const topic = 'transactions';
  const topicId = await createTopic(topic);
  const [committed, all] = [await subscribe(2, topic, 'read_committed'), await subscribe(2, topic, 'read_uncommitted')];
  await untilServedByFollower(true);
  const producer = sdk.producer({ transactionalId: topic });
  const aborted = producer.transaction(async (tx) => {
    await tx.send({ topic, value: 'aborted' });
    await write(topicId, 'plain');
    await untilValues(all, ['aborted', 'plain']);
    await untilFetched({ values: [], highWatermark: 2, lastStableOffset: 0 }, 2, topicId, 0, { isolationLevel: 1 });
    expect(committed.values).toEqual([]);
    throw new Error('abort it');
  });
  await expect(aborted).rejects.toThrow('abort it');
  await producer.transaction((tx) => tx.send({ topic, value: 'committed' }));
  await untilValues(committed, ['plain', 'committed']);
  await untilValues(await subscribe(2, topic, 'read_committed'), ['plain', 'committed']);
  const listed = { abortedTransactions: [{ firstOffset: 0 }], values: ['aborted', 'plain', 'committed'] };
  await untilFetched(listed, 2, topicId, 0, { isolationLevel: 1 });
});

test('readers continue when their follower moves to another shard, leaves the node and returns', async () => {
  const topic = 'moving';
  const topicId = await createTopic(topic);
  const cli = commandsAt(cluster.processes.node(2).gateway);
  const ofPartition = ['--partition', '0'];
  const subscriber = await subscribe(2, topic, 'read_committed');
  const values: string[] = [];
  const writeAndRead = async (isFollower: boolean) => {
    values.push(String(values.length));
    await write(topicId, values.at(-1) ?? '');
    await untilValues(subscriber, values);
    await untilServedByFollower(isFollower);
    await untilFetched(isFollower ? { values } : { preferredReadReplica: 1 }, 2, topicId);
  };
  await writeAndRead(true);
  for (const shard of ['0', '1', '0']) {
    await cli.out(['shard', 'move', topic, ...ofPartition, '--node', '2', '--to', shard]);
    await writeAndRead(true);
  }
  await cli.out(['reassignment', 'start', '--topic', topic, ...ofPartition, '--replicas', '1,3']);
  await writeAndRead(false);
  await cli.out(['reassignment', 'start', '--topic', topic, ...ofPartition, '--replicas', '1,2,3']);
  await writeAndRead(true);
});

test('a follower does not deliver a record that it stores until the record is committed', async () => {
  const topic = 'uncommitted';
  const topicId = await createTopic(topic, { 'min.insync.replicas': '3' });
  await write(topicId, 'a');
  const subscriber = await subscribe(2, topic, 'read_uncommitted');
  await cluster.kill(3);
  await cluster.untilPartition(topic, { isrNodes: [1, 2] });
  await write(topicId, 'b', 1);
  await eventually(async () => expect(await replicaSize(2, topic)).toBe(await replicaSize(1, topic)));
  await untilFetched({ values: ['a'], highWatermark: 1 }, 2, topicId);
  expect(await fetchFrom(2, topicId, 1, { maxWaitMs: 500 })).toMatchObject({ errorCode: 0, values: [] });
  await untilServedByFollower(true);
  expect(subscriber.values).toEqual(['a']);
  expect(await fetchFrom(1, topicId, 0, { rackId: 'rack-3' })).toMatchObject({ preferredReadReplica: -1, values: ['a'] });

  await cluster.restart(3);
  await untilValues(subscriber, ['a', 'b']);
  await untilFetched({ values: ['b'] }, 2, topicId, 1);
  await untilFetched({ preferredReadReplica: 3 }, 1, topicId, 0, { rackId: 'rack-3' });
});

test("subscribers on a follower continue through the leader's death", async () => {
  const topic = 'failover';
  const topicId = await createTopic(topic);
  const clients = [await subscribe(2, topic, 'read_uncommitted'), await subscribe(3, topic, 'read_committed')];
  await write(topicId, 'a');
  await cluster.kill(1);
  await sdk.producer().send({ topic, value: 'b' });
  for (const client of clients) await untilValues(client, ['a', 'b']);
  await cluster.restart(1);
});

test('without a controller, the leader serves consumers itself although a dead follower is still listed as in sync', async () => {
  const topic = 'no-quorum';
  const { topicId } = await cluster.createTopic(topic, [1, 2]);
  await write(topicId, 'a');
  await untilFetched({ preferredReadReplica: 2 }, 1, topicId);
  await cluster.kill(3);
  await cluster.kill(2);
  await untilFetched({ preferredReadReplica: -1, values: ['a'] }, 1, topicId);
});
