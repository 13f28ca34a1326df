import * as fs from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, ProducerFencedError } from '@millrace/client';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../support/cluster-process.mjs';
import { committedRecords, killWorkers, type RunningWorker, startWorker } from '../../../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../../support/directory.js';
import { freeze } from '../../../support/freeze.js';
import { killAll } from '../../../support/node-process.mjs';
import { smallInternalTopics } from '../../../support/transactions.js';

const shortSessions = ['', 'min-'].flatMap((bound) => [
  `--group-consumer-${bound}session-timeout-ms=8000`,
  `--group-consumer-${bound}heartbeat-interval-ms=1000`,
]);
const lineCountMax = 120_000;

let cluster: ProcessCluster;
let client: Client;
const started: RunningWorker[] = [];

removeDirectoriesAfterwards();
beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory(), { options: [...shortSessions, ...smallInternalTopics] });
  client = await connect(cluster.gateways);
}, 120_000);
afterEach(({ task }) => {
  killWorkers();
  const logs = started.splice(0).map(({ log }) => log.slice(-25).join('\n'));
  if (task.result?.state === 'fail') console.log(logs.join('\n\n'));
});
afterAll(async () => {
  await client.destroy();
  killAll();
});

const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 120_000, interval: 500 });
const hostOf = ({ url }: RunningWorker) => new URL(url).host;

async function start(group: string): Promise<RunningWorker> {
  const worker = await startWorker(cluster.gateways.join(), { args: ['--group', group] });
  started.push(worker);
  return worker;
}

/** Writes numbered lines, and rotates as logrotate does: in turn by renaming, and by copying and truncating. */
class RotatingLog {
  readonly path: string;
  readonly lines: string[] = [];
  rotationCount = 0;

  constructor(directory: string) {
    fs.mkdirSync(directory);
    this.path = join(directory, 'app.log');
  }

  write(): void {
    if (this.lines.length >= lineCountMax) return;
    const added = Array.from({ length: 5 }, (_, index) => `${this.path.split('/').at(-2)} line ${this.lines.length + index}`);
    const text = `${added.join('\n')}\n`;
    for (const part of [text.slice(0, -3), text.slice(-3)]) fs.appendFileSync(this.path, part);
    if (this.lines.push(...added) % 400 === 0) this.#rotate();
  }

  #rotate(): void {
    for (let number = this.rotationCount++; number > 0; number--)
      fs.renameSync(`${this.path}.${number}`, `${this.path}.${number + 1}`);
    (this.rotationCount % 2 === 0 ? fs.renameSync : fs.copyFileSync)(this.path, `${this.path}.1`);
    fs.writeFileSync(this.path, '');
  }
}

test('every line arrives once and in order while files rotate, and workers and brokers are killed and frozen', {
  timeout: 900_000,
}, async () => {
  const root = await newDirectory();
  const logs = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => new RotatingLog(join(root, name)));
  let [first, second] = await Promise.all([start('kills'), start('kills')]);
  const writing = setInterval(() => logs.map((log) => log.write()), 40);
  onTestFinished(() => clearInterval(writing));
  const retries = { 'errors.retry.delay.max.ms': 2_000 };
  const source = {
    ...retries,
    'connector.class': 'file-source',
    file: `${root}/*/app.log`,
    topic: 'logs',
    'poll.interval.ms': 30,
    'topic.creation.default.partitions': 3,
  };
  await first.put('tail', { ...source, 'tasks.max': 4 });
  await second.put('archive', { ...retries, 'connector.class': 'file-sink', topics: 'logs', file: join(root, 'archive') });

  const untilCaughtUp = async () => {
    const latest = logs.map(({ lines }) => lines.at(-1));
    await eventually(
      async () => (await committedRecords(client, 'logs')).filter(({ value }) => latest.includes(value)).length,
    ).toBeGreaterThanOrEqual(logs.length);
  };
  const untilShared = async () => {
    const hosts = new Set([first, second].map(hostOf));
    await eventually(async () => new Set((await first.tasks('tail')).map((task) => task.worker_id))).toEqual(hosts);
    await untilCaughtUp();
  };
  await untilShared();

  await first.kill('SIGKILL');
  await untilCaughtUp();
  first = await start('kills');
  await untilShared();

  // The frozen worker wakes up after its tasks have moved.
  await freeze(second.pid);
  await eventually(async () => new Set((await first.tasks('tail')).map((task) => task.worker_id))).toEqual(
    new Set([hostOf(first)]),
  );
  process.kill(second.pid, 'SIGCONT');
  await untilShared();

  // The frozen worker wakes up after the files have been divided among another number of tasks.
  await freeze(first.pid);
  await second.put('tail', { ...source, 'tasks.max': 5 });
  await eventually(async () => (await second.tasks('tail')).some(({ state }) => state === 'RUNNING')).toBe(true);
  process.kill(first.pid, 'SIGCONT');
  await untilShared();

  // The workers are connected to the first node.
  await cluster.node(1).kill('SIGKILL');
  await untilCaughtUp();
  await cluster.start(1);
  await eventually(async () =>
    (await client.admin.listTopics()).every(({ partitions }) =>
      partitions.every(({ inSyncReplicas }) => inSyncReplicas.length === 3),
    ),
  ).toBe(true);

  await freeze(cluster.node(2).pid);
  await untilCaughtUp();
  process.kill(cluster.node(2).pid, 'SIGCONT');
  await untilShared();

  await Promise.all([first.kill('SIGKILL'), second.kill('SIGKILL')]);
  const rotationCount = logs[0]?.rotationCount ?? 0;
  await eventually(() => logs[0]?.rotationCount).toBeGreaterThan(rotationCount + 2);
  [first, second] = await Promise.all([start('kills'), start('kills')]);
  clearInterval(writing);
  await untilShared();

  const records = await committedRecords(client, 'logs');
  for (const { path, lines } of logs) expect(records.filter(({ key }) => key === path).map(({ value }) => value)).toEqual(lines);
  await eventually(() => {
    const archived = new Set(fs.readFileSync(join(root, 'archive'), 'utf8').split('\n'));
    return records.filter(({ value }) => !archived.has(value)).length;
  }).toBe(0);
});

