// Produce throughput of healthy clusters. CPU is summed over the nodes.

import { freeSizeOf } from '../../harness/free-space.js';
import type { Fields } from '../../harness/measurement.js';
import { runCountOf } from '../../harness/scenario.js';
import { ratiosPerRun } from '../../harness/statistics.js';
import { startProducer, writePayloads } from '../../load/kafka/perf-tools.js';
import {
  cpuPerMillion,
  measureProduce,
  numbersOf,
  type ProduceLoad,
  type ProduceRun,
  rate,
  warmUp,
} from '../../load/kafka/produce-runs.js';
import { synced, unsynced } from '../../load/kafka/variant.js';
import type { Clusters } from './clusters.js';

async function variantsOf<Run>(clusters: Clusters) {
  const [ours, kafka] = [await clusters.ours(), await clusters.kafka()];
  return [
    { name: 'ours', broker: ours, configs: synced, runs: [] as Run[] },
    { name: 'buffered', broker: ours, configs: unsynced, runs: [] as Run[] },
    { name: 'kafka', broker: kafka, configs: {}, runs: [] as Run[] },
  ] as const;
}

/** Kafka's producer performance tool, as in kafka-produce.ts. */
export async function measureProduceRate(clusters: Clusters, recordSize: number): Promise<Fields> {
  const { context } = clusters;
  const variants = await variantsOf<ProduceRun>(clusters);
  const [ours, buffered, kafka] = variants;
  const load: ProduceLoad = {
    producer: await startProducer(clusters.jars),
    directories: [context.directory],
    payloads: writePayloads(context.directory, recordSize),
    partitions: 8,
    firstCount: Math.ceil((context.isQuick ? 4 << 20 : 128 << 20) / (recordSize + 100)),
    runSeconds: context.isQuick ? 0.5 : 6,
    // Three replicas together use at most half the free space.
    countMax: Math.floor(freeSizeOf(context.directory) / 6 / recordSize),
    runs: runCountOf(context),
  };
  // Three JVMs that share the cores need longer than one run to compile their hot paths.
  if (!context.isQuick) await warmUp([kafka], { ...load, runSeconds: 15 });
  await measureProduce(await warmUp(variants, load), load);
  load.producer.stop();
  return {
    runs: load.runs,
    ...Object.assign({}, ...variants.map(numbersOf)),
    rate_ratio: ratiosPerRun(ours.runs, kafka.runs, rate),
    cpu_ratio: ratiosPerRun(ours.runs, kafka.runs, cpuPerMillion),
    buffered_rate_ratio: ratiosPerRun(buffered.runs, kafka.runs, rate),
    buffered_cpu_ratio: ratiosPerRun(buffered.runs, kafka.runs, cpuPerMillion),
  };
}
