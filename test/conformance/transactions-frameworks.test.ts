import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { Worker } from './connect-worker.js';
import { createTopic, kcat, kcatRead } from './kafka-clients.js';
import { Framework, killFrameworks } from './kafka-frameworks.js';
import { bootstrapOf, crashNode, transactionOptions } from './transaction-cluster.js';

// Exactly-once processing with Kafka Streams and Kafka Connect, on three nodes. kcat reads committed records by default.

const pollOptions = { timeout: 120_000, interval: 500 };
const testMsMax = 400_000;
const uncommitted = ['-X', 'isolation.level=read_uncommitted'];

let cluster: KafkaCluster;
let kafka: string;

removeDirectoriesAfterwards();
afterAll(killFrameworks);
afterAll(killAll);

beforeAll(async () => {
  cluster = await KafkaCluster.start(transactionOptions);
  kafka = bootstrapOf(cluster);
  const { gateway } = cluster.processes.node(1);
  for (const topic of ['values', 'counts']) await createTopic(gateway, topic, {}, 2);
  await cluster.createTopic('lines', [1, 2, 3]);
});

async function countOf(topic: string, ...more: readonly string[]): Promise<number> {
  return (await kcat(kafka, ['-C', '-t', topic, '-e', '-q', '-f', '.', '-X', 'fetch.wait.max.ms=10', ...more])).length;
}

/** Calls `feed` until the topic has records that are not committed, so that a kill is likely to interrupt a transaction. */
async function untilUncommitted(topic: string, feed: () => Promise<void>): Promise<void> {
  const committedBehind = async () => (await countOf(topic, ...uncommitted)) - (await countOf(topic));
  const before = await committedBehind();
  await expect.poll(() => feed().then(committedBehind), { ...pollOptions, interval: 10 }).toBeGreaterThan(before);
}

test(
  'Kafka Streams with exactly_once_v2 counts exactly, restoring from a compacted changelog after kills',
  async () => {
    const keys = Array.from({ length: 10 }, (_, number) => `value ${number}`);
    const settings = [
      ...['processing.guarantee=exactly_once_v2', 'commit.interval.ms=1000', 'transaction.timeout.ms=15000'],
      ...['topic.segment.ms=1000', 'topic.min.cleanable.dirty.ratio=0.01'],
    ];
    // The store is in memory and the directory is new, so every start restores all counts from the changelog.
    const start = async () => Framework.start('CountByValue.java', kafka, await newDirectory(), ...settings);
    let sentCount = 0;
    const send = async () => {
      await kcat(kafka, ['-P', '-t', 'values', '-X', 'enable.idempotence=true'], `${keys.join('\n')}\n`.repeat(20));
      sentCount += 20;
    };
    const caughtUp = () => expect.poll(() => countOf('counts'), pollOptions).toBeGreaterThanOrEqual(sentCount * keys.length);
    const changelogShare = async () => (await countOf('counting-counts-changelog')) / (sentCount * keys.length);

    let application = await start();
    await send().then(caughtUp);
    for (const nodeId of [1, 2]) {
      await expect.poll(() => send().then(caughtUp).then(changelogShare), pollOptions).toBeLessThan(0.5);
      await untilUncommitted('counts', send);
      await application.stop('SIGKILL');
      await send();
      application = await start();
      await caughtUp();
      await untilUncommitted('counts', send);
      await crashNode(cluster, nodeId, () => send().then(caughtUp));
    }
    await application.stop('SIGKILL');

    // The application emits every intermediate count, so each must be there once, in order.
    const records = await kcatRead(kafka, 'counts');
    const expected = Array.from({ length: sentCount }, (_, index) => index + 1);
    for (const key of keys)
      expect(records.filter((record) => record.key === key).map(({ payload }) => Number(payload))).toEqual(expected);
    expect(await countOf('counts', ...uncommitted)).toBeGreaterThan(records.length);
  },
  testMsMax,
);

test(
  'an exactly-once source connector writes every line once, while its worker and a node are killed',
  async () => {
    const file = join(await newDirectory(), 'source');
    await writeFile(file, '');
    const lines: string[] = [];
    const append = async () => {
      const more = Array.from({ length: 50 }, (_, index) => `line ${lines.length + index}`);
      lines.push(...more);
      await appendFile(file, `${more.join('\n')}\n`);
    };
    const caughtUp = () => expect.poll(() => countOf('lines'), pollOptions).toBeGreaterThanOrEqual(lines.length);
    const start = () => Worker.start(kafka, { 'exactly.once.source.support': 'enabled' }, 3);
    const source = {
      ...{ 'connector.class': 'FileStreamSource', file, topic: 'lines', 'exactly.once.support': 'required' },
      ...{ 'transaction.boundary': 'interval', 'transaction.boundary.interval.ms': '2000' },
    };
    const first = await start();
    await expect.poll(() => first.connect('source', source), pollOptions).toBeOneOf([200, 201]);
    await append().then(caughtUp);
    await untilUncommitted('lines', append);
    await first.kill();

    const second = await start();
    await append().then(caughtUp);
    await untilUncommitted('lines', append);
    await crashNode(cluster, 1, () => append().then(caughtUp));
    await second.kill();
    expect((await kcatRead(kafka, 'lines')).map(({ payload }) => payload)).toEqual(lines);
    expect(await countOf('lines', ...uncommitted)).toBeGreaterThan(lines.length);
  },
  testMsMax,
);
