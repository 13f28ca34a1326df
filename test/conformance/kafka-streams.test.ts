import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { createTopic, kcat, kcatRead } from './kafka-clients.js';
import { Framework, killFrameworks } from './kafka-frameworks.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';

// Kafka Streams uses a group with its own assignor, creates internal topics, and deletes records once it has read them.

removeDirectoriesAfterwards();
afterAll(killFrameworks);
afterAll(killKafkaTools);
afterAll(killAll);

const pollOptions = { timeout: 60_000, interval: 200 };
const values = Array.from({ length: 10 }, (_, number) => `value ${number}`);
const partitions = 4;
const options = ['--group-initial-rebalance-delay-ms', '0'];

async function startNodeWithTopics(data: string) {
  const node = await startNode(data, options);
  for (const topic of ['values', 'counts']) await createTopic(node.gateway, topic, {}, partitions);
  return node;
}

const startApplication = async (kafka: string) => Framework.start('CountByValue.java', kafka, await newDirectory());
const send = (kafka: string, times: number) => kcat(kafka, ['-P', '-t', 'values'], `${values.join('\n')}\n`.repeat(times));
const each = (count: unknown) => Object.fromEntries(values.map((value) => [value, count]));

/** Returns the latest count for each key. */
async function countsAt(kafka: string) {
  const records = await kcatRead(kafka, 'counts');
  return Object.fromEntries(records.map(({ key, payload }) => [key, Number(payload)]));
}

/** Returns the application's internal topics and their partition counts. */
async function internalTopics(kafka: string) {
  const { topics } = JSON.parse(await kcat(kafka, ['-L', '-J'])) as { topics: { topic: string; partitions: unknown[] }[] };
  return topics.filter(({ topic }) => topic.startsWith('counting-')).map(({ topic, partitions }) => [topic, partitions.length]);
}

const wantedTopics = [
  ['counting-by-value-repartition', partitions],
  ['counting-counts-changelog', partitions],
];

test('counts are restored from the changelog after an application restart, and survive a kill -9 of the node', async () => {
  const data = join(await newDirectory(), 'data');
  const first = await startNodeWithTopics(data);
  const kafka = first.kafka;
  const counts = () => countsAt(kafka);

  const application = await startApplication(kafka);
  await send(kafka, 100);
  await expect.poll(counts, pollOptions).toEqual(each(100));
  expect(await internalTopics(kafka)).toEqual(wantedTopics);
  const beginning = async () => {
    const queries = [0, 1, 2, 3].flatMap((partition) => ['-t', `counting-by-value-repartition:${partition}:-2`]);
    return [...(await kcat(kafka, ['-Q', ...queries])).matchAll(/offset (\d+)/g)].reduce((sum, [, at]) => sum + Number(at), 0);
  };
  await expect.poll(beginning, pollOptions).toBe(100 * values.length);
  await application.stop('SIGTERM');

  const next = await startApplication(kafka);
  await send(kafka, 100);
  await expect.poll(counts, pollOptions).toEqual(each(200));

  await first.kill('SIGKILL');
  const second = await startNode(data, [...options, '--kafka', kafka]);
  await send(kafka, 100);
  // Records that were counted but not committed may be counted again.
  const reached = Object.fromEntries(values.map((value) => [value, expect.toSatisfy((count: number) => count >= 300)]));
  await expect.poll(counts, pollOptions).toEqual(reached);
  await next.stop('SIGTERM');
  await second.kill('SIGKILL');
});

test('kafka-streams-application-reset makes an application start from scratch', async () => {
  const node = await startNodeWithTopics(join(await newDirectory(), 'data'));
  const tools = new KafkaTools(node.kafka);
  const reset = ['--application-id', 'counting', '--input-topics', 'values'];
  const application = await startApplication(node.kafka);
  await send(node.kafka, 100);
  await expect.poll(() => countsAt(node.kafka), pollOptions).toEqual(each(100));
  expect(await tools.expectFailure('kafka-streams-application-reset', reset)).toMatch(/still active/);
  await application.stop('SIGTERM');

  // A Streams application does not leave its group on shutdown, hence --force.
  const planned = await tools.expectSuccess('kafka-streams-application-reset', [...reset, '--force', '--dry-run']);
  for (const [topic] of wantedTopics) expect(planned).toContain(topic);
  expect(await internalTopics(node.kafka)).toEqual(wantedTopics);
  await tools.expectSuccess('kafka-streams-application-reset', reset);
  expect(await internalTopics(node.kafka)).toEqual([]);

  // The application emits every intermediate count, so all of them appear a second time, starting from 1.
  const next = await startApplication(node.kafka);
  await expect.poll(async () => (await kcatRead(node.kafka, 'counts')).length, pollOptions).toBe(2 * 100 * values.length);
  expect(await countsAt(node.kafka)).toEqual(each(100));
  expect(await internalTopics(node.kafka)).toEqual(wantedTopics);
  await next.stop('SIGTERM');
  await node.kill('SIGKILL');
});
