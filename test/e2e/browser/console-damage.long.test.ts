import { afterAll, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { DamagedCluster, flip, patience } from '../cluster/damaged-cluster.js';
import { launch } from './chromium.js';
import { column, openConsole } from './console-page.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('the cluster view lists damaged replicas until they are repaired', async () => {
  const [browser, cluster] = await Promise.all([launch(), DamagedCluster.start()]);
  onTestFinished(() => browser.close());
  await cluster.createTopic('orders');
  await cluster.write('orders', 30);
  await cluster.client.close();
  for (const nodeId of [1, 2, 3]) flip(cluster.firstSegmentOf(nodeId, 'orders'), 8000);
  await cluster.command('scrub', '--start');

  const { page, problems } = await openConsole(browser, `${cluster.nodes.node(1).url}/#/cluster`);
  const damaged = page.getByRole('table', { name: 'Damaged replicas' });
  const health = page.getByRole('status', { name: 'Cluster health' });
  await expect.poll(() => column(damaged, 'State'), patience).toEqual(Array(3).fill(expect.stringContaining('an intact copy')));
  expect(await column(damaged, 'First damaged offset')).toEqual(['7', '7', '7']);
  await expect.poll(() => health.textContent(), patience).toBe('1 replica damaged');

  flip(cluster.firstSegmentOf(2, 'orders'), 8000);
  await expect.poll(() => health.textContent(), patience).toBe('Healthy');
  // The page polls the list and the verdict separately.
  await expect.poll(() => damaged.count(), patience).toBe(0);
  expect(problems).toEqual([]);
}, 240_000);
