// P3: Kafka's own consumer tool reads what its producer tool wrote, from our Kafka door and from Apache Kafka.
//   node dist/bench/scenarios/kafka-consume.js --directory DIR --case "100 B" --cache DIR [--quick]
import { join } from 'node:path';
import type { Numbers } from '../figure.js';
import { freeSizeOf, untilFreed } from '../free-space.js';
import { fetchedNumbers, workOf } from '../kafka/copies.js';
import type { LastingTool } from '../kafka/java.js';
import { type PerfConsumed, perfConsume, perfProduce, startProducer, writePayloads } from '../kafka/perf-tools.js';
import { rateRatioUnlessBound, type Side, spentBy, synced, unsynced } from '../kafka/side.js';
import { createTopic, deleteTopic } from '../kafka/topics.js';
import { guarantees, startMillrace } from '../node.js';
import { kafkaJars, startKafka } from '../peers/kafka.js';
import { isThere } from '../peers/outcome.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { serverSeconds, type Used, usedNumbers } from '../used.js';

interface ConsumeLap extends Used, Pick<PerfConsumed, 'megabytesPerSecond' | 'busiestThreadShare'> {
  readonly gigabytes: number;
}

type ConsumeSide = Side<ConsumeLap>;

interface Written {
  readonly recordSize: number;
  readonly partitions: number;
  /** Each lap has a topic of its own that nobody has read, synced as those of P1 and P2 are. Else all read one that lies in the page cache. */
  readonly isFirstRead?: true;
}

const cases = new Map<string, Written>([
  ['100 B for the first time', { recordSize: 100, partitions: 8, isFirstRead: true }],
  ['1 KiB for the first time', { recordSize: 1024, partitions: 8, isFirstRead: true }],
  ['100 B', { recordSize: 100, partitions: 8 }],
  ['1 KiB', { recordSize: 1024, partitions: 8 }],
  // More than fit into one answer, with what a consumer takes of each by its default.
  ['1 KiB of 32 partitions', { recordSize: 1024, partitions: 32 }],
]);
const writtenSize = 3 * 2 ** 30;
/** What the row asks of the rate. */
const rateEnough = 0.95;
const quickWrittenSize = 96 << 20;

/** Kafka's tools, and what each topic holds. */
interface Work extends Written {
  readonly directory: string;
  readonly jars: string;
  readonly producer: LastingTool;
  readonly payloads: string;
  readonly count: number;
}

async function fill(
  { partitions, producer, count, payloads }: Work,
  { broker: { address }, configs }: ConsumeSide,
  topic: string,
) {
  await createTopic(address, { name: topic, partitions, configs });
  await perfProduce(producer, { address, topic, count, payloads });
}

async function lap({ directory, jars, count, recordSize }: Work, { broker }: ConsumeSide, topic: string): Promise<ConsumeLap> {
  const { result, ...spent } = await spentBy(broker.pid, directory, () => perfConsume(jars, broker.address, topic, count));
  const { megabytesPerSecond, busiestThreadShare } = result;
  return { ...spent, client: result, megabytesPerSecond, busiestThreadShare, gigabytes: (count * recordSize) / 1e9 };
}

async function firstLap(work: Work, side: ConsumeSide): Promise<ConsumeLap> {
  const topic = `consumed-${side.laps.length}`;
  await fill(work, side, topic);
  const first = await lap(work, side, topic);
  await deleteTopic(side.broker.address, topic);
  await untilFreed(() => freeSizeOf(work.directory));
  return first;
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

async function measure(run: ScenarioRun, written: Written): Promise<void> {
  const { recordSize, isFirstRead = false } = written;
  const jars = kafkaJars(run.cache);
  if (!isThere(jars)) return printFigure('kafka-consume', run.case, { lacks: jars.lacks });
  // A group's first member is waited with by neither.
  const node = await startMillrace(join(run.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafka(run.cache, join(run.directory, 'kafka'));
  if (!isThere(kafka)) throw new Error(kafka.lacks);
  const ours: ConsumeSide = {
    name: 'ours',
    broker: { pid: node.pid, address: node.kafka },
    configs: isFirstRead ? synced : unsynced,
    laps: [],
  };
  const theirs: ConsumeSide = { name: 'kafka', broker: kafka.value, configs: {}, laps: [] };
  const payloads = writePayloads(run.directory, recordSize);
  const count = Math.floor((run.isQuick ? quickWrittenSize : writtenSize) / recordSize);
  const producer = await startProducer(jars.value);
  const work = { ...written, directory: run.directory, jars: jars.value, producer, payloads, count };
  const [sides, topic] = [[ours, theirs], 'consumed'];
  for (const side of sides) await fill(work, side, topic);
  // Both sides compile for about half a minute.
  await takeTurns(sides, run.isQuick ? 0 : 4, async (side) => void (await lap(work, side, topic)));
  const before = await workOf(node);
  await takeTurns(sides, lapsOf(run), async (side) => {
    side.laps.push(await (isFirstRead ? firstLap(work, side) : lap(work, side, topic)));
  });
  const after = await workOf(node);
  producer.end();
  printFigure('kafka-consume', run.case, {
    ack: isFirstRead ? guarantees.fsync : guarantees.replicated,
    peer: `Apache Kafka: ${guarantees.replicated}`,
    laps: ours.laps.length,
    ...numbersOf(ours),
    ...numbersOf(theirs),
    rate_ratio: ratiosByLap(ours.laps, theirs.laps, rate),
    rate_ratio_unless_bound: rateRatioUnlessBound(ours.laps, theirs.laps, rate, rateEnough),
    cpu_ratio: ratiosByLap(ours.laps, theirs.laps, cpu),
    process_cpu_ratio: ratiosByLap(ours.laps, theirs.laps, processCpu),
    // The node's counts do not tell what was produced in between from what was fetched.
    ...(isFirstRead ? {} : fetchedNumbers(before, after)),
  });
  await Promise.all([node.end(), kafka.value.end()]);
}

const run = scenarioRun();
const written = cases.get(run.case);
if (written === undefined) throw new Error(`no case "${run.case}": ${[...cases.keys()].join(', ')}`);
await measure(run, written);
