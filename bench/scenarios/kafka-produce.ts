// P1, P2, P4: Kafka's own producer tool against our Kafka door and against Apache Kafka, acks=all, batches of 64 KiB.
//   node dist/bench/scenarios/kafka-produce.js --directory DIR --case "100 B" --cache DIR [--quick]
import { join } from 'node:path';
import type { Numbers } from '../figure.js';
import { freeSizeOf } from '../free-space.js';
import { producedNumbers, workOf } from '../kafka/copies.js';
import { startProducer, writePayloads } from '../kafka/perf-tools.js';
import {
  cpuPerMillion,
  measureProduce,
  numbersOf,
  type ProduceLoad,
  type ProduceSide,
  processPerMillion,
  rate,
  warmUp,
} from '../kafka/produce-laps.js';
import { rateRatioUnlessBound, synced, unsynced } from '../kafka/side.js';
import { guarantees, startMillrace, syncMethod } from '../node.js';
import { CacheFiller, emptyPageCache } from '../page-cache.js';
import { kafkaJars, startKafka } from '../peers/kafka.js';
import { noOtherLogs, type OtherLogs, startOtherLogs } from '../peers/logs.js';
import { isThere } from '../peers/outcome.js';
import { lapsOf, printFigure, printLack, type ScenarioRun, scenarioRun } from '../scenario.js';
import { inEachMode } from '../spinners.js';
import { ratiosByLap } from '../statistics.js';

const quickFillSize = 1 << 30;
const quickFirstSize = 16 << 20;

interface Load {
  readonly scenario: 'kafka-produce' | 'kafka-produce-synced';
  readonly recordSize: number;
  readonly partitions: number;
  readonly memory: 'as it is' | 'empty' | 'full';
  readonly theirs: ProduceSide['configs'];
  readonly peer: string;
  /** What the row asks of the rate. */
  readonly rateEnough: number;
  /** About as many bytes as the slowest side takes in some seconds. */
  readonly firstSize: number;
}

const usual = {
  scenario: 'kafka-produce',
  partitions: 8,
  memory: 'as it is',
  theirs: {},
  peer: 'Apache Kafka: page cache, 1 of 1 replicas',
  rateEnough: 0.95,
  firstSize: 1 << 28,
} as const;
const bothSynced = {
  scenario: 'kafka-produce-synced',
  recordSize: 1024,
  memory: 'as it is',
  theirs: synced,
  peer: 'Apache Kafka with flush.messages=1: stable media, 1 of 1 replicas',
  rateEnough: 5,
  firstSize: 1 << 27,
} as const;

const loads = new Map<string, Load>([
  ['100 B', { ...usual, recordSize: 100 }],
  ['1 KiB on empty page cache', { ...usual, recordSize: 1024, memory: 'empty' }],
  ['1 KiB on full page cache', { ...usual, recordSize: 1024, memory: 'full' }],
  ['1 partition', { ...bothSynced, partitions: 1 }],
  ['8 partitions', { ...bothSynced, partitions: 8 }],
]);

/** What brings memory into its state; a sentence where that cannot be done. */
function preparing({ memory }: Load, run: ScenarioRun): { readonly prepare?: () => void; readonly lacks?: string } {
  if (memory === 'as it is') return {};
  if (memory === 'full') {
    const filler = new CacheFiller(run.directory);
    return { prepare: () => filler.fill(run.isQuick ? quickFillSize : undefined) };
  }
  const lacks = emptyPageCache();
  return lacks === undefined ? { prepare: () => void emptyPageCache() } : { lacks };
}

/** Not where memory is to be full: Redis has its records there. */
async function otherLogsOf(run: ScenarioRun, { scenario, recordSize, memory }: Load): Promise<OtherLogs> {
  return memory === 'full' ? noOtherLogs : startOtherLogs(run, { recordSize, isSynced: scenario === 'kafka-produce-synced' });
}

async function measure(run: ScenarioRun, load: Load): Promise<void> {
  const { scenario, recordSize, partitions } = load;
  const jars = kafkaJars(run.cache);
  const memory = preparing(load, run);
  const lacks = isThere(jars) ? memory.lacks : jars.lacks;
  if (lacks !== undefined || !isThere(jars)) return printLack(run, scenario, lacks ?? '');
  const node = await startMillrace(join(run.directory, 'data'));
  const kafka = await startKafka(run.cache, join(run.directory, 'kafka'));
  if (!isThere(kafka)) throw new Error(kafka.lacks);
  const broker = { pid: node.pid, address: node.kafka };
  const ours: ProduceSide = { name: 'ours', broker, configs: synced, laps: [] };
  const unsyncedSide: ProduceSide = { name: 'replicated', broker, configs: unsynced, laps: [] };
  const theirs: ProduceSide = { name: 'kafka', broker: kafka.value, configs: load.theirs, laps: [] };
  const sides = [ours, unsyncedSide, theirs] as const;
  const produceLoad: ProduceLoad = {
    producer: await startProducer(jars.value),
    directory: run.directory,
    payloads: writePayloads(run.directory, recordSize),
    partitions,
    ...(memory.prepare === undefined ? {} : { prepare: memory.prepare }),
    firstCount: Math.ceil((run.isQuick ? quickFirstSize : load.firstSize) / (recordSize + 100)),
    lapSeconds: run.isQuick ? 1 : 30,
    // A node refuses records before its disk is full.
    countMax: Math.floor(freeSizeOf(run.directory) / 2 / recordSize),
    laps: lapsOf(run),
  };
  const paces = await warmUp(sides, produceLoad);
  await inEachMode(run.native, run.spinners, async (spinners) => {
    const others = await otherLogsOf(run, load);
    await measureProduce(paces, produceLoad, others.turns);
    printFigure(scenario, run.case, {
      spinners,
      ack: guarantees.fsync,
      sync: syncMethod,
      peer: [load.peer, ...others.words].join('; '),
      page_cache: load.memory,
      ...compared(sides, load.rateEnough),
      ...producedNumbers(await workOf(node)),
      ...others.numbers(),
    });
    await others.end();
  });
  produceLoad.producer.end();
  await Promise.all([node.end(), kafka.value.end()]);
}

function compared(sides: readonly [ProduceSide, ProduceSide, ProduceSide], rateEnough: number): Numbers {
  const [ours, unsyncedSide, theirs] = sides;
  return {
    laps: ours.laps.length,
    ...Object.assign({}, ...sides.map(numbersOf)),
    rate_ratio: ratiosByLap(ours.laps, theirs.laps, rate),
    rate_ratio_unless_bound: rateRatioUnlessBound(ours.laps, theirs.laps, rate, rateEnough),
    cpu_ratio: ratiosByLap(ours.laps, theirs.laps, cpuPerMillion),
    process_cpu_ratio: ratiosByLap(ours.laps, theirs.laps, processPerMillion),
    rate_to_unsynced: ratiosByLap(ours.laps, unsyncedSide.laps, rate),
    replicated_rate_ratio: ratiosByLap(unsyncedSide.laps, theirs.laps, rate),
    replicated_cpu_ratio: ratiosByLap(unsyncedSide.laps, theirs.laps, cpuPerMillion),
  };
}

const run = scenarioRun();
const load = loads.get(run.case);
if (load === undefined) throw new Error(`no case "${run.case}": ${[...loads.keys()].join(', ')}`);
await measure(run, load);
