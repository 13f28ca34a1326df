import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/configs';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { RawProducer } from '../support/kafka/transactions.js';
import { killAll } from '../support/node-process.mjs';
import { openJava } from './java.js';
import { createTopic, kcat } from './kafka-clients.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';
import { bootstrapOf, crashNode } from './transaction-cluster.js';

// Kafka's share consumer and its tools for share groups, on three nodes. Each test's group has the name of its topic.

interface Polled {
  readonly value: string;
  readonly partition: number;
  readonly deliveryCount: number;
}

const explicit = { 'share.acknowledgement.mode': 'explicit' };
const pollOptions = { timeout: 100_000, interval: 10 };

let cluster: KafkaCluster;
let kafka: string;

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);
afterEach(killDrivers);

beforeAll(async () => {
  cluster = await KafkaCluster.start([
    ...['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '1'],
    ...['--group-share-heartbeat-interval-ms', '500', '--group-share-session-timeout-ms', '10000'],
    ...['--group-share-min-record-lock-duration-ms', '1000'],
  ]);
  kafka = bootstrapOf(cluster);
});

async function newQueue(name: string, partitions: number, groupConfigs: Readonly<Record<string, string>> = {}): Promise<void> {
  await createTopic(cluster.processes.node(1).gateway, name, {}, partitions);
  const all = Object.entries({ 'share.auto.offset.reset': 'earliest', ...groupConfigs });
  const resources = [
    { resourceType: 32, resourceName: name, configs: all.map(([name, value]) => ({ name, configOperation: 0, value })) },
  ];
  expect((await cluster.request(1, incrementalAlterConfigs, { resources, validateOnly: false })).responses).toMatchObject([
    { errorCode: 0 },
  ]);
  await cluster.untilMetadataApplied();
}

const send = (topic: string, values: readonly string[], ...options: readonly string[]) =>
  kcat(kafka, ['-P', '-t', topic, '-X', 'enable.idempotence=true', '-X', 'linger.ms=200', ...options], `${values.join('\n')}\n`);

async function openConsumer(topic: string, config: object = {}): Promise<Driver> {
  const driver = await openJava('ShareConsumer', kafka);
  await driver.call('open', { group: topic, topic, config });
  return driver;
}

/** Polls until there are records, and returns each as VALUE/DELIVERY_COUNT. */
async function next(driver: Driver): Promise<readonly string[]> {
  for (let count = 0; count < 300; count++) {
    const records = await driver.call<readonly Polled[]>('poll');
    if (records.length > 0) return records.map(({ value, deliveryCount }) => `${value}/${deliveryCount}`);
  }
  return [];
}

test('a consumer accepts, releases, rejects and renews, and loses an expired lock', async () => {
  await newQueue('outcomes', 1, { 'share.record.lock.duration.ms': '4000', 'share.delivery.count.limit': '3' });
  await send('outcomes', ['a', 'b', 'c'], '-z', 'zstd');
  const [consumer, second] = await Promise.all([openConsumer('outcomes', explicit), openConsumer('outcomes', explicit)]);
  expect(await next(consumer)).toEqual(['a/1', 'b/1', 'c/1']);
  expect(await consumer.call('acknowledge', { a: 'ACCEPT', b: 'RELEASE', c: 'REJECT' })).toEqual({ 0: 'ok' });
  expect(await next(consumer)).toEqual(['b/2']);
  expect(await consumer.call('acknowledge', { b: 'RENEW' })).toEqual({ 0: 'ok' });
  expect(await next(consumer)).toEqual(['b/2']);

  // After a poll has timed out, the client may go on fetching in the background, and would then take the record again itself.
  const resume = consumer.pause();
  expect(await next(second)).toEqual(['b/3']);
  resume();
  expect(await consumer.call('acknowledge', { b: 'ACCEPT' })).toEqual({ 0: 'InvalidRecordStateException' });
  await consumer.call('close');
  expect(await second.call('acknowledge', { b: 'RELEASE' })).toEqual({ 0: 'ok' });
  await send('outcomes', ['d']);
  expect(await next(second)).toEqual(['d/1']);
});

test('a committed group skips aborted transactions, and `record_limit` splits a batch', async () => {
  await newQueue('committed', 1, { 'share.isolation.level': 'read_committed' });
  const target = { name: 'committed', leader: (await cluster.partitionOf('committed'))?.leaderId ?? -1 };
  const producer = await RawProducer.start(cluster, 'producer', 'KIP-890');
  for (const [letter, outcome] of [
    ['x', 'abort'],
    ['a', 'commit'],
    ['y', 'abort'],
  ] as const) {
    await producer.write(letter.charCodeAt(0), target);
    await producer.end(outcome);
  }
  await send('committed', ['b', 'c', 'd', 'e']);
  const consumer = await openConsumer('committed', { 'share.acquire.mode': 'record_limit', 'max.poll.records': 2 });
  const polls: (readonly string[])[] = [];
  while (polls.flat().length < 5 && polls.length < 5) polls.push(await next(consumer));
  expect(polls.flat()).toEqual(['a/1', 'b/1', 'c/1', 'd/1', 'e/1']);
  expect(Math.max(...polls.map(({ length }) => length))).toBe(2);
});

test('kafka-share-groups lists, describes, resets and deletes a group of kafka-console-share-consumer', async () => {
  await newQueue('tools', 1);
  await send('tools', ['a', 'b', 'c']);
  const tools = new KafkaTools(kafka);
  const run = (...args: readonly string[]) => tools.expectSuccess('kafka-share-groups', args);
  const group = ['--group', 'tools'];
  const consume = (count: number) =>
    tools.expectSuccess('kafka-console-share-consumer', [...group, '--topic', 'tools', '--max-messages', `${count}`]);
  expect(await consume(3)).toBe('a\nb\nc\n');
  await send('tools', ['d']);
  expect(await run('--describe', ...group)).toMatch(/tools +tools +0 +3 +1\s/);
  const reset = ['--reset-offsets', ...group, '--topic', 'tools', '--to-earliest', '--execute'];
  expect(await run(...reset)).toMatch(/tools +tools +0 +0\s/);

  const consumer = await openConsumer('tools', explicit);
  expect(await next(consumer)).toEqual(['a/1', 'b/1', 'c/1', 'd/1']);
  expect(await run('--list', '--state')).toMatch(/tools +Stable/);
  expect(await run('--describe', ...group, '--members')).toMatch(/tools +\S+ +\/127\.\S+ +\S+ +1 +tools:0/);
  const { out, errors } = await tools.run('kafka-share-groups', reset);
  expect(out + errors).toMatch(/not empty/i);
  await consumer.call('close');
  expect(await run('--delete-offsets', ...group, '--topic', 'tools')).toMatch(/tools +Successful/);
  expect(await run('--delete', ...group)).toMatch(/was successful/);
  expect(await run('--list')).not.toMatch(/tools/);
});

test('while consumers and nodes are killed, every record is delivered and none again once its acceptance has succeeded', async () => {
  const partitions = [0, 1];
  await newQueue('kills', partitions.length, { 'share.delivery.count.limit': '10' });
  const written: string[] = [];
  const delivered = new Set<string>();
  const accepted = new Set<string>();
  const violations: string[] = [];
  const work = async (driver: Driver) => {
    while (!driver.hasExited) {
      const records = await driver.call<readonly Polled[]>('poll');
      for (const { value } of records) {
        if (accepted.has(value)) violations.push(`${value} was delivered after it had been accepted`);
        delivered.add(value);
      }
      // Every tenth record needs a second delivery.
      const isAccepted = ({ value, deliveryCount }: Polled) => deliveryCount > 1 || !value.endsWith('0');
      const types = Object.fromEntries(records.map((each) => [each.value, isAccepted(each) ? 'ACCEPT' : 'RELEASE']));
      const outcomes = await driver.call<Readonly<Record<number, string>>>('acknowledge', types);
      for (const { value } of records.filter((each) => isAccepted(each) && outcomes[each.partition] === 'ok')) {
        if (accepted.has(value)) violations.push(`${value} was accepted twice`);
        accepted.add(value);
      }
    }
  };
  const start = async () => {
    const driver = await openConsumer('kills', { ...explicit, 'share.acquire.mode': 'record_limit', 'max.poll.records': 5 });
    work(driver).catch((error) => driver.hasExited || violations.push(String(error)));
    return driver;
  };
  /** Writes more records, and returns while the consumers are in the middle of them. */
  const progress = async () => {
    const before = accepted.size;
    for (const partition of partitions) {
      const values = Array.from({ length: 1000 }, (_, index) => String(written.length + index));
      await send('kills', values, '-p', `${partition}`, '-X', 'batch.num.messages=20');
      written.push(...values);
    }
    await expect.poll(() => accepted.size, pollOptions).toBeGreaterThan(before + 100);
  };
  const drivers = await Promise.all([start(), start(), start()]);
  for (const nodeId of cluster.processes.nodeIds) {
    await progress();
    await crashNode(cluster, nodeId, async () => {
      await progress();
      await drivers.shift()?.kill();
      drivers.push(await start());
    });
  }
  await expect.poll(() => written.filter((value) => !delivered.has(value)).length, pollOptions).toBe(0);
  const describe = () => new KafkaTools(kafka).expectSuccess('kafka-share-groups', ['--describe', '--group', 'kills']);
  await expect.poll(describe, pollOptions).toMatch(/kills +kills +0 +6000 +0\s+kills +kills +1 +6000 +0\s/);
  expect(violations).toEqual([]);
  // The others were accepted by a request whose response was lost in a kill.
  expect(accepted.size).toBeGreaterThan(written.length - 200);
}, 400_000);