test('a task that no longer exists after a change cannot commit', { timeout: 300_000 }, async () => {
  const worker = await start('zombie');
  const source = { 'connector.class': 'file-source', file: join(await newDirectory(), 'none'), topic: 'haunted' };
  await worker.put('tail', { ...source, 'tasks.max': 2 });
  await eventually(() => worker.tasks('tail')).toMatchObject([{ state: 'RUNNING' }, { state: 'RUNNING' }]);
  const { generation } = JSON.parse((await committedRecords(client, 'zombie-configs'))[0]?.value ?? '');

  const committing = client.producer({ transactionalId: `zombie-tail-${generation}-1` }).transaction(async (transaction) => {
    await transaction.send({ topic: 'haunted', value: 'late' });
    await worker.put('tail', source);
    await eventually(() => worker.tasks('tail')).toMatchObject([{ state: 'RUNNING' }]);
  });
  await expect(committing).rejects.toThrow(ProducerFencedError);
});

test("a restarted task waits for its offsets if they follow another task's open transaction", { timeout: 300_000 }, async () => {
  const worker = await start('hidden');
  const file = join(await newDirectory(), 'app.log');
  const values = async () => (await committedRecords(client, 'waited')).map(({ value }) => value);
  await worker.put('tail', { 'connector.class': 'file-source', file, topic: 'waited', 'stall.timeout.ms': 1_000 });
  await eventually(() => worker.tasks('tail')).toMatchObject([{ state: 'RUNNING' }]);

  await client.producer({ transactionalId: 'other' }).transaction(async (transaction) => {
    await transaction.send({ topic: 'hidden-offsets', key: '["other",{}]', value: '{}' });
    fs.appendFileSync(file, 'one\n');
    await eventually(values).toEqual(['one']);
    await worker.request('POST', '/connectors/tail/tasks/0/restart');
    await eventually(() => worker.tasks('tail')).toMatchObject([{ state: 'STALLED' }]);
  });
  fs.appendFileSync(file, 'two\n');
  await eventually(values).toEqual(['one', 'two']);
});

test('concurrent creations through two workers succeed once for each name', { timeout: 300_000 }, async () => {
  const workers = await Promise.all([start('race'), start('race')]);
  const config = { 'connector.class': 'http-sink', topics: 'none', url: 'http://127.0.0.1:1' };
  const create = async (name: string) => {
    const responses = await Promise.all(workers.map((worker) => worker.request('POST', '/connectors', { name, config })));
    return responses.map(({ status }) => status).sort();
  };
  expect(await Promise.all(['a', 'b', 'c'].map(create))).toEqual(Array(3).fill([201, 409]));
  for (const worker of workers) expect((await worker.request('GET', '/connectors')).body).toEqual(['a', 'b', 'c']);
});
