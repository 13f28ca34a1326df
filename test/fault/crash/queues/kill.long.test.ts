// A queue with a dead-letter topic on four secured nodes, while leaders and workers are killed. QUEUE_KILLS sets the number of
// leader kills.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Client, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterEach, expect, test, vi } from 'vitest';
import { removeDirectoriesAfterwards } from '../../../support/directory.js';
import { killAll, type RunningNode } from '../../../support/node-process.mjs';
import { initSecureCluster } from '../../../support/security/init.js';

const killsCount = Number(process.env['QUEUE_KILLS'] ?? 9);
const script = fileURLToPath(new URL('worker.mjs', import.meta.url));
const patience = { timeout: 150_000, interval: 100 };
const kinds = ['good', 'rejected', 'flaky', 'good', 'rejected', 'postponed', 'failing'];
const jobsPartitionsCount = 3;

/** Worker processes, each replaced when a job kills it, and the jobs that they have reported. */
class Workers {
  readonly handled = new Set<string>();
  readonly acknowledged = new Set<string>();
  readonly rejected = new Set<string>();
  /** The exit codes of workers that ended by themselves, which none should. */
  readonly exitCodes: number[] = [];
  crashesCount = 0;
  readonly #running = new Set<ChildProcess>();
  #isStopped = false;

  start(options: object): void {
    const child = spawn(process.execPath, [script, JSON.stringify(options)], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#running.add(child);
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [event, job] = line.split(' ') as ['handled' | 'acknowledged' | 'rejected', string];
      this[event].add(job);
    });
    child.on('close', (code) => {
      this.#running.delete(child);
      if (this.#isStopped) return;
      if (code === null) this.crashesCount += 1;
      else this.exitCodes.push(code);
      this.start(options);
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#running].map((child) => child.kill('SIGKILL') && once(child, 'close')));
  }
}

/** Sends about 140 jobs per second until it is stopped. */
class Load {
  /** The value of each job that the cluster has acknowledged, by PARTITION/OFFSET. */
  readonly jobs = new Map<string, string>();
  readonly #producer;
  readonly #done: Promise<void>;
  #count = 0;
  #isStopped = false;

  constructor(client: Client) {
    this.#producer = client.producer();
    this.#done = this.#run();
  }

  async send(kind: string): Promise<void> {
    const value = `${kind}-${++this.#count}`;
    const { partition, offset } = await this.#producer.send({
      topic: 'jobs',
      partition: this.#count % jobsPartitionsCount,
      value,
    });
    this.jobs.set(`${partition}/${offset}`, value);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#done;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) await Promise.all([sleep(50), ...kinds.map((kind) => this.send(kind))]);
  }
}

/** Returns each dead letter's value, and the PARTITION/OFFSET that its headers name. */
async function readDeadLetters(client: Client, range: { readonly endOffset?: number } = {}) {
  const letters = [];
  for (const { partition } of (await client.admin.describeTopic('dlq.jobs')).partitions) {
    const records = read(client, { topic: 'dlq.jobs', partition, valueDeserializer: text.deserialize, ...range });
    for await (const { value, headers } of records) {
      const header = (name: string) =>
        Buffer.from(headers.find((each) => each.name === `__dlq.errors.${name}`)?.value ?? []).toString();
      letters.push({ value: String(value), position: `${header('partition')}/${header('offset')}` });
    }
  }
  return letters;
}

const workers = new Workers();
let client: Client;
let load: Load | undefined;

removeDirectoriesAfterwards();
afterEach(async () => {
  void load?.stop().catch(() => undefined);
  await Promise.all([workers.stop(), client?.destroy()]);
  killAll();
});

