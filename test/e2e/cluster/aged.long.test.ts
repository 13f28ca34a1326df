import { setTimeout } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { comeAndGo } from '../../../bench/load/services/departed-clients.js';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 180_000, interval: 500 };
const ignore = () => undefined;

test('an old cluster with 10,000 partitions restarts without fencing a bystander or paging, and ends healthy', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--shards', '1'] });
  const cli = commandsAt(cluster.gateways.join(','));
  const client = await connect(cluster.gateways);
  onTestFinished(() => client.destroy());
  const { admin } = client;
  for (let index = 0; index < 110; index++) await admin.createTopic(`team-${index}`, { partitions: 100 });
  for (let index = 100; index < 110; index++) await admin.deleteTopic(`team-${index}`);
  await comeAndGo(client, 2000, 10_000);

  // A sink that commits every ten minutes, a job that takes that long, and a consumer that has finished.
  const topics = ['team-0'];
  const producer = client.producer();
  await producer.send({ topic: 'team-0', value: 'x' });
  const slow = client.queue({ group: 'slow', topics, from: 'beginning', maxPollIntervalMs: Infinity, onError: ignore });
  slow.run({ eachMessage: () => new Promise(ignore) }).catch(ignore);
  client.consumer({ group: 'sink', topics, autoCommitIntervalMs: 600_000 }).run({ eachMessage: ignore }).catch(ignore);
  const finished = client.consumer({ group: 'finished', topics, from: 'beginning' });
  await finished.run({ eachMessage: () => void finished.close() });

  const errors: unknown[] = [];
  let [count, slowestMs] = [0, 0];
  const load = setInterval(() => {
    const startMs = performance.now();
    producer.send({ topic: `team-${count % 10}`, key: String(count++), value: 'x' }).then(
      () => (slowestMs = Math.max(slowestMs, performance.now() - startMs)),
      (error) => errors.push(error),
    );
  }, 20);
  onTestFinished(() => clearInterval(load));
  const [critical, fenced] = [new Set<string>(), new Set<number>()];
  let restarted = 0;
  const watching = (async () => {
    for (; restarted >= 0; await setTimeout(500)) {
      const before = restarted;
      for (const { severity, summary, alert, nodeId = 0 } of (await admin.describeHealth().catch(ignore))?.problems ?? []) {
        if (severity === 'critical') critical.add(summary);
        if (alert === 'MillraceNodeFenced' && nodeId !== before && nodeId !== restarted) fenced.add(nodeId);
      }
    }
  })();
  const restart = async (nodeId: number, signal: NodeJS.Signals) => {
    await cli.out(['cluster', 'ok-to-stop', String(nodeId), '--wait']);
    [restarted, slowestMs] = [nodeId, 0];
    await cluster.node(nodeId).kill(signal);
    await cluster.start(nodeId);
    await cli.out(['cluster', 'status', '--wait']);
    console.log(`after ${signal} of node ${nodeId}, the slowest write took ${Math.round(slowestMs)} ms`);
  };
  for (const nodeId of cluster.nodeIds) await restart(nodeId, 'SIGTERM');
  await cli.out(['cluster', 'elect-leaders']);
  expect({ critical, fenced, errors }).toEqual({ critical: new Set(), fenced: new Set(), errors: [] });
  await restart(2, 'SIGKILL');
  restarted = -1;
  await watching;
  expect({ fenced, errors }).toEqual({ fenced: new Set(), errors: [] });

  const health = () => admin.describeHealth();
  await expect.poll(health, patience).toMatchObject({ verdict: 'healthy', problems: [] });
  await expect.poll(async () => (await health()).consumers.map(({ group }) => group), patience).toContain('sink');
  console.log((await cli.out(['cluster', 'status'])).match(/^memory.*/m)?.[0]);
}, 1_800_000);
