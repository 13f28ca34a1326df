// The time from a member's join to its first record, while another member owns all partitions and must give up half of them.
// Millrace pushes assignments to SDK members. Kafka's Java members learn of them with their next heartbeat, so each join takes
// seconds, and a run has only a few.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { benchFolder } from '../../harness/bench-folder.js';
import type { Fields } from '../../harness/measurement.js';
import { runCountOf } from '../../harness/scenario.js';
import { interleave, median, percentile, perRun, ratiosPerRun } from '../../harness/statistics.js';
import { timeSdkJoins } from '../../load/cluster/sdk-rebalances.js';
import { PersistentTool } from '../../load/kafka/java.js';
import { createTopic, deleteTopic } from '../../load/kafka/topics.js';
import { synced } from '../../load/kafka/variant.js';
import { type Clusters, settle } from './clusters.js';

type TimesMs = readonly number[];

const [topic, partitions, intervalMs] = ['rebalance', 6, 5];

const p99 = (times: TimesMs) => percentile(times, 0.99);

export async function measureRebalance(clusters: Clusters): Promise<Fields> {
  const { context, jars } = clusters;
  const classes = join(context.directory, 'rebalance-classes');
  const source = join(benchFolder, 'load/cluster/RebalanceLoad.java');
  await promisify(execFile)('javac', ['-proc:none', '-d', classes, '-cp', `${jars}/*`, source]);
  const tool = await PersistentTool.start(`${classes}:${jars}`, 'RebalanceLoad');
  const [millrace, peer] = [await clusters.ours(), await clusters.kafka()];
  const gateways = millrace.nodes.map(({ gatewayPort }) => `127.0.0.1:${gatewayPort}`);
  const timeOurs = () => timeSdkJoins(gateways, { topic, partitions, intervalMs, joins: context.isQuick ? 6 : 100 });
  const timeKafka = async (): Promise<TimesMs> => {
    const { lines } = await tool.run([peer.address, topic, partitions, context.isQuick ? 1 : 4, intervalMs].map(String), 180);
    return JSON.parse(lines.findLast((line) => /^\[\d/.test(line) && line.endsWith(']')) ?? '');
  };
  const ours = { broker: millrace, configs: synced, time: timeOurs, runs: [] as TimesMs[] };
  const kafka = { broker: peer, configs: {}, time: timeKafka, runs: [] as TimesMs[] };
  for (const { broker, configs, time } of [ours, kafka]) {
    await createTopic(broker.address, { name: topic, partitions, configs });
    await settle(broker);
    if (!context.isQuick) await time();
  }
  await interleave([ours, kafka], runCountOf(context), async ({ time, runs }) => void runs.push(await time()));
  tool.stop();
  for (const { broker } of [ours, kafka]) await deleteTopic(broker.address, topic);
  return {
    runs: ours.runs.length,
    ours_p50_ms: perRun(ours.runs, median),
    ours_p99_ms: perRun(ours.runs, p99),
    kafka_p50_ms: perRun(kafka.runs, median),
    kafka_worst_ms: perRun(kafka.runs, (times) => Math.max(...times)),
    p50_ratio: ratiosPerRun(ours.runs, kafka.runs, median),
  };
}
