// Fifty clients contend for one key of a state topic while every node restarts.

import { connect, json } from '@millrace/client';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { stateConfigs } from '../../support/state/history.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const [clientsCount, incrementsCount] = [50, 200];
const total = clientsCount * incrementsCount;
/** With strict turns, the others add 49 between two increments of a client. A client that must reconnect misses some turns. */
const overtakenMax = 1000;
const patience = { timeout: 400_000, interval: 100 };
const asNumber = { valueDeserializer: json.deserialize<number> };

test('fifty clients add exactly 10,000 to one counter through a rolling restart, and none starves', {
  timeout: 900_000,
}, async ({ annotate }) => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const links = await Promise.all(cluster.gateways.map(startSlowLink));
  for (const link of links) link.latencyMs = 20;
  // Every fifth client is far away. It has no direct connections, as in a browser, because they would bypass its link.
  const isDistant = (index: number) => index % 5 === 4;
  const open = (index: number) => {
    const addresses = isDistant(index) ? links.map(({ address }) => address) : cluster.gateways;
    const rotated = [...addresses.slice(index % 3), ...addresses.slice(0, index % 3)];
    return connect(rotated, isDistant(index) ? { directConnections: false } : {});
  };
  const [observer, clients] = [await open(0), await Promise.all(Array.from({ length: clientsCount }, (_, index) => open(index)))];
  onTestFinished(() => {
    for (const client of [observer, ...clients]) client.destroy();
    for (const link of links) link.close();
  });
  await observer.admin.createTopic('counters', { partitions: 3, configs: stateConfigs });

  const results = clients.map((): number[] => []);
  let [addedCount, attemptsCount] = [0, 0];
  const increment = (old = 0) => {
    attemptsCount++;
    return old + 1;
  };
  const adding = clients.map(async (client, index) => {
    for (let count = 0; count < incrementsCount; count++, addedCount++) {
      const record = await client.update('counters', 'visits', increment, { ...asNumber, valueSerializer: json.serialize });
      results[index]?.push(record?.value ?? Number.NaN);
    }
  });
  const restartAll = async () => {
    for (const nodeId of cluster.nodeIds) {
      const due = addedCount + total / 20;
      await expect.poll(() => addedCount, patience).toBeGreaterThan(due);
      expect(await cluster.node(nodeId).kill('SIGTERM')).toBe(0);
      expect(addedCount, `the increments before node ${nodeId} had stopped`).toBeLessThan(total);
      await cluster.start(nodeId);
      await expect.poll(async () => (await observer.admin.describeCluster()).unhealthy, patience).toEqual([]);
    }
  };
  await Promise.all([restartAll(), ...adding]);

  const overtaken = results.map((values) => Math.max(...values.map((value, index) => value - (values[index - 1] ?? 0) - 1)));
  const most = (distant: boolean) => Math.max(...overtaken.filter((_, index) => isDistant(index) === distant));
  await annotate(JSON.stringify({ attemptsCount, mostOvertaken: { near: most(false), distant: most(true) } }));
  expect((await observer.get('counters', 'visits', asNumber))?.value).toBe(total);
  expect(results.flat().sort((a, b) => a - b)).toEqual(Array.from({ length: total }, (_, index) => index + 1));
  expect(Math.max(...overtaken)).toBeLessThanOrEqual(overtakenMax);
});
