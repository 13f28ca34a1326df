import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, test } from 'vitest';
import { killWorkers, type RunningWorker, startWorker, testPlugin } from '../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();

const patience = { timeout: 40_000, interval: 50 };
const limit = 'consumer.override.max.poll.interval.ms';
const config = { 'connector.class': 'stuck-sink', topics: 'orders', [limit]: 500 };
let worker: RunningWorker;

beforeAll(async () => {
  const { gateway } = await startNode(await newDirectory(), smallInternalTopics);
  const client = await connect(gateway);
  await client.admin.createTopic('orders', { partitions: 2 });
  for (const partition of [0, 1]) await client.producer().send({ topic: 'orders', partition, value: `${partition}` });
  await client.close();
  worker = await startWorker(gateway, { args: ['--plugin', join(testPlugin, 'stuck-sink.mjs')] });
});

afterAll(() => {
  killWorkers();
  killAll();
});

const writtenBy = (task: string) => [0, 1].filter((value) => worker.log.some((line) => line.includes(`${task}: wrote ${value}`)));

test.concurrent.for([
  ['open', 'forever'],
  ['assign', 'forever'],
  ['write', 'forever'],
  ['write', 'abort'],
  ['preCommit', 'forever'],
  ['revoke', 'forever'],
])('a task that is stuck in %s (%s) fails, and another task writes all records', async ([method, wait], { expect }) => {
  const name = `${method}-${wait}`;
  await worker.put(name, { ...config, method, wait, 'tasks.max': 2 });
  const trace = expect.stringContaining(`the sink's ${method} made no progress within ${limit}`);
  // A task whose call returns restarts at once, so it is FAILED only briefly.
  const status = wait === 'abort' ? { failures: expect.toSatisfy((count) => count > 0) } : { state: 'FAILED', trace };
  await expect.poll(async () => (await worker.tasks(name))[0], patience).toMatchObject(status);
  await expect.poll(() => writtenBy(`${name} task 1`), patience).toEqual([0, 1]);
});

test.concurrent.for(['backOff', 'heartbeat'])('a write that calls %s may outlast the limit', async (wait, { expect }) => {
  await worker.put(wait, { ...config, method: 'write', wait });
  await expect.poll(() => worker.tasks(wait), patience).toMatchObject([{ records: 2, failures: 0 }]);
});
