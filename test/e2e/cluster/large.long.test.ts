// The life of a large cluster under load. It has 15 nodes, or as many as NODES says. 100 take about half an hour on two cores.

import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { CheckedLoad } from '../../support/checked-load.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { type IdleCosts, measureIdleCosts } from '../../support/idle-costs.js';
import { planLargeCluster, rackOf } from '../../support/large-cluster.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const size = Number(process.env['NODES'] ?? 15);
const smallSize = 6;
const partitionsPerNode = 20;
/** Lets the compiler and the garbage collector finish. */
const settlingMs = 15_000;

const report = (text: string, figures: object) => process.stdout.write(`${text}: ${JSON.stringify(figures)}\n`);

test('a cluster grows, restarts, loses its controller and a rack, and shrinks', { timeout: size * 60_000 }, async () => {
  const cluster = await planLargeCluster(size);
  const { nodeIds, founders, running, run } = cluster;
  await cluster.start(nodeIds.slice(0, smallSize));
  const client = await cluster.connect(founders);
  onTestFinished(() => client.destroy());
  const describe = () => client.admin.describeCluster({ includeTopics: false });

  /** The costs of the controller, of the busier other voter, and of the median learner. */
  const measureIdle = async () => {
    await sleep(settlingMs);
    const [ids, { controllerId }] = [[...running.keys()], await describe()];
    const pids = [...running.values()].map(({ pid }) => pid);
    const costs = await measureIdleCosts(pids, 20_000);
    const among = (isWanted: (nodeId: number) => boolean) =>
      costs.filter((_, at) => isWanted(ids[at] ?? 0)).sort((a, b) => a.wakeups - b.wakeups);
    const learners = among((nodeId) => !founders.includes(nodeId));
    const roles = {
      controller: among((nodeId) => nodeId === controllerId)[0] as IdleCosts,
      voter: among((nodeId) => nodeId !== controllerId && founders.includes(nodeId))[1] as IdleCosts,
      learner: learners[learners.length >> 1] as IdleCosts,
    };
    for (const [role, each] of Object.entries(roles)) report(`an idle ${role} among ${ids.length}`, each);
    return roles;
  };
  await client.admin.createTopic('small', { partitions: partitionsPerNode * smallSize });
  const small = await measureIdle();
  await client.admin.deleteTopic('small');

  const partitions = partitionsPerNode * size;
  await client.admin.createTopic('events', { partitions });
  const loaded = await cluster.connect(founders);
  onTestFinished(() => loaded.destroy());
  const load = await CheckedLoad.start(loaded, { topic: 'events', partitions, intervalMs: 50, kafka: cluster.kafka });
  const step = async (name: string, work: () => Promise<unknown>) => {
    const startMs = performance.now();
    await work();
    const seconds = Math.round((performance.now() - startMs) / 1000);
    report(`${name} in ${seconds} s; the longest waits in ms`, await load.takeLongestWaitsMs());
  };

  await step('grew', () => cluster.start(nodeIds.slice(smallSize)));
  await step('rebalanced', () => run('rebalance --execute --moves-per-node 8'));
  await load.stopAndCheck();
  const large = await measureIdle();
  for (const count of ['wakeups', 'messages'] as const) {
    for (const role of ['voter', 'learner'] as const)
      expect.soft(large[role][count], `${role} ${count}`).toBeLessThanOrEqual(Math.max(50, 2 * small[role][count]));
    expect
      .soft(large.controller[count], `controller ${count}`)
      .toBeLessThanOrEqual((small.controller[count] * (size - 1)) / (smallSize - 1));
  }

  load.resume();
  await step('restarted each node', async () => {
    for (const nodeId of nodeIds) {
      await run(`ok-to-stop ${nodeId} --wait`);
      await cluster.stop([nodeId], 'SIGTERM');
      await cluster.start([nodeId]);
    }
    await run('status --wait');
    await run('elect-leaders');
  });
  const controllerId = (await describe()).controllerId ?? 0;
  const rack = nodeIds.filter((nodeId) => rackOf(nodeId) === rackOf(2));
  for (const [name, lost] of Object.entries({ 'the controller': [controllerId], 'a rack': rack })) {
    await step(`lost ${name}`, () => cluster.stop(lost, 'SIGKILL').then(() => sleep(10_000)));
    await expect(run('status')).rejects.toThrow(/degraded/i);
    await step(`got ${name} back`, () => cluster.start(lost).then(() => run('status --wait')));
  }
  await step('shrank', async () => {
    const leaving = nodeIds.slice(founders.length);
    for (const nodeId of leaving) await run(`drain ${nodeId} --no-wait`);
    for (const nodeId of leaving) await run(`drain ${nodeId}`).then(() => run(`remove ${nodeId}`));
    expect(await Promise.all(leaving.map((nodeId) => running.get(nodeId)?.exited))).toEqual(leaving.map(() => 0));
  });
  report('checked', { records: await load.stopAndCheck() });
});
