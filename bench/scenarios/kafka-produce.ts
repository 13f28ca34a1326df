// Kafka's producer performance tool against Millrace's Kafka listener and against Apache Kafka, with acks=all and 64 KiB
// batches.
// ```
// node dist/bench/scenarios/kafka-produce.js --directory DIR --case "100 B" --cache DIR [--quick]
// ```
import { inEachMode } from '../harness/cores-awake.js';
import { freeSizeOf } from '../harness/free-space.js';
import { directoriesOf, partitionsOf, startKafkaFor, startMillraceFor } from '../harness/host-setup.js';
import type { Numbers } from '../harness/measurement.js';
import { guarantees, syncMethod } from '../harness/node.js';
import { CacheFiller, emptyPageCache } from '../harness/page-cache.js';
import {
  parseScenarioContext,
  printMeasurement,
  printMissingDependency,
  runCountOf,
  type ScenarioContext,
} from '../harness/scenario.js';
import { ratiosPerRun } from '../harness/statistics.js';
import { producedNumbers, readWorkCounters } from '../load/kafka/copies.js';
import type { RunLength } from '../load/kafka/pace.js';
import { startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import {
  cpuPerMillion,
  measureProduce,
  numbersOf,
  type ProduceLoad,
  type ProduceVariant,
  processPerMillion,
  rate,
  warmUp,
} from '../load/kafka/produce-runs.js';
import { synced, unsynced } from '../load/kafka/variant.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const quickFillSize = 1 << 30;
const quickFirstSize = 16 << 20;

const scenario = 'kafka-produce';
/** Size of the first calibration run: about what the slowest variant handles in a few seconds. */
const firstSize = 1 << 28;

interface Workload {
  readonly recordSize: number;
  readonly memory: 'as it is' | 'empty' | 'full';
}

const loads = new Map<string, Workload>([
  ['100 B', { recordSize: 100, memory: 'as it is' }],
  // `npm run qualify` uses this case, because it must neither drop nor fill the page cache of someone's host.
  ['1 KiB', { recordSize: 1024, memory: 'as it is' }],
  ['1 KiB on empty page cache', { recordSize: 1024, memory: 'empty' }],
  ['1 KiB on full page cache', { recordSize: 1024, memory: 'full' }],
]);

/** Returns a function that puts the page cache into the required state, or the reason why that is not possible. */
function memoryPreparation(
  { memory }: Workload,
  context: ScenarioContext,
): { readonly prepare?: () => void; readonly unavailable?: string } {
  if (memory === 'as it is') return {};
  if (memory === 'full') {
    const filler = new CacheFiller(context.directory);
    return { prepare: () => filler.fill(context.isQuick ? quickFillSize : undefined) };
  }
  const unavailable = emptyPageCache();
  return unavailable === undefined ? { prepare: () => void emptyPageCache() } : { unavailable };
}

function runLengthOf({ host, isQuick, directory }: ScenarioContext, recordSize: number): RunLength {
  if (host === undefined) {
    // Use at most half the free space, because a node rejects records before its disk is full.
    return { runSeconds: isQuick ? 1 : 30, countMax: Math.floor(freeSizeOf(directory) / 2 / recordSize) };
  }
  const countMax = Math.floor(host.runSizeMax / recordSize);
  return { runSeconds: host.runSeconds, countMax, totalCountMax: countMax };
}

async function measure(context: ScenarioContext, load: Workload): Promise<void> {
  const { recordSize } = load;
  const jars = kafkaJars(context.cache);
  const memory = memoryPreparation(load, context);
  const unavailable = isAvailable(jars) ? memory.unavailable : jars.unavailable;
  if (unavailable !== undefined || !isAvailable(jars)) return printMissingDependency(context, scenario, unavailable ?? '');
  const node = await startMillraceFor(context);
  const kafka = await startKafkaFor(context);
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  const broker = { pid: node.pid, address: node.kafka };
  const ours: ProduceVariant = { name: 'ours', broker, configs: synced, runs: [] };
  const unsyncedVariant: ProduceVariant = { name: 'buffered', broker, configs: unsynced, runs: [] };
  const kafkaVariant: ProduceVariant = { name: 'kafka', broker: kafka.value, configs: {}, runs: [] };
  const variants = [ours, unsyncedVariant, kafkaVariant] as const;
  const produceLoad: ProduceLoad = {
    producer: await startProducer(jars.value),
    directories: directoriesOf(context),
    payloads: writePayloads(context.directory, recordSize),
    partitions: partitionsOf(context),
    ...(memory.prepare === undefined ? {} : { prepare: memory.prepare }),
    firstCount: Math.ceil((context.isQuick ? quickFirstSize : firstSize) / (recordSize + 100)),
    ...runLengthOf(context, recordSize),
    runs: runCountOf(context),
  };
  const paces = await warmUp(variants, produceLoad);
  await inEachMode(context.native, context.coresAwake, async (coresAwake) => {
    await measureProduce(paces, produceLoad);
    printMeasurement(scenario, context.case, {
      coresAwake,
      ack: guarantees.fsync,
      sync: syncMethod,
      peer: `Apache Kafka: ${guarantees.buffered}`,
      page_cache: load.memory,
      ...compared(variants),
      ...producedNumbers(await readWorkCounters(node)),
    });
  });
  produceLoad.producer.stop();
  await Promise.all([node.end(), kafka.value.end()]);
}

function compared(variants: readonly [ProduceVariant, ProduceVariant, ProduceVariant]): Numbers {
  const [ours, unsyncedVariant, kafkaVariant] = variants;
  return {
    runs: ours.runs.length,
    ...Object.assign({}, ...variants.map(numbersOf)),
    rate_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, rate),
    cpu_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, cpuPerMillion),
    process_cpu_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, processPerMillion),
    rate_to_unsynced: ratiosPerRun(ours.runs, unsyncedVariant.runs, rate),
    buffered_rate_ratio: ratiosPerRun(unsyncedVariant.runs, kafkaVariant.runs, rate),
    buffered_cpu_ratio: ratiosPerRun(unsyncedVariant.runs, kafkaVariant.runs, cpuPerMillion),
  };
}

const context = parseScenarioContext();
const load = loads.get(context.case);
if (load === undefined) throw new Error(`unknown case "${context.case}": expected one of ${[...loads.keys()].join(', ')}`);
await measure(context, load);
