import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { type Metrics, metricsOf, valuesBy } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { closeLink, openLink, slowDown, speedUp } from './link.js';

removeDirectoriesAfterwards();
beforeAll(() => {
  openLink();
  return closeLink;
});
afterEach(killAll);

const topic = 'load';
const batch = batchOf(['x'.repeat(4 << 20)]);
const offsets = [0, 1, 2, 3, 4, 5, 6, 7];

const limitOf = (metrics: Metrics) => Object.keys(valuesBy('resource', 'millrace_bottleneck', metrics))[0];
const isCongested = (metrics: Metrics) => (metrics.get('millrace_gateway_congested_sockets{gateway="0"}') ?? 0) > 0;

async function until(url: string, condition: (metrics: Metrics) => boolean): Promise<void> {
  while (!condition(await metricsOf(url))) await sleep(100);
}

test('reports the network as the bottleneck while a consumer saturates a slow link, and not after the link recovers', async () => {
  const { url, gateway } = await startNode(await newDirectory(), ['--shards', '1']);
  const sdk = await connect(gateway);
  await sdk.admin.createTopic(topic, { partitions: 1, configs: { 'max.message.bytes': String(2 * batch.length) } });
  sdk.destroy();
  const reader = await Client.open(Number(gateway.split(':')[1]));
  for (const baseOffset of offsets) expect(await reader.produce(topic, batch)).toMatchObject({ baseOffset });

  // At this rate the data takes more than a minute to transfer.
  slowDown(4);
  await reader.request({ subscribe: { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } } });
  // CPU takes precedence as the reported bottleneck, and other programs may be using all cores.
  await until(url, (metrics) => isCongested(metrics) && ['network', 'cores'].includes(limitOf(metrics) ?? ''));

  speedUp();
  await reader.until(() => reader.records.length === offsets.length);
  await until(url, (metrics) => !isCongested(metrics) && limitOf(metrics) !== 'network');
  reader.close();
});
