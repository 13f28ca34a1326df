// Startup time from exec to ready and to the first durable acknowledgement, and the memory of an idle server.
// ```
// node dist/bench/scenarios/cold-start.js --directory DIR --case "new directory" --native PROGRAM --cache DIR [--quick]
// ```
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Server } from '../harness/child-server.js';
import type { Numbers } from '../harness/measurement.js';
import { meter, usageSinceStart } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { interleave, perRun } from '../harness/statistics.js';
import { produceDurably, startToAck } from '../load/first-ack.js';
import { secondsToAck } from '../load/kafka/first-ack.js';
import { startBareServer } from '../peers/bare.js';
import { startKafka } from '../peers/kafka.js';
import { startNats, storeOne } from '../peers/nats.js';
import { isAvailable, type Peer } from '../peers/outcome.js';

const idleMs = 1000;
const recordsCount = 50_000;

interface Start {
  readonly server: Pick<Server, 'pid' | 'readyMs' | 'end'>;
  readonly ackSeconds: number;
}

interface StartRun extends ResourceUsage {
  readonly readySeconds: number;
  readonly ackSeconds: number;
}

interface Variant {
  /** The prefix of its metric names. */
  readonly prefix: '' | 'kafka_' | 'nats_' | 'bare_';
  readonly start: () => Promise<Start>;
  readonly runs: StartRun[];
}

/** Prepares a variant and returns its start function. Each start uses a new directory. */
type PrepareVariant = (context: ScenarioContext) => Promise<Peer<Variant['start']>>;

/**
 * Each variant's first start is not measured. It compiles code and loads files into the page cache.
 */
const starts: readonly (readonly [Variant['prefix'], PrepareVariant])[] = [
  ['', prepareMillrace],
  ['kafka_', prepareKafka],
  ['nats_', prepareNats],
  ['bare_', prepareBare],
];

async function prepareMillrace({ directory }: ScenarioContext): Promise<Peer<Variant['start']>> {
  const data = join(directory, 'data');
  const warm = await startMillrace(data);
  await produceDurably(warm, recordsCount);
  await warm.end();
  const start = async () => {
    rmSync(data, { recursive: true });
    const { node, ackSeconds } = await startToAck(data);
    return { server: node, ackSeconds };
  };
  return { value: start };
}

async function prepareKafka(context: ScenarioContext): Promise<Peer<Variant['start']>> {
  const directoryOf = (runIndex: number) => join(context.directory, `kafka-${runIndex}`);
  const warm = await startKafka(context.cache, directoryOf(0));
  if (!isAvailable(warm)) return warm;
  const { value: broker } = warm;
  await secondsToAck(broker);
  await broker.end();
  let runIndex = 0;
  const startNew = async () => {
    runIndex += 1;
    const started = await startKafka(context.cache, directoryOf(runIndex));
    if (!isAvailable(started)) throw new Error(started.unavailable);
    return started.value;
  };
  const start = async () => {
    const server = await startNew();
    return { server, ackSeconds: await secondsToAck(server) };
  };
  return { value: start };
}

async function prepareNats(context: ScenarioContext): Promise<Peer<Variant['start']>> {
  const data = join(context.directory, 'nats');
  const warm = await startNats(context.cache, data);
  if (!isAvailable(warm)) return warm;
  await warm.value.end();
  const start = async () => {
    rmSync(data, { recursive: true });
    const startTime = performance.now();
    const server = await startNats(context.cache, data, true);
    if (!isAvailable(server)) throw new Error(server.unavailable);
    await storeOne(server.value.port);
    return { server: server.value, ackSeconds: (performance.now() - startTime) / 1000 };
  };
  return { value: start };
}

async function prepareBare(): Promise<Peer<Variant['start']>> {
  const start = async () => {
    const startTime = performance.now();
    const server = await startBareServer();
    await (await fetch(`http://127.0.0.1:${server.port}/`)).text();
    return { server, ackSeconds: (performance.now() - startTime) / 1000 };
  };
  return { value: start };
}

async function runOnce({ start, runs }: Variant): Promise<void> {
  const spent = meter(process.pid);
  const { server, ackSeconds } = await start();
  const client = spent();
  await sleep(idleMs);
  runs.push({ readySeconds: server.readyMs / 1000, ackSeconds, server: usageSinceStart(server.pid), client });
  await server.end();
}

function numbersOf({ prefix, runs }: Variant): Numbers {
  return {
    [`${prefix}ready_s`]: perRun(runs, ({ readySeconds }) => readySeconds),
    [`${prefix}first_ack_s`]: perRun(runs, ({ ackSeconds }) => ackSeconds),
    [`${prefix}first_ack_max_s`]: Math.max(...runs.map(({ ackSeconds }) => ackSeconds)),
    [`${prefix}resident_mib`]: perRun(runs, ({ server }) => server.residentKib / 1024),
    ...usageNumbers(prefix === '' ? 'ours' : prefix.slice(0, -1), runs, 'start', () => 1),
  };
}

const context = parseScenarioContext();
const variants: Variant[] = [];
const unavailable: string[] = [];
for (const [prefix, prepare] of starts) {
  const variant = await prepare(context);
  if (isAvailable(variant)) variants.push({ prefix, start: variant.value, runs: [] });
  else unavailable.push(variant.unavailable);
}
await interleave(variants, runCountOf(context, 5), runOnce);
printMeasurement('cold-start', context.case, {
  ack: guarantees.fsync,
  peer: 'Apache Kafka and NATS JetStream, also synced; a bare node:http server, first HTTP response',
  runs: variants[0]?.runs.length ?? 0,
  ...Object.assign({}, ...variants.map(numbersOf)),
  ...(unavailable.length === 0 ? {} : { unavailable: unavailable.join('; ') }),
});
