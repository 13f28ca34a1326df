import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { checkForwarding, startWithThreads } from './many-threads.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test('with five data threads, each gets as many connections, and reaches shards of other nodes that it does not dial', async () => {
  const cluster = await startWithThreads(3, 5);
  const clients = [];
  while (clients.length < 100) clients.push(await connect(cluster.node(3).gateway));
  const fewest = async () => {
    const metrics = await metricsOf(cluster.node(3).url);
    return Math.min(
      ...[0, 1, 2, 3, 4].map((gateway) => totalOf('millrace_gateway_websocket_connections', metrics, `gateway="${gateway}"`)),
    );
  };
  await checkForwarding(cluster, 5);
  await expect.poll(fewest, { timeout: 30_000 }).toBeGreaterThanOrEqual(19);
  for (const client of clients) client.destroy();
});
