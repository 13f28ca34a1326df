// The CPU time and peak memory of compacting a partition, compared with Apache Kafka's log cleaner. Both brokers get the same
// batches and have a key map of 128 MiB. `min.compaction.lag.ms` holds the cleaner back until the partition is full.
// ```
// node dist/bench/scenarios/compaction.js --directory DIR --case "100 B zstd" --cache DIR [--quick]
// ```
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import type { Numbers } from '../harness/measurement.js';
import { meter, peakResidentMeter } from '../harness/meters/processes.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { metricOf, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { type Codec, updateBatches } from '../load/batches.js';
import { KafkaConnection } from '../load/kafka/connection.js';
import { createTopic, deleteTopic, setTopicConfig } from '../load/kafka/topics.js';
import { type BrokerVariant, meterUntilFlushed } from '../load/kafka/variant.js';
import { startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const updatesPerKey = 5;
const segmentsCount = 16;
const backoffMs = 250;
const produceWindow = 64;
const cleanSecondsMax = 120;

interface Run extends ResourceUsage {
  readonly peakKib: number;
  readonly grownKib: number;
}

interface CleanerVariant extends BrokerVariant<Run> {
  /** Call it before the topic may be cleaned. The function that it returns says whether that has finished. */
  watch(topic: string): Promise<() => Promise<boolean>>;
}

const context = parseScenarioContext();
const parsed = /^100 B(?: (gzip|snappy|lz4|zstd))?$/.exec(context.case);
if (parsed === null) throw new Error(`unknown case "${context.case}": expected "100 B", alone or followed by a codec`);
const recordsCount = context.isQuick ? 200_000 : 3_000_000;
const batches = await updateBatches(recordsCount, recordsCount / updatesPerKey, parsed[1] as Codec | undefined);
const totalSize = batches.reduce((sum, { length }) => sum + length, 0);
const segmentSize = Math.max(2 ** 20, Math.ceil(totalSize / segmentsCount));
const cleanedMb = closedSize() / 1e6;
let topicsCount = 0;

/** The bytes outside the active segment, which are all that a cleaner works on. */
function closedSize(): number {
  const activeSize = batches.reduce((size, { length }) => (size + length > segmentSize ? length : size + length), 0);
  return totalSize - activeSize;
}

async function fill(address: string, name: string): Promise<void> {
  const connection = await KafkaConnection.open(address);
  const send = async (records: Uint8Array) => {
    const request = { acks: 1, timeoutMs: 60_000, topicData: [{ name, partitionData: [{ index: 0, records }] }] };
    const errorCode = (await connection.request(produce, 9, request)).responses[0]?.partitionResponses[0]?.errorCode;
    if (errorCode !== 0) throw new Error(`a batch was rejected with error code ${errorCode}`);
  };
  for (let at = 0; at < batches.length; at += produceWindow) await Promise.all(batches.slice(at, at + produceWindow).map(send));
  connection.close();
}

async function runOnce({ broker, configs, watch }: CleanerVariant): Promise<Run> {
  topicsCount += 1;
  const name = `compacted-${topicsCount}`;
  await createTopic(broker.address, { name, partitions: 1, configs });
  await fill(broker.address, name);
  // Lets Millrace write the checkpoint that makes the last closed segment cleanable, and Kafka flush that segment.
  await sleep(4 * backoffMs);
  const isDone = await watch(name);
  const memory = peakResidentMeter(broker.pid);
  const { result: client, ...spent } = await meterUntilFlushed(broker.pid, context.directory, async () => {
    const own = meter(process.pid);
    await setTopicConfig(broker.address, name, 'min.compaction.lag.ms', '0');
    do {
      if (own().wallSeconds > cleanSecondsMax) throw new Error(`${name} was not compacted within ${cleanSecondsMax} s`);
      await sleep(backoffMs);
    } while (!(await isDone()));
    return own();
  });
  const run = { ...spent, client, ...memory() };
  await deleteTopic(broker.address, name);
  await sleep(4 * backoffMs);
  return run;
}

const efficiency = (run: Run) => cleanedMb / serverSeconds(run);

function numbersOf({ name, runs }: CleanerVariant): Numbers {
  return {
    [`${name}_mb_per_cpu_s`]: perRun(runs, efficiency),
    [`${name}_mb_per_s`]: perRun(runs, ({ client }) => cleanedMb / client.wallSeconds),
    [`${name}_peak_mib`]: perRun(runs, ({ peakKib }) => peakKib / 1024),
    [`${name}_grown_mib`]: perRun(runs, ({ grownKib }) => grownKib / 1024),
    ...usageNumbers(name, runs, 'gb', () => cleanedMb / 1000),
  };
}

const configs = { 'cleanup.policy': 'compact', 'segment.bytes': String(segmentSize), 'min.compaction.lag.ms': '86400000' };
const node = await startMillrace(join(context.directory, 'data'), '--log-cleaner-backoff-ms', String(backoffMs));
const kafka = await startKafka(context.cache, join(context.directory, 'kafka'), `log.cleaner.backoff.ms=${backoffMs}\n`);
const ours: CleanerVariant = {
  name: 'ours',
  broker: { pid: node.pid, address: node.kafka },
  configs,
  runs: [],
  watch: async () => {
    const passes = () => metricOf(node, 'millrace_cleaner_passes_total');
    const before = await passes();
    return async () => (await passes()) > before && (await metricOf(node, 'millrace_cleaner_dirty_bytes')) === 0;
  },
};
// Kafka records in this file how far it has cleaned each partition, at the end of a pass.
const progress = join(context.directory, 'kafka/logs/cleaner-offset-checkpoint');
const watch: CleanerVariant['watch'] = async (topic) => async () =>
  existsSync(progress) && new RegExp(`^${topic} 0 [1-9]`, 'm').test(readFileSync(progress, 'utf8'));
const peers: CleanerVariant[] = isAvailable(kafka) ? [{ name: 'kafka', broker: kafka.value, configs, runs: [], watch }] : [];
const variants = [ours, ...peers];
// The first pass lets the JVM compile the cleaner.
if (!context.isQuick) for (const variant of variants) await runOnce(variant);
await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await runOnce(variant)));
printMeasurement('compaction', context.case, {
  peer: 'Apache Kafka: one cleaner thread, reading from the page cache',
  runs: ours.runs.length,
  cleaned_mb: cleanedMb,
  ...Object.assign({}, ...variants.map(numbersOf)),
  ...Object.assign({}, ...peers.map(({ runs }) => ({ efficiency_ratio: ratiosPerRun(ours.runs, runs, efficiency) }))),
  ...(isAvailable(kafka) ? {} : { unavailable: kafka.unavailable }),
});
await node.end();
if (isAvailable(kafka)) await kafka.value.end();
