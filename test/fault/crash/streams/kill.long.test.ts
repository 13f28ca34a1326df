import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Client, type ConsumerRecord, connect, json, text } from '@millrace/client';
import type { ApplicationOptions, ApplicationStatus, StoreRow } from '@millrace/streams';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { killAll } from '../../../support/node-process.mjs';
import { smallInternalTopics } from '../../../support/transactions.js';

const script = fileURLToPath(new URL('instance.mjs', import.meta.url));
const patience = { timeout: 150_000, interval: 200 };
const instances: Instance[] = [];

removeDirectoriesAfterwards();
afterEach(async () => {
  await Promise.all(instances.splice(0).map((instance) => instance.kill()));
  killAll();
});

class Instance {
  status: ApplicationStatus | undefined;
  rows: readonly StoreRow<string>[] | undefined;
  readonly options: ApplicationOptions;
  readonly child;
  readonly #exited: Promise<unknown>;

  constructor(options: ApplicationOptions, log: string[]) {
    this.options = options;
    this.child = spawn(process.execPath, [script, JSON.stringify(options)], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#exited = once(this.child, 'exit');
    createInterface({ input: this.child.stdout }).on('line', (line) => {
      const { status = this.status, rows = this.rows, message } = JSON.parse(line);
      Object.assign(this, { status, rows });
      if (message !== undefined) log.push(`${new Date().toISOString()} ${this.child.pid}: ${message}`);
    });
    instances.push(this);
  }

  get runningCount(): number {
    return this.status?.tasks.filter(({ state }) => state === 'running').length ?? 0;
  }

  kill(): Promise<unknown> {
    this.child.kill('SIGKILL');
    return this.#exited;
  }
}

interface Total {
  readonly count: number;
  readonly sum: number;
}

/** Produces events until it is stopped, and computes the expected results with plain objects. */
class Load {
  readonly totals: Record<string, Total> = {};
  readonly windows: Record<string, number> = {};
  count = 0;
  #isStopped = false;
  readonly #done: Promise<void>;

  constructor(client: Client) {
    this.#done = this.#run(client);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#done;
  }

  async #run(client: Client): Promise<void> {
    const producer = client.producer();
    while (!this.#isStopped) {
      for (let index = 0; index < 40; index++) {
        const id = this.count++;
        const [page, amount] = [`page-${(id * id) % 997}`, id % 101];
        const { count = 0, sum = 0 } = this.totals[page] ?? {};
        this.totals[page] = { count: count + 1, sum: sum + amount };
        const start = id - (id % 1000);
        const window = JSON.stringify({ key: page, start, end: start + 1000 });
        this.windows[window] = (this.windows[window] ?? 0) + 1;
        await producer.write({
          topic: 'events',
          key: `user-${id % 211}`,
          value: JSON.stringify({ id, page, amount }),
          timestamp: id,
        });
      }
      await sleep(200);
    }
    await producer.close();
  }
}

/** Collects the committed records of a topic as they arrive. */
function follow<Value>(client: Client, topic: string): readonly ConsumerRecord<string | null, Value>[] {
  const records: ConsumerRecord<string | null, Value>[] = [];
  const deserializers = { keyDeserializer: text.deserialize, valueDeserializer: json.deserialize<Value> };
  const read = async () => {
    for await (const record of client.consumer({ topics: [topic], from: 'beginning', ...deserializers }))
      records.push(record as (typeof records)[number]);
  };
  void read();
  return records;
}

const latestOf = <Value>(records: readonly ConsumerRecord<string | null, Value>[]): Record<string, Value> =>
  Object.fromEntries(records.map(({ key, value }) => [key, value]));

