import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { noFindings } from '../../../ts/load/records.js';
import type { LoadResult } from '../../../ts/load/result.js';
import { runCommand, startCommand, waitForOutput } from '../../support/cli/command.js';
import { freePort, installCommandWrapper } from '../../support/cli/command-wrapper.js';
import { runHelpExample } from '../../support/cli/help-example.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { adminOf, initSecure, startInitialized } from '../../support/security/init.js';

vi.setConfig({ testTimeout: 300_000 });
removeDirectoriesAfterwards();
let [node, client, directory] = [] as unknown as [RunningNode, Client, string];
beforeAll(async () => {
  directory = await newDirectory();
  const port = await freePort();
  installCommandWrapper(join(directory, 'bin'), port);
  node = await startNode(join(directory, 'data'), ['--gateway', `127.0.0.1:${port}`]);
  client = await connect(node.gateway);
});
afterAll(() => client.close().finally(killAll));
afterEach(async () => {
  expect((await client.admin.listTopics()).filter(({ name }) => !name.startsWith('__'))).toEqual([]);
  expect(await client.admin.listGroups()).toEqual([]);
});

const argumentsOf = (options: string) => `load --bootstrap ${node.gateway} --json --duration 2 --warmup 0 ${options}`.split(' ');

async function load(options: string, expectedStatus = 0): Promise<LoadResult> {
  const { status, stdout, stderr } = await runCommand(argumentsOf(options));
  expect({ status, stderr }).toMatchObject({ status: expectedStatus });
  const result: LoadResult = JSON.parse(stdout);
  expect(result.findings).toEqual(noFindings());
  const found = result.records.acknowledged * (options.includes('requests') ? 2 : 1);
  expect(result.readBack).toEqual({ found, expired: 0, unchecked: 0 });
  return result;
}

test.each([
  ['throughput --max-bytes 8MiB --duration 60', 8192, 8192],
  ['services --rate 300 --topics 3', 600, 1200],
  ['dashboard --rate 200 --subscriptions 40 --keys 20', 400, 800],
  ['visitors --rate 200 --subscriptions 10', 400, 400],
  ['requests --rate 200', 400, 400],
  ['queue --rate 200 --consumers 3', 400, 400],
  ['backlog --rate 500 --backlog 256KiB', 1000, 1000],
])('the preset %s delivers every record to every subscription', async (options, acknowledged, delivered) => {
  const result = await load(`--threads 2 --preset ${options}`);
  // A table may skip values.
  const hasTables = /^(dashboard|visitors)/.test(options);
  expect(result.records).toMatchObject({ acknowledged, ...(!hasTables && { delivered }) });
  expect(result.pages !== undefined && result.pages.returnSeconds > 0).toBe(hasTables);
  expect(result.backlog !== undefined).toBe(options.startsWith('backlog'));
});

test.each([
  ['websocket', 'zstd'],
  ['kafka', 'gzip'],
  ['kafka', 'zstd'],
])('over %s, a ramp of payloads is stored with %s in transactions, and a group commits its offsets', async (protocol, codec) => {
  const file = join(directory, 'payloads.txt');
  writeFileSync(file, `${'a'.repeat(9000)}\n${'b'.repeat(11_000)}\n`);
  const writing = `--ramp-from 10 --rate 70 --duration 8 --payload-file ${file} --compression ${codec} --transactions`;
  const over = protocol === 'kafka' ? ` --kafka ${node.kafka}` : '';
  const running = load(`${writing} --delivery group --consumers 2 --partitions 2 --threads 1${over}`);
  const findTopic = async () => (await client.admin.listTopics()).find(({ name }) => name.endsWith('-0-0'))?.name;
  await expect.poll(findTopic).toBeDefined();
  const topic = (await findTopic()) ?? '';
  await expect
    .poll(async () => (await client.admin.describeGroup(`${topic}-0`)).partitions.filter(({ offset }) => Number(offset) > 0))
    .toHaveLength(2);
  const { records, next } = await fetch(client, { topic, partition: 0, offset: 0 });
  const payloads = Array.from(records, ({ value }) => Buffer.from(value ?? []).toString('utf8', 24));
  expect(payloads[0]).toMatch(/^(a{9000}|b{11000})$/);
  // Commit markers take the other offsets.
  expect(payloads.length).toBeLessThan(next.offset);
  for (const { size, highWatermark } of (await client.admin.describeTopic(topic)).usage)
    expect(size / highWatermark).toBeLessThan(2000);
  expect(await running).toMatchObject({ workload: { recordSize: 10_024 }, records: { acknowledged: 320, delivered: 320 } });
});

test('visitors of a secured node log in with tokens of their own', async () => {
  const home = await newDirectory();
  await initSecure(home, '--host', await reserveHost());
  const secured = await startInitialized(home);
  writeFileSync(join(home, 'password'), adminOf(home).secret);
  const login = `--bootstrap ${secured.gateway} --ssl-ca ${home}/ca.pem --user admin --password-file ${home}/password`;
  // One subject may have only 16 connections.
  const { records, notes } = await load(`${login} --preset visitors --subscriptions 20 --rate 100 --threads 1`);
  expect([records.delivered >= 20, notes.join()]).toEqual([true, expect.not.stringContaining('no tokens')]);
  await secured.kill('SIGKILL');
});

