// Compares two builds, or two topic configs. `millrace load` writes to 8 partitions over the Kafka protocol, and reads the
// records back. The server's CPU time covers both.
// ```
// node dist/bench/scenarios/builds.js --directory DIR --case "1 KiB" [--against CHECKOUT] [--topic-config KEY=VALUE] [--quick]
// ```
import { join } from 'node:path';
import { Threads } from '#ts/load/run';
import { meter } from '../harness/meters/processes.js';
import { guarantees, startBuild } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, ratiosPerRun } from '../harness/statistics.js';
import { kafkaTarget, measureLoad } from '../load/millrace-load.js';

const context = parseScenarioContext();
const workload = {
  recordSize: context.case.startsWith('100 B') ? 100 : 1024,
  durability: context.case.endsWith('buffered') ? 'buffered' : 'fsync',
  ...{ rate: 0, subscriptions: 0, warmupSeconds: 0, durationSeconds: context.isQuick ? 1 : 5, sizeMax: 2 ** 31 },
} as const;
const threads = new Threads(1);

async function startVariant(name: string, checkout: string | undefined, topicConfigs: typeof context.topicConfigs) {
  const node = await startBuild(checkout, join(context.directory, name), '--shards', '1');
  const load = () => measureLoad(kafkaTarget(node.kafka), threads, { ...workload, topicConfigs });
  // This run is the warm-up.
  await load();
  return { node, load, rates: [] as number[], costs: [] as number[] };
}

const ours = await startVariant('ours', undefined, context.topicConfigs);
const other = await startVariant('other', context.against, {});
await interleave([ours, other], runCountOf(context), async ({ node, load, rates, costs }) => {
  const spent = meter(node.pid);
  const { rate, records } = await load();
  costs.push((spent().cpuSeconds / records.acknowledged) * 1e6);
  rates.push(rate / 1000);
});
const overrides = Object.entries(context.topicConfigs).map(([key, value]) => `, without ${key}=${value}`);
printMeasurement('builds', context.case, {
  ack: guarantees[workload.durability],
  peer: `${context.against === undefined ? 'this build' : `the build in ${context.against}`}${overrides.join('')}`,
  runs: ours.rates.length,
  ...{ ours_krecords_per_s: ours.rates, other_krecords_per_s: other.rates },
  ...{ ours_cpu_per_million: ours.costs, other_cpu_per_million: other.costs },
  rate_ratio: ratiosPerRun(ours.rates, other.rates, Number),
  cpu_ratio: ratiosPerRun(ours.costs, other.costs, Number),
});
await Promise.all([threads.terminate(), ours.node.end(), other.node.end()]);
