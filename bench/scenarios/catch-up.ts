// What a reader that catches up on a backlog costs a quiet topic: the time from send to arrival at one record a millisecond, on a
// node with one shard. Runs alternate between:
//
// - `alone`: without the reader;
// - `cold`: the reader has its own connection, and reads from the drive;
// - `cached`: the same, from the page cache;
// - `shared`: the quiet topic's consumer also reads the backlog from the drive, on its one connection.
//
// A reader with its own connection stands for a client on another machine. It runs at idle priority, so that its CPU time does
// not delay the others. A case is `Kafka protocol`, `WebSocket` or `SDK`. `buffered` may follow for a quiet topic that is not
// synced, or `proxied` for consumers on a second node.
// ```
// node dist/bench/scenarios/catch-up.js --directory DIR --case WebSocket [--quick]
// ```
import { execFileSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { planNodes } from '../harness/cluster.js';
import { meter } from '../harness/meters/processes.js';
import { createTopic, guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, percentile, perRun, ratiosPerRun } from '../harness/statistics.js';
import { syncFilesystem } from '../harness/sync-filesystem.js';
import { produceRequestOf, type Run, startCatchUpClient } from '../load/catch-up-client.js';
import { backlogBatch, backlogCount, recordsPerBatch, topics } from '../load/catch-up-consumers.js';
import { KafkaConnection } from '../load/kafka/connection.js';

const context = parseScenarioContext();
const kind = context.case.startsWith('Kafka') ? 'kafka' : context.case.startsWith('SDK') ? 'sdk' : 'webSocket';
const durability = context.case.endsWith('buffered') ? 'buffered' : 'fsync';
const seconds = 2;

const peers = (await planNodes()).map(({ peerPort }) => `127.0.0.1:${peerPort}`);
const dataOf = (nodeId: number) => join(context.directory, `node-${nodeId}`);
const start = (nodeId: number, ...options: string[]) =>
  startMillrace(dataOf(nodeId), '--shards=1', `--node-id=${nodeId}`, `--peer=${peers[nodeId - 1]}`, ...options);

/** Returns the segment files that hold the backlog. */
async function writeBacklog(address: string): Promise<readonly string[]> {
  const connection = await KafkaConnection.open(address);
  const request = produceRequestOf(topics.backlog, backlogBatch);
  for (let count = 0; count < backlogCount; count += 16 * recordsPerBatch)
    await Promise.all(Array.from({ length: 16 }, () => connection.request(produce, 9, request)));
  connection.close();
  syncFilesystem(context.directory);
  const paths = readdirSync(dataOf(1), { recursive: true, encoding: 'utf8' }).map((path) => join(dataOf(1), path));
  return paths.filter((path) => path.endsWith('.log') && statSync(path).size > 16 << 20);
}

const leader = await start(1, `--quorum=1@${peers[0]}`);
await createTopic(leader, topics.quiet, durability);
await createTopic(leader, topics.backlog, 'buffered');
const files = await writeBacklog(leader.kafka);
const gateway = context.case.endsWith('proxied') ? await start(2, `--join=${peers[0]}`) : leader;
const nodes = [...new Set([gateway, leader])];

const [consumer, reader] = [startCatchUpClient(), startCatchUpClient()];
const address = kind === 'kafka' ? gateway.kafka : gateway.address;
await consumer.call('connect', kind, address, leader.kafka);
await reader.call('connect', kind === 'sdk' ? 'webSocket' : kind, address);
execFileSync('chrt', ['--idle', '--all-tasks', '--pid', '0', String(reader.pid)]);

const idle = { latenciesMs: [], megabytes: 0, readingSeconds: 0 };

function variantOf(name: string, consumerRun: Run | undefined, readerRun: Run | undefined) {
  const runs: { readonly latenciesMs: readonly number[]; readonly rate: number; readonly cpuPerGb: number }[] = [];
  const run = async () => {
    const spent = meter(nodes.map(({ pid }) => pid));
    const [consumed, read] = await Promise.all([
      consumerRun ? consumer.call('run', consumerRun) : idle,
      readerRun ? reader.call('run', readerRun) : idle,
    ]);
    const rate = (consumed.megabytes + read.megabytes) / (consumed.readingSeconds + read.readingSeconds);
    runs.push({
      latenciesMs: consumed.latenciesMs,
      rate,
      cpuPerGb: (1000 * spent().cpuSeconds) / (consumed.megabytes + read.megabytes),
    });
  };
  return { name, runs, run };
}

const fromDrive = { seconds, evictedFiles: files };
const alone = variantOf('alone', { seconds }, undefined);
const cold = variantOf('cold', { seconds }, fromDrive);
const cached = variantOf('cached', { seconds }, { seconds, evictedFiles: [] });
const shared = variantOf('shared', fromDrive, undefined);
const readerAlone = variantOf('reader_alone', undefined, fromDrive);
for (const run of [fromDrive, { seconds }]) await variantOf('warm-up', run, fromDrive).run();
await interleave([alone, cold, cached, shared, readerAlone], runCountOf(context), async ({ name, run }) => {
  for (const file of name === 'cached' ? files : []) execFileSync('cat', [file], { stdio: 'ignore' });
  await run();
});

const latency = (share: number) => (run: (typeof alone.runs)[number]) => percentile(run.latenciesMs, share);
printMeasurement('catch-up', context.case, {
  ack: guarantees[durability],
  peer: 'the same without the reader',
  runs: alone.runs.length,
  ...Object.fromEntries([
    ...[alone, cold, cached, shared].flatMap(({ name, runs }) => [
      [`${name}_p50_ms`, perRun(runs, latency(0.5))],
      [`${name}_p99_ms`, perRun(runs, latency(0.99))],
    ]),
    ...[cold, cached, shared].map(({ name, runs }) => [`${name}_p99_ratio`, ratiosPerRun(runs, alone.runs, latency(0.99))]),
    ...[cold, cached, shared, readerAlone].map(({ name, runs }) => [`${name}_mb_per_s`, perRun(runs, (run) => run.rate)]),
  ]),
  reader_alone_cpu_per_gb: perRun(readerAlone.runs, ({ cpuPerGb }) => cpuPerGb),
});
for (const client of [consumer, reader]) client.kill();
for (const node of nodes) await node.end();
