import { connect } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { SdkLoad } from '../../e2e/cluster/sdk-load.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { patience, startOnFaultyDisks } from './hung-cluster.js';

removeDirectoriesAfterwards();

test('a client that knows only the hung leader and controller goes on, and that node rejoins with its disk', async () => {
  const { cluster, disks, topicLedBy, awaitFullIsr } = await startOnFaultyDisks(1);
  const { gateway, url } = cluster.node(1);
  const topic = await topicLedBy(1);
  const client = await connect(gateway);
  const load = new SdkLoad(client, topic, 1);
  onTestFinished(() => {
    load.stop();
    return client.destroy();
  });
  await load.progress();
  await disks[0]?.hang();
  await load.progress();
  const [partition] = (await client.admin.describeTopic(topic)).partitions;
  expect(partition?.leaderId).not.toBe(1);
  expect((await fetch(`${url}/readyz`)).status).toBe(503);
  expect(totalOf('millrace_disk_stalled', await metricsOf(url))).toBe(1);
  await expect.poll(async () => (await client.admin.describeCluster()).controllerId, patience).toBeOneOf([2, 3]);
  await disks[0]?.release();
  await awaitFullIsr(topic);
  await load.finish();
});