test(`across ${killsCount} leader kills and an outage of the dead-letter topic, every job is handled or becomes a dead letter`, {
  timeout: 600_000 + killsCount * 60_000,
}, async () => {
  const cluster = await initSecureCluster();
  const nodes = new Map<number, RunningNode>();
  const start = async (nodeId: number) => void nodes.set(nodeId, await cluster.start(nodeId));
  const kill = (nodeId: number) => (nodes.get(nodeId) as RunningNode).kill('SIGKILL');
  await Promise.all(cluster.nodeIds.map(start));
  client = await cluster.connect(cluster.nodeIds);
  const { admin } = client;
  await admin.createTopic('jobs', { partitions: jobsPartitionsCount });
  await admin.createTopic('dlq.jobs', { partitions: 2, configs: { 'errors.deadletterqueue.group.enable': 'true' } });
  await admin.alterGroupConfigs('workers', {
    'errors.deadletterqueue.topic.name': 'dlq.jobs',
    'errors.deadletterqueue.copy.record.enable': 'true',
  });
  const auth = { username: 'worker', password: 'correct horse' };
  await admin.createUser(auth.username, auth.password);
  await admin.createAcls([
    { principal: 'User:worker', operation: 'read', resourceType: 'topic', resourceName: 'jobs' },
    { principal: 'User:worker', operation: 'read', resourceType: 'group', resourceName: 'workers' },
  ]);

  const partitionsOf = async (topic: string) => (await admin.describeTopic(topic)).partitions;
  const leaderOf = async (topic: string, index: number) => {
    const partitions = await partitionsOf(topic);
    return partitions[index % partitions.length]?.leaderId ?? -1;
  };
  const untilInSync = () =>
    vi.waitFor(async () => {
      const partitions = await Promise.all(['jobs', 'dlq.jobs', '__consumer_offsets'].map(partitionsOf));
      expect(new Set(partitions.flat().map(({ inSyncReplicas }) => inSyncReplicas.length))).toEqual(new Set([3]));
    }, patience);
  const untilMoreAreRejected = () => {
    const before = workers.rejected.size;
    return expect.poll(() => workers.rejected.size, patience).toBeGreaterThan(before + 30);
  };

  load = new Load(client);
  for (let count = 0; count < 3; count++)
    workers.start({ gateways: cluster.nodeIds.map(cluster.gatewayOf), ssl: { ca: cluster.ca }, auth });
  await untilMoreAreRejected();

  /**
   * The dead-letter topic rejects writes because it lacks a replica. Meanwhile a leader with unwritten dead letters is killed.
   */
  const outage = async () => {
    const partitions = await partitionsOf('dlq.jobs');
    const sharedReplica = cluster.nodeIds.find((nodeId) => partitions.every(({ replicas }) => replicas.includes(nodeId))) ?? -1;
    await admin.alterTopicConfigs('dlq.jobs', { 'min.insync.replicas': '3' });
    await kill(sharedReplica);
    const rejectedBefore = new Set(workers.rejected);
    await untilMoreAreRejected();
    await untilMoreAreRejected();
    // A new leader with too few replicas in sync cannot commit its predecessor's last records, so it does not know the end.
    const visible = await vi.waitFor(() => readDeadLetters(client, { endOffset: Number.MAX_SAFE_INTEGER }), patience);
    const written = new Set(visible.map(({ value }) => value));
    expect([...workers.rejected].filter((job) => !rejectedBefore.has(job) && !written.has(job)).length).toBeGreaterThan(30);
    const leaderId = await leaderOf('jobs', 0);
    await kill(leaderId);
    await start(leaderId);
    await start(sharedReplica);
    await untilInSync();
    await admin.alterTopicConfigs('dlq.jobs', { 'min.insync.replicas': null });
  };

  const victims = [
    (round: number) => leaderOf('jobs', round),
    async () => (await admin.describeGroup('workers')).coordinatorId,
    (round: number) => leaderOf('dlq.jobs', round),
  ];
  for (let count = 0; count < killsCount; count++) {
    await untilInSync();
    if (count === killsCount >> 1) await outage();
    if (count % 5 === 0) await load.send('crashing');
    await untilMoreAreRejected();
    const nodeId = (await victims[count % victims.length]?.(Math.floor(count / victims.length))) ?? -1;
    await kill(nodeId);
    // Every other node restarts at once, before the cluster has noticed that it was gone.
    if (count % 2 === 0) await untilMoreAreRejected();
    await start(nodeId);
  }
  await load.stop();
  const lags = async () => (await admin.describeGroup('workers')).partitions.map(({ lag }) => lag);
  await expect.poll(lags, patience).toEqual([0, 0, 0]);
  await workers.stop();

  const { jobs } = load;
  const letters = await readDeadLetters(client);
  const dead = new Set(letters.map(({ value }) => value));
  const { handled, acknowledged, crashesCount, exitCodes } = workers;
  console.log({ jobs: jobs.size, handled: handled.size, dead: dead.size, repeated: letters.length - dead.size, crashesCount });
  expect([...jobs.values()].filter((job) => !handled.has(job) && !dead.has(job))).toEqual([]);
  expect(letters.filter(({ position, value }) => jobs.get(position) !== value)).toEqual([]);
  expect([...dead].filter((job) => acknowledged.has(job))).toEqual([]);
  expect(crashesCount).toBeGreaterThan(0);
  expect(exitCodes).toEqual([]);
});
