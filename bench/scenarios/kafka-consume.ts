// P3: Kafka's own consumer tool reads what its producer tool wrote, from our Kafka door and from Apache Kafka.
//   node dist/bench/scenarios/kafka-consume.js --directory DIR --case "100 B" --cache DIR [--quick]
import { join } from 'node:path';
import type { Numbers } from '../figure.js';
import { fetchedNumbers, workOf } from '../kafka/copies.js';
import { type PerfConsumed, perfConsume, perfProduce, startProducer, writePayloads } from '../kafka/perf-tools.js';
import { rateRatioUnlessBound, type Side, spentBy, unsynced } from '../kafka/side.js';
import { createTopic } from '../kafka/topics.js';
import { startMillrace } from '../node.js';
import { kafkaJars, startKafka } from '../peers/kafka.js';
import { isThere } from '../peers/outcome.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { serverSeconds, type Used, usedNumbers } from '../used.js';

interface ConsumeLap extends Used, Pick<PerfConsumed, 'megabytesPerSecond' | 'busiestThreadShare'> {
  readonly gigabytes: number;
}

type ConsumeSide = Side<ConsumeLap>;

const topic = 'consumed';

interface Written {
  readonly recordSize: number;
  readonly partitions: number;
}

const cases = new Map<string, Written>([
  ['100 B', { recordSize: 100, partitions: 8 }],
  ['1 KiB', { recordSize: 1024, partitions: 8 }],
  // More than fit into one answer, with what a consumer takes of each by its default.
  ['1 KiB of 32 partitions', { recordSize: 1024, partitions: 32 }],
]);
const writtenSize = 3 * 2 ** 30;
/** What the row asks of the rate. */
const rateEnough = 0.95;
const quickWrittenSize = 96 << 20;

async function lap(run: ScenarioRun, jars: string, { broker }: ConsumeSide, count: number, size: number): Promise<ConsumeLap> {
  const { result, ...spent } = await spentBy(broker.pid, run.directory, () => perfConsume(jars, broker.address, topic, count));
  const { megabytesPerSecond, busiestThreadShare } = result;
  return { ...spent, client: result, megabytesPerSecond, busiestThreadShare, gigabytes: (count * size) / 1e9 };
}

const rate = ({ megabytesPerSecond }: ConsumeLap) => megabytesPerSecond;
const processCpu = ({ server, gigabytes }: ConsumeLap) => server.cpuSeconds / gigabytes;
const cpu = (lap: ConsumeLap) => serverSeconds(lap) / lap.gigabytes;

function numbersOf({ name, laps }: ConsumeSide): Numbers {
  return {
    [`${name}_mb_per_s`]: byLap(laps, rate),
    [`${name}_cpu_per_gb`]: byLap(laps, cpu),
    ...usedNumbers(name, laps, 'gb', ({ gigabytes }) => gigabytes),
    [`${name}_busiest_client_thread`]: byLap(laps, ({ busiestThreadShare }) => busiestThreadShare),
  };
}

async function measure(run: ScenarioRun, { recordSize, partitions }: Written): Promise<void> {
  const jars = kafkaJars(run.cache);
  if (!isThere(jars)) return printFigure('kafka-consume', run.case, { lacks: jars.lacks });
  // A group's first member is waited with by neither.
  const node = await startMillrace(join(run.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafka(run.cache, join(run.directory, 'kafka'));
  if (!isThere(kafka)) throw new Error(kafka.lacks);
  const ours: ConsumeSide = { name: 'ours', broker: { pid: node.pid, address: node.kafka }, configs: unsynced, laps: [] };
  const theirs: ConsumeSide = { name: 'kafka', broker: kafka.value, configs: {}, laps: [] };
  const payloads = writePayloads(run.directory, recordSize);
  const count = Math.floor((run.isQuick ? quickWrittenSize : writtenSize) / recordSize);
  const producer = await startProducer(jars.value);
  for (const { broker, configs } of [ours, theirs]) {
    await createTopic(broker.address, { name: topic, partitions, configs });
    await perfProduce(producer, { address: broker.address, topic, count, payloads });
  }
  producer.end();
  const before = await workOf(node);
  // The first of each finds what was just written, and both sides compile for about half a minute.
  const warmUps = run.isQuick ? 0 : 4;
  await takeTurns([ours, theirs], lapsOf(run) + warmUps, async (side) => {
    side.laps.push(await lap(run, jars.value, side, count, recordSize));
  });
  const after = await workOf(node);
  for (const { laps } of [ours, theirs]) laps.splice(0, warmUps);
  printFigure('kafka-consume', run.case, {
    peer: 'Apache Kafka',
    laps: ours.laps.length,
    ...numbersOf(ours),
    ...numbersOf(theirs),
    rate_ratio: ratiosByLap(ours.laps, theirs.laps, rate),
    rate_ratio_unless_bound: rateRatioUnlessBound(ours.laps, theirs.laps, rate, rateEnough),
    cpu_ratio: ratiosByLap(ours.laps, theirs.laps, cpu),
    process_cpu_ratio: ratiosByLap(ours.laps, theirs.laps, processCpu),
    ...fetchedNumbers(before, after),
  });
  await Promise.all([node.end(), kafka.value.end()]);
}

const run = scenarioRun();
const written = cases.get(run.case);
if (written === undefined) throw new Error(`no case "${run.case}": ${[...cases.keys()].join(', ')}`);
await measure(run, written);
