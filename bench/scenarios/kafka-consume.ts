// Kafka's consumer performance tool reads what its producer tool wrote, from Millrace's Kafka listener and from Apache
// Kafka. Each run reads a fresh topic for the first time.
// ```
// node dist/bench/scenarios/kafka-consume.js --directory DIR --case "100 B first read" --cache DIR [--quick]
// ```
import { freeSizeOf, untilFreed } from '../harness/free-space.js';
import { consumedSizeOf, directoriesOf, partitionsOf, startKafkaFor, startMillraceFor } from '../harness/host-setup.js';
import type { Numbers } from '../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import type { PersistentTool } from '../load/kafka/java.js';
import { type PerfConsumed, perfConsume, perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic, deleteTopic } from '../load/kafka/topics.js';
import { type BrokerVariant, meterUntilFlushed, synced } from '../load/kafka/variant.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

interface ConsumeRun extends ResourceUsage, Pick<PerfConsumed, 'megabytesPerSecond' | 'busiestThreadShare'> {
  readonly gigabytes: number;
}

type ConsumeVariant = BrokerVariant<ConsumeRun>;

const recordSizes = new Map([
  ['100 B first read', 100],
  ['1 KiB first read', 1024],
]);

/** Kafka's tools and the contents of each topic. */
interface Work {
  readonly recordSize: number;
  readonly partitions: number;
  readonly directories: readonly string[];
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
  { directories, jars, count, recordSize }: Work,
  { broker }: ConsumeVariant,
  topic: string,
): Promise<ConsumeRun> {
  const { result, ...spent } = await meterUntilFlushed(broker.pid, directories, () =>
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
  await untilFreed(() => freeSizeOf(work.directories));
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

async function measure(context: ScenarioContext, recordSize: number): Promise<void> {
  const jars = kafkaJars(context.cache);
  if (!isAvailable(jars)) return printMeasurement('kafka-consume', context.case, { unavailable: jars.unavailable });
  // Neither broker delays a group's first rebalance.
  const node = await startMillraceFor(context, '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafkaFor(context);
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  const ours: ConsumeVariant = {
    name: 'ours',
    broker: { pid: node.pid, address: node.kafka },
    configs: synced,
    runs: [],
  };
  const kafkaVariant: ConsumeVariant = { name: 'kafka', broker: kafka.value, configs: {}, runs: [] };
  const payloads = writePayloads(context.directory, recordSize);
  const count = Math.floor(consumedSizeOf(context) / recordSize);
  const producer = await startProducer(jars.value);
  const [partitions, directories] = [partitionsOf(context), directoriesOf(context)];
  const work = { recordSize, partitions, directories, jars: jars.value, producer, payloads, count };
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
const recordSize = recordSizes.get(context.case);
if (recordSize === undefined)
  throw new Error(`unknown case "${context.case}": expected one of ${[...recordSizes.keys()].join(', ')}`);
await measure(context, recordSize);
