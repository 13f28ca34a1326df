import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { connect } from '../../ts/sdk/node/index.js';
import { Client } from '../gateway/client.js';
import { newDirectory, removeDirectoriesAfterwards } from '../log/directory.js';
import { batchOf } from '../log/store.js';
import { type Metrics, metricsOf, valuesBy } from '../node/metrics.js';
import { killAll, startNode } from '../node/process.mjs';
import { closeLine, openLine, slowDown, speedUp } from './line.js';

removeDirectoriesAfterwards();
beforeAll(() => {
  openLine();
  return closeLine;
});
afterEach(killAll);

const topic = 'load';
const batch = batchOf(['x'.repeat(4 << 20)]);
const offsets = [0, 1, 2, 3, 4, 5, 6, 7];

const limitOf = (metrics: Metrics) => Object.keys(valuesBy('resource', 'millrace_limited_by', metrics))[0];
const isCongested = (metrics: Metrics) => (metrics.get('millrace_gateway_congested_sockets{gateway="0"}') ?? 0) > 0;

async function until(url: string, isSo: (metrics: Metrics) => boolean): Promise<void> {
  while (!isSo(await metricsOf(url))) await sleep(100);
}

test('a reader who takes all that a slow line brings makes the network the limit, until the line is quick again', async () => {
  const { url, gateway } = await startNode(await newDirectory(), ['--shards', '1']);
  const sdk = await connect(gateway);
  await sdk.admin.createTopic(topic, { partitions: 1, configs: { 'max.message.bytes': String(2 * batch.length) } });
  sdk.abandon();
  const reader = await Client.open(Number(gateway.split(':')[1]));
  for (const baseOffset of offsets) expect(await reader.produce(topic, batch)).toMatchObject({ baseOffset });

  // More than a minute for all of it.
  slowDown(4);
  await reader.ask({ subscribe: { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } } });
  // Cores come first, and other programs may have them all.
  await until(url, (metrics) => isCongested(metrics) && ['network', 'cores'].includes(limitOf(metrics) ?? ''));

  speedUp();
  await reader.until(() => reader.records.length === offsets.length);
  await until(url, (metrics) => !isCongested(metrics) && limitOf(metrics) !== 'network');
  reader.close();
});