test("an OpenMessaging workload with keys runs over the Kafka protocol, beside the node's metrics", async () => {
  const file = join(directory, 'workload.yaml');
  const counts = { topics: 2, partitionsPerTopic: 4, subscriptionsPerTopic: 2, consumerPerSubscription: 2, producersPerTopic: 2 };
  const fields = { ...counts, messageSize: 100, producerRate: 400, testDurationMinutes: 5, keyDistributor: 'KEY_ROUND_ROBIN' };
  writeFileSync(
    file,
    Object.entries(fields)
      .map(([name, value]) => `${name}: ${value}\n`)
      .join(''),
  );
  const result = await load(`--kafka ${node.kafka} --workload ${file} --duration 12 --threads 2`);
  expect(result.records).toMatchObject({ acknowledged: 4800, delivered: 9600 });
  expect(result.nodes).toMatchObject([{ nodeId: 1, cores: expect.any(Number), syncP99Ms: expect.any(Number) }]);
});

test('--find-max exits with 6 if no rate keeps the p99', async () => {
  const { search } = await load('--find-max --max-p99-ms 0.001 --rate 100 --duration 1 --durability buffered --threads 1', 6);
  expect(search?.maxRate).toBe(0);
  expect(search?.steps.map(({ targetRate }) => targetRate)).toEqual([100, 100, 200, 200, 50, 25, 13, 6]);
});

test('an interrupted --find-max reports the highest rate so far', async () => {
  const search = startCommand(argumentsOf('--find-max --max-p99-ms 60000 --rate 50 --threads 1'));
  await waitForOutput(search.child.stderr, /: sustained/);
  search.child.kill('SIGINT');
  const result: LoadResult = JSON.parse((await search.result).stdout);
  expect(result.failure).toBe('it was interrupted');
  expect(result.search?.maxRate).toBeGreaterThan(0);
});

test('a run in which no record is measured fails', async () => {
  const { failure } = await load('--rate 50 --record-size 100 --warmup 3 --max-bytes 100', 1);
  expect(failure).toContain('no record was due');
});

test('a queue continues after a crash has voided its locks', async () => {
  const running = startCommand(argumentsOf('--preset queue --rate 500 --consumers 2 --threads 1 --duration 15'));
  await waitForOutput(running.child.stderr, /measuring/);
  await node.kill('SIGKILL');
  node = await startNode(join(directory, 'data'), ['--gateway', node.gateway]);
  expect(await running.result).toMatchObject({ status: 0 });
});

test('two machines divide the rate, and both print the sum of their figures', async () => {
  const [one, other] = await Promise.all([1, 2].map(() => load('--machines 2 --rate 300 --threads 1')));
  expect(one).toMatchObject({ workload: { rate: 300, topics: 2 }, records: { acknowledged: 600, delivered: 600 } });
  expect([one?.generators.length, one?.latency.endToEnd?.count]).toEqual([2, 600]);
  expect(other?.latency).toEqual(one?.latency);
});

test('machines with different workloads start no load', async () => {
  const results = await Promise.all([100, 200].map((rate) => runCommand(argumentsOf(`--machines 2 --rate ${rate}`))));
  const rejected = { status: 1, stdout: '', stderr: expect.stringContaining('different workloads') };
  expect(results).toEqual([rejected, rejected]);
});

test('when one machine gets SIGTERM, the other stops too', async () => {
  const start = () => startCommand(argumentsOf('--machines 2 --rate 100 --duration 600 --threads 1'));
  const [one, other] = [start(), start()];
  await waitForOutput(one.child.stderr, /measuring/);
  one.child.kill('SIGTERM');
  expect(await one.result).toMatchObject({ status: 1 });
  expect(await other.result).toMatchObject({ status: 1, stderr: expect.stringContaining('another machine gave up') });
});

test('a machine that resumes after the other has left does not create their topic again', async () => {
  const start = () => startCommand(argumentsOf('--machines 2 --rate 100 --duration 600 --threads 1'));
  const one = start();
  await expect
    .poll(() => client.admin.listTopics(), { timeout: 60_000 })
    .toContainEqual(expect.objectContaining({ name: 'millrace-load-test-machines' }));
  const other = start();
  await waitForOutput(other.child.stderr, /measuring/);
  other.child.kill('SIGSTOP');
  one.child.kill('SIGTERM');
  await one.result;
  other.child.kill('SIGCONT');
  expect(await other.result).toMatchObject({ status: 1 });
});

test('the examples of load and load compare run successfully', async () => {
  await runHelpExample('load', directory);
  const result = JSON.stringify(await load('--rate 100'));
  for (const name of ['kafka.json', 'millrace.json']) writeFileSync(join(directory, name), result);
  await runHelpExample('load compare', directory);
});
