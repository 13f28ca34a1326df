import { setTimeout } from 'node:timers/promises';
import { connect, defineTopic } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 120_000, interval: 50 };
const jobs = defineTopic<string>('jobs', { kind: 'jobs', partitions: 3 });
const backlogCount = 1_000_000;

test('behind a million scheduled jobs, and across kills, no job is early, lost, appended twice or sent after its cancel', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const cli = commandsAt(cluster.gateways.join(','));
  const client = await connect(cluster.gateways);
  onTestFinished(() => client.destroy());
  await client.admin.ensureTopic(jobs);
  const startMs = performance.now();
  for (let first = 0; first < backlogCount; first += 5000) {
    // The times are in no order, and spread over a month.
    const schedule = (index: number) =>
      client.schedule(
        { topic: jobs, value: 'backlog' },
        { id: `later-${index}`, delayMs: 3_600_000 + ((index * 2_654_435_761) % 2.6e9) },
      );
    await Promise.all(Array.from({ length: 5000 }, (_, index) => schedule(first + index)));
  }
  console.log(`${Math.round((backlogCount / (performance.now() - startMs)) * 1000)} jobs were scheduled a second`);

  /** The places of each value's records. A worker that dies may get the same record again. */
  const places = new Map<string, Set<string>>();
  const [dueAt, cancelled, early] = [new Map<string, number>(), new Set<string>(), [] as string[]];
  const startWorker = async () => {
    const worker = await connect(cluster.gateways);
    onTestFinished(() => worker.destroy());
    const queue = worker.queue({ group: 'workers', topics: [jobs], from: 'beginning', onError: () => undefined });
    const eachMessage = ({ value, partition, offset }: { value: string; partition: number; offset: number }) => {
      if (Date.now() < (dueAt.get(value) ?? 0)) early.push(value);
      places.set(value, (places.get(value) ?? new Set<string>()).add(`${partition}/${offset}`));
    };
    queue.run({ concurrency: 16, eachMessage }).catch(() => undefined);
    await queue.ready();
    return worker;
  };
  let worker = await startWorker();
  for (const value of ['first', 'second', 'third']) {
    const sentMs = performance.now();
    await client.schedule({ topic: jobs, value }, { delayMs: 0 });
    await expect.poll(() => places.has(value), { ...patience, interval: 1 }).toBe(true);
    console.log(`a job without a delay ran after ${Math.round(performance.now() - sentMs)} ms`);
  }
  places.clear();

  const calls: Promise<void>[] = [];
  const scheduleAndMaybeCancel = async (index: number) => {
    const [id, delayMs] = [`soon-${index}`, (index * 7919) % 4000];
    dueAt.set(id, Date.now() + delayMs);
    await client.schedule({ topic: jobs, value: id }, { id, delayMs });
    if (index % 3 !== 0) return;
    // The cancel arrives within 20 ms of the due time.
    await setTimeout(Math.max(0, delayMs - 20 + (index % 40)));
    if (await client.cancel(jobs, id)) cancelled.add(id);
  };
  const load = setInterval(() => calls.push(scheduleAndMaybeCancel(calls.length)), 5);
  onTestFinished(() => clearInterval(load));
  const untilProgress = async () => {
    const goal = places.size + 800;
    await expect.poll(() => places.size, patience).toBeGreaterThan(goal);
  };
  for (let round = 0; round < 5; round++) {
    await untilProgress();
    const leader = (await client.admin.describeTopic('__scheduled_jobs')).partitions[0]?.leaderId ?? 0;
    await cli.out(['cluster', 'ok-to-stop', String(leader), '--wait']);
    await Promise.all([cluster.node(leader).kill('SIGKILL'), worker.destroy()]);
    worker = await startWorker();
    await untilProgress();
    await cluster.start(leader);
  }
  clearInterval(load);
  await Promise.all(calls);
  await expect.poll(async () => (await client.admin.describeSchedule({ topic: 'jobs' })).count, patience).toBe(backlogCount);
  await expect.poll(() => [...dueAt.keys()].filter((id) => !places.has(id) && !cancelled.has(id)), patience).toEqual([]);
  const ends = await client.admin.listOffsets('jobs', 'end');
  expect({
    early,
    afterCancel: [...cancelled].filter((id) => places.has(id)),
    recordsCount: ends.reduce((sum, { offset }) => sum + offset, 0),
  }).toEqual({ early: [], afterCancel: [], recordsCount: 3 + dueAt.size - cancelled.size });
  expect(cancelled.size).toBeGreaterThan(0);
  expect(await client.cancel(jobs, 'later-123456')).toBe(true);
}, 1_200_000);
