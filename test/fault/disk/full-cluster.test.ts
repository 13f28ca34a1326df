import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { numbered, patience, SmallCluster } from './full-cluster.js';

removeDirectoriesAfterwards();

test('when all disks are full to the last byte, the first group drains a topic, and deleting one lets producers in again', async () => {
  const cluster = await SmallCluster.start();
  const { admin } = cluster.client;
  const values = numbered(300);
  await admin.createTopic('t', { partitions: 3 });
  await admin.createTopic('large', { partitions: 1 });
  await cluster.write('t', 3, values);
  await cluster.write('large', 1, Array(50).fill('x'.repeat(500_000)));
  await cluster.fill();
  expect(await cluster.drain('first', 't', values.length)).toEqual(values);
  await admin.deleteTopic('large');
  await expect.poll(() => cluster.fullCount(), patience).toBe(0);
  await cluster.write('t', 3, values);
}, 120_000);