/** Runs three instances on three nodes through the faults, and returns once all input has been committed. */
async function runThroughFaults(guarantee: 'exactly-once' | 'at-least-once', log: string[]) {
  const directory = await newDirectory();
  const sessions = ['--group-consumer-min-session-timeout-ms', '10000', '--group-consumer-session-timeout-ms', '10000'];
  const cluster = await ProcessCluster.start(directory, { options: [...smallInternalTopics, ...sessions] });
  const client = await connect(cluster.gateways);
  for (const topic of ['events', 'copies', 'totals', 'windows']) await client.admin.createTopic(topic, { partitions: 6 });
  const copies = follow<number>(client, 'copies');
  const totals = follow<Total>(client, 'totals');
  const windows = follow<number>(client, 'windows');
  const load = new Load(client);
  const running = [0, 1, 2].map((index) => {
    const bootstrap = [...cluster.gateways.slice(index), ...cluster.gateways.slice(0, index)];
    // The first instance's state is far larger than its cache.
    const cacheSize = index === 0 ? 64 * 1024 : 64 * 1024 * 1024;
    const stateDirectory = join(directory, `state-${index}`);
    return new Instance(
      { applicationId: 'app', bootstrap, guarantee, stateDirectory, cacheSize, standbyReplicas: index % 2 },
      log,
    );
  });
  const at = (index: number) => running[index] as Instance;
  const progress = async () => {
    const before = totals.length;
    await expect.poll(() => totals.length, patience).toBeGreaterThan(before + 300);
  };
  const restart = (index: number) => {
    running[index] = new Instance(at(index).options, log);
  };
  const settle = async () => {
    await expect.poll(() => running.map(({ runningCount }) => runningCount), patience).toEqual([4, 4, 4]);
    await progress();
    await sleep(Math.random() * 200);
  };
  const restartNode = async (nodeId: number) => {
    await cluster.start(nodeId);
    await expect.poll(async () => (await client.admin.describeCluster()).unhealthy, patience).toEqual([]);
  };

  for (const index of [0, 1, 2]) {
    await settle();
    log.push(`killing instance ${index}`);
    await at(index).kill();
    if (index === 2) rmSync(at(index).options.stateDirectory as string, { recursive: true });
    if (index > 0) await progress();
    restart(index);
    await settle();
    log.push(`killing node ${index + 1}`);
    await cluster.node(index + 1).kill('SIGKILL');
    if (index === 1)
      await at(0)
        .kill()
        .then(() => restart(0));
    await progress();
    await restartNode(index + 1);
  }
  // With at-least-once, nothing fences the changelog records of an instance that wakes up.
  if (guarantee === 'exactly-once') {
    await settle();
    log.push('freezing instance 1 until the others have its tasks');
    at(1).child.kill('SIGSTOP');
    await expect.poll(() => at(0).runningCount + at(2).runningCount, patience).toBe(12);
    await progress();
    at(1).child.kill('SIGCONT');
  }
  await settle();
  log.push('killing all instances');
  await Promise.all(running.map((instance) => instance.kill()));
  for (const index of [0, 1, 2]) restart(index);
  await settle();
  await load.stop();
  const lag = async () => (await client.admin.describeGroup('app')).partitions.reduce((sum, each) => sum + (each.lag ?? 1), 0);
  await expect.poll(lag, patience).toBe(0);
  await expect.poll(() => new Set(copies.map(({ value }) => value)).size, patience).toBe(load.count);
  return { client, load, copies, totals, windows, running };
}

function withLog(run: (log: string[]) => Promise<void>): () => Promise<void> {
  const log: string[] = [];
  return () => run(log).finally(() => console.log(log.join('\n')));
}

test(
  'exactly-once results equal a plain model while instances and nodes are killed',
  { timeout: 900_000 },
  withLog(async (log) => {
    const { client, load, copies, totals, windows, running } = await runThroughFaults('exactly-once', log);
    await expect.poll(() => totals.length, patience).toBeGreaterThanOrEqual(load.count);
    expect(latestOf(totals)).toEqual(load.totals);
    await expect.poll(() => latestOf(windows), patience).toEqual(load.windows);
    expect([copies.length, totals.length]).toEqual([load.count, load.count]);
    // A reader never saw a count repeat, skip or go back, and saw the copies of each key in order.
    const last = new Map<string | null, number>();
    for (const { key, value } of totals) {
      expect(value.count).toBe((last.get(key) ?? 0) + 1);
      last.set(key, value.count);
    }
    for (const { key, value } of copies) {
      expect(value).toBeGreaterThan(last.get(key) ?? -1);
      last.set(key, value);
    }
    for (const instance of running) {
      instance.child.stdin.write('\n');
      await expect.poll(() => instance.rows?.length, patience).toBeDefined();
      expect(Object.fromEntries(instance.rows?.map(({ key, value }) => [key, value]) ?? [])).toEqual(load.totals);
    }
    log.push(`${load.count} events`);
    await client.close();
  }),
);

test(
  'at-least-once loses no record while instances and nodes are killed',
  { timeout: 900_000 },
  withLog(async (log) => {
    const { client, load, totals } = await runThroughFaults('at-least-once', log);
    const short = () => {
      const latest = latestOf(totals);
      return Object.entries(load.totals).filter(([page, { count }]) => (latest[page]?.count ?? 0) < count);
    };
    await expect.poll(short, patience).toEqual([]);
    log.push(`${load.count} events, ${totals.length} updates`);
    await client.close();
  }),
);
