import { setTimeout } from 'node:timers/promises';
import { type Client, connect, defineTopic } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

// Routine operations under a steady load of jobs, group records and requests. Every setting has its default.

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 90_000, interval: 100 };
const jobs = defineTopic<{ id: number; durationMs: number }>('jobs', { kind: 'jobs', partitions: 6 });
const events = defineTopic<number>('events', { kind: 'events', partitions: 6 });
const durationsMs = [200, 200, 200, 200, 1000, 1000, 3000, 10_000, 30_000, 40_000];

const repeatsIn = (ids: readonly number[]) => ids.toSorted((a, b) => a - b).filter((id, at, all) => all[at - 1] === id);

test('a rolling restart, an election and a reassignment repeat nothing, and a killed node repeats no job', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const cli = commandsAt(cluster.gateways.join(','));
  const clients = await Promise.all(cluster.gateways.map(() => connect(cluster.gateways)));
  onTestFinished(async () => void (await Promise.all(clients.map((each) => each.destroy()))));
  const client = clients[0] as Client;
  await Promise.all([client.admin.ensureTopic(jobs), client.admin.ensureTopic(events), client.admin.ensureTopic('echo')]);
  const [started, consumed, errors] = [[] as number[], [] as number[], [] as string[]];
  const onError = (error: unknown) => void errors.push(String(error));
  const runs = clients.flatMap((each) => [
    each.queue({ group: 'workers', topics: [jobs], from: 'beginning', onError }).run({
      concurrency: 50,
      eachMessage: ({ value }) => setTimeout(value.durationMs, started.push(value.id)),
    }),
    each.consumer({ group: 'readers', topics: [events], from: 'beginning' }).run({
      concurrency: 6,
      // A stopping node waits for less time than the slow handlers take.
      eachMessage: ({ value }) => setTimeout(value % 10 === 0 ? 3000 : 100, consumed.push(value)),
    }),
  ]);
  await Promise.all(clients.map((each) => each.serve({ topic: 'echo', group: 'echo' }, ({ value }) => value).ready()));

  const producer = client.producer();
  const pending: Promise<unknown>[] = [];
  let [count, slowestMs] = [0, 0];
  const load = setInterval(() => {
    const [id, startMs] = [count++, performance.now()];
    pending.push(
      producer.send({ topic: jobs, partition: id % 6, value: { id, durationMs: durationsMs[id % 10] ?? 0 } }).catch(onError),
      producer.send({ topic: events, key: String(id), value: id }).catch(onError),
      client.request({ topic: 'echo', value: 'x' }).then(() => {
        slowestMs = Math.max(slowestMs, performance.now() - startMs);
      }, onError),
    );
  }, 100);
  onTestFinished(() => clearInterval(load));
  const untilProgress = async () => {
    const goal = count + 50;
    await expect.poll(() => Math.min(started.length, consumed.length), patience).toBeGreaterThan(goal);
  };

  await untilProgress();
  for (const nodeId of cluster.nodeIds) {
    await cli.out(['cluster', 'ok-to-stop', String(nodeId), '--wait']);
    await cluster.node(nodeId).kill('SIGTERM');
    await cluster.start(nodeId);
    await untilProgress();
  }
  await cli.out(['cluster', 'ok-to-stop', '1', '--wait']);
  await cli.out(['cluster', 'elect-leaders']);
  await untilProgress();
  for (const replicas of ['2,3', '1,2,3']) {
    await cli.out(['reassignment', 'start', '--topic', 'jobs', '--partition', '0', '--replicas', replicas]);
    await untilProgress();
  }
  console.log(`the slowest request took ${Math.round(slowestMs)} ms`);
  expect({ errors, jobs: repeatsIn(started), records: repeatsIn(consumed) }).toEqual({ errors: [], jobs: [], records: [] });

  for (const nodeId of cluster.nodeIds) {
    await cli.out(['cluster', 'ok-to-stop', String(nodeId), '--wait']);
    await cli.out(['cluster', 'elect-leaders']);
    await cluster.node(nodeId).kill('SIGKILL');
    await untilProgress();
    await cluster.start(nodeId);
  }
  clearInterval(load);
  await Promise.all(pending);
  const lags = async () => new Set((await client.admin.describeGroup('workers')).partitions.map(({ lag }) => lag));
  await expect.poll(lags, patience).toEqual(new Set([0]));
  expect({ repeats: repeatsIn(started), count: started.length }).toEqual({ repeats: [], count });
  await Promise.all([...clients.map((each) => each.close()), ...runs]);
}, 600_000);
