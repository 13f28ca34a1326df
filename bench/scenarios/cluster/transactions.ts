// One Java producer commits transactions of 100 records, spread over three partitions, one after another. A broker may respond
// to a commit before it has written the markers, and the next transaction then waits for them. The duration of the whole
// transaction is therefore reported too.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { benchFolder } from '../../harness/bench-folder.js';
import type { Fields } from '../../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../../harness/meters/usage.js';
import { runCountOf } from '../../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../../harness/statistics.js';
import { PersistentTool } from '../../load/kafka/java.js';
import { createTopic, deleteTopic } from '../../load/kafka/topics.js';
import { meterUntilFlushed, synced } from '../../load/kafka/variant.js';
import { type Clusters, settle } from './clusters.js';

interface TransactionRun extends ResourceUsage {
  readonly count: number;
  readonly commitP50Ms: number;
  readonly commitP99Ms: number;
  readonly wholeP50Ms: number;
}

const [topic, partitions, recordsCount, recordSize] = ['transactions', 3, 100, 100];

const millionsIn = ({ count }: TransactionRun) => (count * recordsCount) / 1e6;
const cpuPerMillion = (run: TransactionRun) => serverSeconds(run) / millionsIn(run);
const commitP50 = ({ commitP50Ms }: TransactionRun) => commitP50Ms;
const wholeP50 = ({ wholeP50Ms }: TransactionRun) => wholeP50Ms;

export async function measureTransactions(clusters: Clusters): Promise<Fields> {
  const { context, jars } = clusters;
  const classes = join(context.directory, 'transaction-classes');
  const source = join(benchFolder, 'load/cluster/TransactionLoad.java');
  await promisify(execFile)('javac', ['-proc:none', '-d', classes, '-cp', `${jars}/*`, source]);
  const tool = await PersistentTool.start(`${classes}:${jars}`, 'TransactionLoad');
  const variants = [
    { name: 'ours', broker: await clusters.ours(), configs: synced, warmUpSeconds: 10, runs: [] as TransactionRun[] },
    { name: 'kafka', broker: await clusters.kafka(), configs: {}, warmUpSeconds: 45, runs: [] as TransactionRun[] },
  ] as const;
  const [ours, kafka] = variants;

  const run = async ({ broker }: (typeof variants)[number], seconds: number): Promise<TransactionRun> => {
    const args = [broker.address, topic, partitions, recordsCount, recordSize, context.isQuick ? 1 : seconds].map(String);
    const { result, ...usage } = await meterUntilFlushed(broker.pid, context.directory, () => tool.run(args, seconds + 120));
    return { ...JSON.parse(result.lines.findLast((line) => line.startsWith('{')) ?? ''), ...usage, client: result };
  };
  for (const variant of variants) {
    await createTopic(variant.broker.address, { name: topic, partitions, configs: variant.configs });
    await settle(variant.broker);
    await run(variant, variant.warmUpSeconds);
  }
  await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await run(variant, 8)));
  tool.stop();
  for (const { broker } of variants) await deleteTopic(broker.address, topic);

  const numbers = variants.map(({ name, runs }) => ({
    [`${name}_commit_p50_ms`]: perRun(runs, commitP50),
    [`${name}_commit_p99_ms`]: perRun(runs, ({ commitP99Ms }) => commitP99Ms),
    [`${name}_whole_p50_ms`]: perRun(runs, wholeP50),
    [`${name}_cpu_per_million`]: perRun(runs, cpuPerMillion),
    ...usageNumbers(name, runs, 'million', millionsIn),
  }));
  return {
    runs: ours.runs.length,
    ...Object.assign({}, ...numbers),
    p50_ratio: ratiosPerRun(ours.runs, kafka.runs, commitP50),
    whole_p50_ratio: ratiosPerRun(ours.runs, kafka.runs, wholeP50),
    cpu_ratio: ratiosPerRun(ours.runs, kafka.runs, cpuPerMillion),
  };
}
