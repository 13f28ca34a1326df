// Kafka's consumer performance tool reads what its producer tool wrote, from Millrace's Kafka listener and from Apache
// Kafka. Each run reads a fresh topic for the first time.
// ```
// node dist/bench/scenarios/kafka-consume.js --directory DIR --case "100 B first read" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import { freeSizeOf, untilFreed } from '../harness/free-space.js';
import type { Numbers } from '../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import type { PersistentTool } from '../load/kafka/java.js';
import { type PerfConsumed, perfConsume, perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic, deleteTopic } from '../load/kafka/topics.js';
import { type BrokerVariant, meterUntilFlushed, synced } from '../load/kafka/variant.js';
import { kafkaJars, startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

interface ConsumeRun extends ResourceUsage, Pick<PerfConsumed, 'megabytesPerSecond' | 'busiestThreadShare'> {
  readonly gigabytes: number;
}

type ConsumeVariant = BrokerVariant<ConsumeRun>;

interface TopicContents {
  readonly recordSize: number;
  readonly partitions: number;
}

const cases = new Map<string, TopicContents>([
  ['100 B first read', { recordSize: 100, partitions: 8 }],
  ['1 KiB first read', { recordSize: 1024, partitions: 8 }],
]);
const writtenSize = 3 * 2 ** 30;
const quickWrittenSize = 96 << 20;

/** Kafka's tools and the contents of each topic. */
interface Work extends TopicContents {
  readonly directory: string;
  readonly jars: string;
  readonly producer: PersistentTool;
  readonly payloads: string;
  readonly count: number;
}

async function fill(
  { partitions, producer, count, payloads }: Work,
  { broker: { address }, configs }: ConsumeVariant,
  topic: string,
) {
  await createTopic(address, { name: topic, partitions, configs });
  await perfProduce(producer, { address, topic, count, payloads });
}

async function consumeOnce(
  { directory, jars, count, recordSize }: Work,
  { broker }: ConsumeVariant,
  topic: string,
): Promise<ConsumeRun> {
  const { result, ...spent } = await meterUntilFlushed(broker.pid, directory, () =>
    perfConsume(jars, broker.address, topic, count),
  );
  const { megabytesPerSecond, busiestThreadShare } = result;
  return { ...spent, client: result, megabytesPerSecond, busiestThreadShare, gigabytes: (count * recordSize) / 1e9 };
}

async function consumeFreshTopic(work: Work, variant: ConsumeVariant): Promise<ConsumeRun> {
  const topic = `consumed-${variant.runs.length}`;
  await fill(work, variant, topic);
  const first = await consumeOnce(work, variant, topic);
  await deleteTopic(variant.broker.address, topic);
  await untilFreed(() => freeSizeOf(work.directory));
  return first;
}

const rate = ({ megabytesPerSecond }: ConsumeRun) => megabytesPerSecond;
const processCpu = ({ server, gigabytes }: ConsumeRun) => server.cpuSeconds / gigabytes;
const cpu = (run: ConsumeRun) => serverSeconds(run) / run.gigabytes;

function numbersOf({ name, runs }: ConsumeVariant): Numbers {
  return {
    [`${name}_mb_per_s`]: perRun(runs, rate),
    [`${name}_cpu_per_gb`]: perRun(runs, cpu),
    ...usageNumbers(name, runs, 'gb', ({ gigabytes }) => gigabytes),
    [`${name}_busiest_client_thread`]: perRun(runs, ({ busiestThreadShare }) => busiestThreadShare),
  };
}

async function measure(context: ScenarioContext, written: TopicContents): Promise<void> {
  const { recordSize } = written;
  const jars = kafkaJars(context.cache);
  if (!isAvailable(jars)) return printMeasurement('kafka-consume', context.case, { unavailable: jars.unavailable });
  // Neither broker delays a group's first rebalance.
  const node = await startMillrace(join(context.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafka(context.cache, join(context.directory, 'kafka'));
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  const ours: ConsumeVariant = {
    name: 'ours',
    broker: { pid: node.pid, address: node.kafka },
    configs: synced,
    runs: [],
  };
  const kafkaVariant: ConsumeVariant = { name: 'kafka', broker: kafka.value, configs: {}, runs: [] };
  const payloads = writePayloads(context.directory, recordSize);
  const count = Math.floor((context.isQuick ? quickWrittenSize : writtenSize) / recordSize);
  const producer = await startProducer(jars.value);
  const work = { ...written, directory: context.directory, jars: jars.value, producer, payloads, count };
  const [variants, topic] = [[ours, kafkaVariant], 'consumed'];
  for (const variant of variants) await fill(work, variant, topic);
  // Both brokers need about half a minute of JIT warm-up.
  await interleave(variants, context.isQuick ? 0 : 4, async (variant) => void (await consumeOnce(work, variant, topic)));
  await interleave(variants, runCountOf(context), async (variant) => {
    variant.runs.push(await consumeFreshTopic(work, variant));
  });
  producer.stop();
  printMeasurement('kafka-consume', context.case, {
    ack: guarantees.fsync,
    peer: `Apache Kafka: ${guarantees.buffered}`,
    runs: ours.runs.length,
    ...numbersOf(ours),
    ...numbersOf(kafkaVariant),
    rate_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, rate),
    cpu_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, cpu),
    process_cpu_ratio: ratiosPerRun(ours.runs, kafkaVariant.runs, processCpu),
  });
  await Promise.all([node.end(), kafka.value.end()]);
}

const context = parseScenarioContext();
const written = cases.get(context.case);
if (written === undefined) throw new Error(`unknown case "${context.case}": expected one of ${[...cases.keys()].join(', ')}`);
await measure(context, written);
