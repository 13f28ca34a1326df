// Kafka's performance tools, with the client's default settings, against nodes with different shard counts and against Apache
// Kafka. Each run produces to a fresh topic and then reads it once, so it serves a produce case and a consume case.
// ```
// node dist/bench/scenarios/kafka-shards.js --directory DIR --case "2 shards produce,2 shards consume" --cache DIR [--quick]
// ```
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { freeSizeOf, untilFreed } from '../harness/free-space.js';
import type { Numbers } from '../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import type { PersistentTool, ToolRun } from '../load/kafka/java.js';
import { perfConsume, perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic, deleteTopic } from '../load/kafka/topics.js';
import { type BrokerVariant, meterUntilFlushed, synced } from '../load/kafka/variant.js';
import { kafkaJars, startKafkaFromJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const [recordSize, partitions] = [1024, 8];
const [recordCount, quickRecordCount] = [750_000, 50_000];
/** The batch size is the only setting in which `perfProduce` departs from the Java client's defaults. */
const properties = { 'batch.size': String(16 << 10) };

type Phase = 'produce' | 'consume';

interface PhaseRun extends ResourceUsage {
  readonly client: ToolRun;
  readonly recordsPerSecond: number;
}

type RunsByPhase = Readonly<Record<Phase, PhaseRun>>;
type Variant = BrokerVariant<RunsByPhase>;

interface Case {
  readonly name: string;
  readonly shards: string;
  readonly phase: Phase;
}

interface Work {
  readonly directory: string;
  readonly jars: string;
  readonly producer: PersistentTool;
  readonly payloads: string;
  readonly count: number;
}

function parseCase(name: string): Case {
  const [, shards, phase] = /^(\d+) shards? (produce|consume)$/.exec(name) ?? [];
  if (shards === undefined) throw new Error(`unknown case "${name}": expected "N shards produce" or "N shards consume"`);
  return { name, shards, phase: phase as Phase };
}

async function runOnce({ directory, jars, producer, payloads, count }: Work, { broker, configs }: Variant): Promise<RunsByPhase> {
  const { pid, address } = broker;
  const topic = `shards-${randomUUID()}`;
  await createTopic(address, { name: topic, partitions, configs });
  const written = await meterUntilFlushed(pid, directory, () =>
    perfProduce(producer, { address, topic, count, payloads, properties }),
  );
  const read = await meterUntilFlushed(pid, directory, () => perfConsume(jars, address, topic, count));
  await deleteTopic(address, topic);
  await untilFreed(() => freeSizeOf(directory));
  return {
    produce: { ...written, client: written.result, recordsPerSecond: written.result.recordsPerSecond },
    consume: { ...read, client: read.result, recordsPerSecond: (read.result.megabytesPerSecond * 1e6) / recordSize },
  };
}

function numbersOf(variant: string, runs: readonly PhaseRun[], millions: number): Numbers {
  return {
    [`${variant}_krecords_per_s`]: perRun(runs, ({ recordsPerSecond }) => recordsPerSecond / 1000),
    [`${variant}_cpu_per_million`]: perRun(runs, (run) => serverSeconds(run) / millions),
    ...usageNumbers(variant, runs, 'million', () => millions),
    [`${variant}_busiest_client_thread`]: perRun(runs, ({ client }) => client.busiestThreadShare),
  };
}

function printCase({ name, phase }: Case, ours: Variant, kafka: Variant, count: number): void {
  const [ourRuns, kafkaRuns] = [ours.runs.map((run) => run[phase]), kafka.runs.map((run) => run[phase])];
  printMeasurement('kafka-shards', name, {
    ack: guarantees.fsync,
    peer: `Apache Kafka: ${guarantees.buffered}`,
    runs: ourRuns.length,
    ...numbersOf(ours.name, ourRuns, count / 1e6),
    ...numbersOf(kafka.name, kafkaRuns, count / 1e6),
    rate_ratio: ratiosPerRun(ourRuns, kafkaRuns, ({ recordsPerSecond }) => recordsPerSecond),
    cpu_ratio: ratiosPerRun(ourRuns, kafkaRuns, serverSeconds),
    process_cpu_ratio: ratiosPerRun(ourRuns, kafkaRuns, ({ server }) => server.cpuSeconds),
  });
}

async function startNode(directory: string, shards: string) {
  // Neither broker delays a group's first rebalance.
  const options = ['--shards', shards, '--group-initial-rebalance-delay-ms', '0'];
  const node = await startMillrace(join(directory, `data-${shards}`), ...options);
  const variant: Variant = { name: 'ours', broker: { pid: node.pid, address: node.kafka }, configs: synced, runs: [] };
  return { shards, node, variant };
}

async function measure(context: ScenarioContext, cases: readonly Case[], jars: string): Promise<void> {
  const { directory, isQuick } = context;
  const nodes = await Promise.all([...new Set(cases.map(({ shards }) => shards))].map((shards) => startNode(directory, shards)));
  const peer = await startKafkaFromJars(jars, join(directory, 'kafka'));
  if (!isAvailable(peer)) throw new Error(peer.unavailable);
  const kafka: Variant = { name: 'kafka', broker: peer.value, configs: {}, runs: [] };
  const variants = [kafka, ...nodes.map(({ variant }) => variant)];
  const count = isQuick ? quickRecordCount : recordCount;
  const work = { directory, jars, count, producer: await startProducer(jars), payloads: writePayloads(directory, recordSize) };
  // Every broker gets a warm-up run. Kafka gets three, because its JIT compiler needs about half a minute of load.
  for (const variant of isQuick ? [] : [kafka, kafka, ...variants]) await runOnce(work, variant);
  await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await runOnce(work, variant)));
  work.producer.stop();
  for (const { shards, variant } of nodes) {
    for (const selected of cases.filter((one) => one.shards === shards)) printCase(selected, variant, kafka, count);
  }
  await Promise.all([peer.value.end(), ...nodes.map(({ node }) => node.end())]);
}

const context = parseScenarioContext();
const cases = context.case.split(',').map(parseCase);
const jars = kafkaJars(context.cache);
if (isAvailable(jars)) await measure(context, cases, jars.value);
else for (const { name } of cases) printMeasurement('kafka-shards', name, { unavailable: jars.unavailable });
