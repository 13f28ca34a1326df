// Compares `millrace load` with Kafka's own tools. All of them drive one Millrace node over the Kafka protocol, with acks=all and
// unsynced topics, so that the disk decides as little as possible.
//
// - Cost: both write 1 KiB records to 8 partitions in 64 KiB batches, unthrottled.
// - Rate: both write the same records at a fixed rate, with a linger time of 5 ms.
// - Median: `kafka-e2e-latency` sends one 100 B record after another. `millrace load` sends them at half that pace, so that they
//   rarely overlap either. The tool counts from the actual send, so the median send delay is subtracted from our median.
//
// A disagreement is the distance between the two medians, divided by the sum of their spreads. Up to 1, they agree.
// ```
// node dist/bench/scenarios/load-generator.js --directory DIR --case "1 KiB" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import { Threads } from '#ts/load/run';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, median } from '../harness/statistics.js';
import { perfEndToEnd, perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic, deleteTopic } from '../load/kafka/topics.js';
import { unsynced } from '../load/kafka/variant.js';
import { kafkaTarget, measureLoad } from '../load/millrace-load.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const context = parseScenarioContext();
const [recordSize, partitions] = [1024, 8];
const sizes = context.isQuick
  ? { unthrottledCount: 30_000, rate: 2000, seconds: 2, roundTrips: 1001 }
  : { unthrottledCount: 1_000_000, rate: 20_000, seconds: 3, roundTrips: 30_001 };
/** The least spread that is assumed, as a share of the median. It is the precision of an HDR histogram here. */
const spreadMin = 0.01;

async function measure(jars: string) {
  const node = await startMillrace(join(context.directory, 'data'));
  const producerTool = await startProducer(jars);
  const payloads = writePayloads(context.directory, recordSize);
  const threads = new Threads(1);
  const target = kafkaTarget(node.kafka);
  const writing = { recordSize, partitions, subscriptions: 0, topicConfigs: unsynced };
  const unthrottled = { ...writing, rate: 0, warmupSeconds: 0, sizeMax: sizes.unthrottledCount * recordSize };
  let topicsCount = 0;
  async function onNewTopic<T>(partitions: number, work: (topic: string) => Promise<T>): Promise<T> {
    const name = `java-${topicsCount++}`;
    await createTopic(node.kafka, { name, partitions, configs: unsynced });
    return work(name).finally(() => deleteTopic(node.kafka, name));
  }
  const produce = (count: number, pace?: { rate: number; warmUpCount: number }) =>
    onNewTopic(partitions, (topic) => perfProduce(producerTool, { address: node.kafka, topic, count, payloads, ...pace }));
  /** The CPU time of a whole unthrottled run, without the reading that follows it, gives its records per core. */
  const loadCost = async (over: typeof target) => {
    let spent: NodeJS.CpuUsage | undefined;
    const before = process.cpuUsage();
    const { rate, records } = await measureLoad(over, threads, unthrottled, {
      onProgress: ({ phase }) => {
        if (phase === 'draining') spent ??= process.cpuUsage(before);
      },
    });
    return { max_rate: rate, krecords_per_core_s: (records.acknowledged * 1000) / ((spent?.user ?? 0) + (spent?.system ?? 0)) };
  };

  let roundTripMs = 1;
  const variants = {
    async java() {
      const { recordsPerSecond, cpuSeconds } = await produce(sizes.unthrottledCount);
      const paced = await produce(sizes.rate * (1 + sizes.seconds), { rate: sizes.rate, warmUpCount: sizes.rate });
      roundTripMs = await onNewTopic(1, (topic) => perfEndToEnd(jars, node.kafka, topic, sizes.roundTrips, 100));
      const cost = { max_rate: recordsPerSecond, krecords_per_core_s: sizes.unthrottledCount / cpuSeconds / 1000 };
      return { ...cost, paced_rate: paced.recordsPerSecond, median_ms: roundTripMs };
    },
    async load() {
      const cost = await loadCost(target);
      const paced = await measureLoad(target, threads, {
        ...writing,
        rate: sizes.rate,
        lingerMs: 5,
        durationSeconds: sizes.seconds,
      });
      const oneByOne = {
        recordSize: 100,
        partitions: 1,
        topicConfigs: unsynced,
        rate: Math.ceil(500 / roundTripMs),
        durationSeconds: sizes.seconds,
      };
      const { endToEnd, sendDelay } = (await measureLoad(target, threads, oneByOne)).latency;
      const [scheduledMs, delayMs] = [endToEnd?.p50Ms ?? Number.NaN, sendDelay?.p50Ms ?? Number.NaN];
      return { ...cost, paced_rate: paced.rate, median_ms: scheduledMs - delayMs, scheduled_median_ms: scheduledMs };
    },
    websocket: () => loadCost({ protocol: 'websocket', bootstrap: [node.address] }),
  };
  // The first round is the warm-up of both runtimes.
  if (!context.isQuick) for (const run of Object.values(variants)) await run();
  const numbers: Record<string, number[]> = {};
  await interleave(Object.entries(variants), runCountOf(context), async ([name, run]) => {
    for (const [metric, value] of Object.entries(await run()))
      numbers[`${name}_${metric}`] = [...(numbers[`${name}_${metric}`] ?? []), value];
  });
  producerTool.stop();
  await Promise.all([threads.terminate(), node.end()]);

  const both = (metric: string) => [numbers[`load_${metric}`] ?? [], numbers[`java_${metric}`] ?? []] as const;
  const ratios = (metric: string) => both(metric)[0].map((value, run) => value / (both(metric)[1][run] ?? Number.NaN));
  const spread = (values: readonly number[]) =>
    Math.max(spreadMin * median(values), ...values.map((value) => Math.abs(value - median(values))));
  const disagreement = ([ours, theirs]: ReturnType<typeof both>) =>
    Math.abs(median(ours) - median(theirs)) / (spread(ours) + spread(theirs));
  return {
    ...numbers,
    runs: runCountOf(context),
    per_core_ratio: ratios('krecords_per_core_s'),
    max_rate_ratio: ratios('max_rate'),
    paced_rate_ratio: ratios('paced_rate'),
    median_ratio: ratios('median_ms'),
    rate_disagreement: disagreement(both('paced_rate')),
    median_disagreement: disagreement(both('median_ms')),
  };
}

const jars = kafkaJars(context.cache);
printMeasurement('load-generator', context.case, {
  ack: 'page cache, 1 of 1 replicas',
  peer: 'kafka-producer-perf-test and kafka-e2e-latency, against the same node',
  ...(isAvailable(jars) ? await measure(jars.value) : jars),
});
