import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { type Metrics, metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();
const spinners: ChildProcess[] = [];
afterEach(() => {
  for (const spinner of spinners.splice(0)) spinner.kill('SIGKILL');
  killAll();
});

const MiB = 2 ** 20;
const topic = 'load';
const batch = batchOf(['x'.repeat(4 * MiB)]);

const isLimitedBy = (metrics: Metrics, resource: string) => metrics.get(`millrace_bottleneck{resource="${resource}"}`) === 1;

/**
 * Waits until the node reports `resource` as its bottleneck. On another machine the bottleneck may differ, for example CPU
 * used by other programs. `isElsewhere` then confirms that the node at least measured the load.
 */
async function waitForBottleneck(url: string, resource: string, isElsewhere: (metrics: Metrics) => boolean): Promise<void> {
  for (;;) {
    const metrics = await metricsOf(url);
    if (isLimitedBy(metrics, resource) || isElsewhere(metrics)) return;
    await sleep(100);
  }
}

/**
 * How many values to collect from a gauge that is updated every few seconds. The first covers an interval in which the load
 * had only just started.
 */
const samplesMax = 4;

async function nodeWithTopic() {
  const node = await startNode(await newDirectory());
  const sdk = await connect(node.gateway);
  await sdk.admin.createTopic(topic, { partitions: 1, configs: { 'max.message.bytes': String(2 * batch.length) } });
  sdk.destroy();
  return { url: node.url, port: Number(node.gateway.split(':')[1]) };
}

test('startup work does not make a node report its data thread as the bottleneck', async () => {
  const { url } = await nodeWithTopic();
  expect(isLimitedBy(await metricsOf(url), 'data-thread')).toBe(false);
});

test('with one produce request in flight, the bottleneck is the disk', async () => {
  const { url, port } = await nodeWithTopic();
  const producer = await Client.open(port);
  // The smaller the batch, the larger the share of time spent in the journal write.
  const small = batchOf(['x']);
  let isOver = false;
  const load = async () => {
    for (let count = 0; !isOver; count++) expect(await producer.produce(topic, small)).toMatchObject({ baseOffset: count });
  };
  const shares = new Set<number>();
  const isElsewhere = (metrics: Metrics) => {
    const share = totalOf('millrace_shard_journal_busy_ratio', metrics);
    if (share > 0) shares.add(share);
    return shares.size === samplesMax;
  };
  await Promise.all([load(), waitForBottleneck(url, 'disk', isElsewhere).finally(() => (isOver = true))]);
  producer.close();
});

test('with a stalled reader and an otherwise idle node, the bottleneck is the clients', async () => {
  const { url, port } = await nodeWithTopic();
  const reader = await Client.open(port);
  for (let count = 0; count < 8; count++) expect(await reader.produce(topic, batch)).toMatchObject({ baseOffset: count });
  reader.stall();
  for (let count = 0; count < 8; count++) reader.send({ fetch: { topic, partition: 0, offset: count }, requestId: count + 100 });
  const isUnread = (metrics: Metrics) => totalOf('millrace_gateway_unread_sockets', metrics) > 0;
  await waitForBottleneck(url, 'clients', (metrics) => isLimitedBy(metrics, 'cores') && isUnread(metrics));
  reader.close();
});

test('when other processes use all cores, the bottleneck is the CPU', async () => {
  const { url, port } = await nodeWithTopic();
  const producer = await Client.open(port);
  expect(await producer.produce(topic, batch)).toMatchObject({ baseOffset: 0 });
  for (let core = 0; core < availableParallelism(); core++) {
    spinners.push(spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' }));
  }
  let isOver = false;
  const load = async () => {
    while (!isOver) await producer.request({ fetch: { topic, partition: 0, offset: 0 } });
  };
  await Promise.all([load(), waitForBottleneck(url, 'cores', () => false).finally(() => (isOver = true))]);
  producer.close();
});
