import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

test('departed producers count as memory until producer.id.expiration.ms has passed', async () => {
  const data = join(await newDirectory(), 'data');
  let node = await startNode(data, []);
  const memory = async () => totalOf('millrace_shard_producer_state_bytes', await metricsOf(node.url));
  const client = await connect(node.gateway);
  await client.admin.createTopic('jobs', { partitions: 1 });
  const count = 50;
  for (let job = 0; job < count; job++) await client.producer().send({ topic: 'jobs', value: 'done' });
  await client.close();
  await expect.poll(memory, { timeout: 60_000 }).toBeGreaterThan(count * 64);

  await node.kill('SIGTERM');
  node = await startNode(data, ['--producer-id-expiration-ms', '1']);
  // Only the empty snapshot of the partition remains.
  await expect.poll(memory, { timeout: 60_000 }).toSatisfy((size: number) => size > 0 && size < count * 64);
}, 180_000);
