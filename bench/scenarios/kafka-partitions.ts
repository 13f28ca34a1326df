// Kafka's producer tool spreads records over thousands of partitions. Also measures the cost of creating and keeping those
// partitions.
// ```
// node dist/bench/scenarios/kafka-partitions.js --directory DIR --case 2000 --cache DIR [--quick]
// ```
import { join } from 'node:path';
import { inEachMode } from '../harness/cores-awake.js';
import type { Numbers } from '../harness/measurement.js';
import { residentKibOf } from '../harness/meters/processes.js';
import { guarantees, startMillrace, syncMethod } from '../harness/node.js';
import {
  parseScenarioContext,
  printMeasurement,
  printMissingDependency,
  runCountOf,
  type ScenarioContext,
  sleep,
} from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import {
  cpuPerMillion,
  measureProduce,
  numbersOf,
  type ProduceLoad,
  type ProduceVariant,
  rate,
  roundRobinProperties,
  warmUp,
} from '../load/kafka/produce-runs.js';
import { type Creation, createTopic, deleteTopic, recordCounts } from '../load/kafka/topics.js';
import { synced } from '../load/kafka/variant.js';
import { kafkaJars, startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const recordSize = 100;
/** Time for a broker's background work after its response: removing files and releasing memory. */
const quietMs = 2000;
/** A quick run uses a tenth of the partitions, because Kafka syncs a file for each one that it creates. */
const quickDivisor = 10;

async function loadOf(context: ScenarioContext, jars: string, partitions: number): Promise<ProduceLoad> {
  return {
    producer: await startProducer(jars),
    directory: context.directory,
    payloads: writePayloads(context.directory, recordSize),
    partitions,
    properties: roundRobinProperties,
    firstCount: context.isQuick ? 5000 : 200_000,
    runSeconds: context.isQuick ? 1 : 30,
    countMax: 50e6,
    runs: runCountOf(context),
  };
}

async function createOnce({ broker, configs, name }: ProduceVariant, partitions: number, runIndex: number): Promise<Creation> {
  const topic = `created-${name}-${runIndex}`;
  const creation = await createTopic(broker.address, { name: topic, partitions, configs });
  await deleteTopic(broker.address, topic);
  await sleep(quietMs);
  return creation;
}

async function measureCreations(context: ScenarioContext, variants: readonly ProduceVariant[], partitions: number) {
  const creations = new Map<ProduceVariant, Creation[]>(variants.map((variant) => [variant, []]));
  const warmUps = context.isQuick ? 0 : 1;
  await interleave(variants, runCountOf(context) + warmUps, async (variant) => {
    const runs = creations.get(variant) ?? [];
    runs.push(await createOnce(variant, partitions, runs.length));
  });
  return variants.map((variant) => (creations.get(variant) ?? []).slice(warmUps));
}

/** Compares Millrace with Apache Kafka. */
async function measureBoth(context: ScenarioContext, jars: string, partitions: number): Promise<void> {
  const node = await startMillrace(join(context.directory, 'data'));
  const kafka = await startKafka(context.cache, join(context.directory, 'kafka'));
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  const ours: ProduceVariant = { name: 'ours', broker: { pid: node.pid, address: node.kafka }, configs: synced, runs: [] };
  const peer: ProduceVariant = { name: 'kafka', broker: kafka.value, configs: {}, runs: [] };
  const variants = [ours, peer];
  const load = await loadOf(context, jars, partitions);
  const paces = await warmUp(variants, load);
  await inEachMode(context.native, context.coresAwake, async (coresAwake) => {
    const creations = await measureCreations(context, variants, partitions);
    await measureProduce(paces, load);
    printMeasurement('kafka-partitions', context.case, {
      coresAwake,
      ack: guarantees.fsync,
      sync: syncMethod,
      peer: 'Apache Kafka: page cache, 1 of 1 replicas',
      partitions,
      ...compared(ours, peer),
      ...comparedCreations(creations),
    });
  });
  load.producer.stop();
  await Promise.all([node.end(), kafka.value.end()]);
}

function compared(ours: ProduceVariant, peer: ProduceVariant): Numbers {
  return {
    runs: ours.runs.length,
    ...numbersOf(ours),
    ...numbersOf(peer),
    rate_ratio: ratiosPerRun(ours.runs, peer.runs, rate),
    cpu_ratio: ratiosPerRun(ours.runs, peer.runs, cpuPerMillion),
  };
}

const servedTime = ({ servedMs }: Creation) => servedMs;
const responseTime = ({ responseMs }: Creation) => responseMs;

function comparedCreations([ours = [], peer = []]: readonly (readonly Creation[])[]): Numbers {
  return {
    ours_created_ms: perRun(ours, servedTime),
    kafka_created_ms: perRun(peer, servedTime),
    ours_create_response_ms: perRun(ours, responseTime),
    kafka_create_response_ms: perRun(peer, responseTime),
    creation_ratio: ratiosPerRun(ours, peer, servedTime),
  };
}

/** Measures Millrace alone: that this many partitions work, and the memory per partition. */
async function measureMany(context: ScenarioContext, jars: string, partitions: number): Promise<void> {
  const node = await startMillrace(join(context.directory, 'data'));
  const { producer, payloads } = await loadOf(context, jars, partitions);
  const count = partitions * 10;
  const produce = (topic: string) =>
    perfProduce(producer, { address: node.kafka, topic, count, payloads, properties: roundRobinProperties });
  // Produce to a small topic first, so that the ring and heap memory touched by any traffic is not attributed to the partitions.
  await createTopic(node.kafka, { name: 'few', partitions: 8, configs: synced });
  await produce('few');
  await sleep(quietMs);
  const before = residentKibOf(node.pid);
  const { servedMs } = await createTopic(node.kafka, { name: 'many', partitions, configs: synced });
  await sleep(quietMs);
  const created = residentKibOf(node.pid);
  const { recordsPerSecond, p99Ms } = await produce('many');
  await sleep(quietMs);
  const used = residentKibOf(node.pid);
  const counts = await recordCounts(node.kafka, 'many', partitions);
  printMeasurement('kafka-many-partitions', context.case, {
    ack: guarantees.fsync,
    partitions,
    ours_krecords_per_s: recordsPerSecond / 1000,
    ours_p99_ms: p99Ms,
    created_ms: servedMs,
    kib_each: (created - before) / partitions,
    used_kib_each: (used - before) / partitions,
    resident_mib: used / 1024,
    records_missing: count - counts.reduce((sum, one) => sum + one, 0),
    partitions_used: counts.filter((one) => one > 0).length,
  });
  producer.stop();
  await node.end();
}

const context = parseScenarioContext();
const fullCount = Number(context.case);
if (fullCount !== 2000 && fullCount !== 10_000) throw new Error(`unknown case "${context.case}": expected 2000 or 10000`);
const partitions = context.isQuick ? fullCount / quickDivisor : fullCount;
const jars = kafkaJars(context.cache);
if (fullCount === 2000) {
  if (isAvailable(jars)) await measureBoth(context, jars.value, partitions);
  else printMissingDependency(context, 'kafka-partitions', jars.unavailable);
} else if (isAvailable(jars)) await measureMany(context, jars.value, partitions);
else printMeasurement('kafka-many-partitions', context.case, { unavailable: jars.unavailable });
