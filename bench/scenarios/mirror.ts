// Copies a prefilled topic from one Millrace node to a new one, with a link and with MirrorMaker 2.
//
// The first third of the records is a warm-up. CPU is that of the destination and MirrorMaker together, because a link runs inside
// the destination.
// ```
// node dist/bench/scenarios/mirror.js --directory DIR --case "100 B lz4" --cache DIR [--quick]
// ```
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Admin } from '@millrace/client';
import * as sdk from '@millrace/client';
import type { Numbers } from '../harness/measurement.js';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { type MillraceNode, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { mirrorMakerJars, startMirrorMaker } from '../peers/mirror-maker.js';
import { isAvailable, missingPeersOf } from '../peers/outcome.js';

const workloads = [
  { name: '100 B lz4', size: 100, compression: 'lz4', fullCount: 7_500_000 },
  { name: '1 KiB', size: 1024, compression: 'none', fullCount: 1_500_000 },
] as const;
const topic = 'events';
const partitions = 8;
const pollIntervalMs = 20;
const waitSecondsMax = 300;

interface Run extends ResourceUsage {
  readonly count: number;
  readonly storedSize: number;
}

interface Variant {
  readonly name: string;
  readonly runs: Run[];
  /** Returns the process that copies, unless that is the destination. */
  start(destination: MillraceNode): Promise<ChildProcess | undefined>;
}

const context = parseScenarioContext();
const workload = workloads.find(({ name }) => name === context.case);
if (workload === undefined)
  throw new Error(`unknown case "${context.case}": expected ${workloads.map(({ name }) => name).join(' or ')}`);
const { size, compression, fullCount } = workload;
const recordsCount = context.isQuick ? fullCount / 6 : fullCount;
const source = await startMillrace(join(context.directory, 'source'));

/** Half of each value is random, so that it compresses to a little more than half. */
async function fill(): Promise<void> {
  const client = await sdk.connect(source.address);
  await client.admin.createTopic(topic, { partitions });
  const producer = client.producer({ compression });
  const values = Array.from({ length: 65_537 }, () => Buffer.concat([randomBytes(size / 2), Buffer.alloc(size / 2, 'field:')]));
  for (let index = 0; index < recordsCount; index++) {
    const backpressure = producer.write({ topic, partition: index % partitions, value: values[index % values.length] ?? null });
    if (backpressure !== undefined) await backpressure;
  }
  await client.close();
}

/** Waits until the destination has at least `wanted` records, and returns how many it has. */
async function untilCopied(admin: Admin, wanted: number): Promise<number> {
  const deadlineMs = performance.now() + waitSecondsMax * 1000;
  for (;;) {
    const ends = await admin.listOffsets(topic, 'end').catch(() => []);
    const count = ends.reduce((sum, { offset }) => sum + offset, 0);
    if (count >= wanted) return count;
    if (performance.now() > deadlineMs) throw new Error(`${count} of ${wanted} records were copied in ${waitSecondsMax} s`);
    await sleep(pollIntervalMs);
  }
}

/** A new node stalls once under load while it writes about 512 MiB besides the records, so both variants get a used one. */
async function warmUp(destination: MillraceNode, admin: Admin): Promise<void> {
  await createLink(destination);
  await untilCopied(admin, recordsCount);
  await fetch(`http://${destination.address}/api/v1/mirrors/bench`, { method: 'DELETE' });
  await admin.deleteTopic(topic);
}

async function runOnce({ start, runs }: Variant): Promise<void> {
  const data = join(context.directory, 'destination');
  const destination = await startMillrace(data, '--group-initial-rebalance-delay-ms', '0');
  const client = await sdk.connect(destination.address);
  await warmUp(destination, client.admin);
  const copier = await start(destination);
  const warmUpCount = await untilCopied(client.admin, recordsCount / 3);
  const [server, own] = [meter([destination.pid].concat(copier?.pid ?? [])), meter(process.pid)];
  const count = await untilCopied(client.admin, recordsCount);
  const measured = { server: server(), client: own(), count: count - warmUpCount };
  if (count !== recordsCount) throw new Error(`the copy has ${count} records instead of ${recordsCount}`);
  const { usage } = await client.admin.describeTopic(topic);
  runs.push({ ...measured, storedSize: usage.reduce((sum, each) => sum + each.size, 0) });
  copier?.kill('SIGKILL');
  await client.close();
  await destination.end();
  rmSync(data, { recursive: true });
}

async function createLink({ address }: MillraceNode): Promise<undefined> {
  const body = JSON.stringify({ name: 'bench', topics: topic, source: { bootstrap: [source.kafka] } });
  const response = await fetch(`http://${address}/api/v1/mirrors`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  });
  if (!response.ok) throw new Error(`the mirror was not created: ${await response.text()}`);
}

const rate = ({ count, client }: Run) => count / 1000 / client.wallSeconds;

function numbersOf({ name, runs }: Variant): Numbers {
  return {
    [`${name}_krecords_per_s`]: perRun(runs, rate),
    [`${name}_bytes_per_record`]: perRun(runs, ({ storedSize }) => storedSize / recordsCount),
    ...usageNumbers(name, runs, 'million', ({ count }) => count / 1e6),
  };
}

function mirrorMaker(jars: string): Variant {
  const flow = { source: source.kafka, topic, compression };
  return {
    name: 'kafka',
    runs: [],
    start: async ({ kafka }) => startMirrorMaker(jars, context.directory, { ...flow, target: kafka }),
  };
}

const jars = mirrorMakerJars(context.cache);
const ours: Variant = { name: 'ours', runs: [], start: createLink };
const peers = isAvailable(jars) ? [mirrorMaker(jars.value)] : [];
await fill();
await interleave([ours, ...peers], runCountOf(context), runOnce);
const ratios = peers.map(({ runs }) => ({
  rate_ratio: ratiosPerRun(ours.runs, runs, rate),
  cpu_ratio: ratiosPerRun(ours.runs, runs, ({ server, count }) => server.cpuSeconds / count),
}));
printMeasurement('mirror', context.case, {
  peer: 'MirrorMaker 2: two tasks, batches of 256 KiB, at least once',
  runs: ours.runs.length,
  ...Object.assign({}, ...[ours, ...peers].map(numbersOf), ...ratios),
  ...missingPeersOf([jars]),
});
await source.end();
