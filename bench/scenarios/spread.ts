// Spreads the same load over more shards of a node, or over more topics on one shard.
// ```
// node dist/bench/scenarios/spread.js --directory DIR --scenario many-topics --case "100 by WebSocket" --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import { guarantees, type MillraceNode, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { perRun } from '../harness/statistics.js';
import { type CountedBatch, fullBatch, keyedBatch } from '../load/batches.js';
import type { MeteredRun } from '../load/generator.js';
import { createTopic, type NewTopic, recordCounts } from '../load/kafka/topics.js';
import { unsynced } from '../load/kafka/variant.js';
import { cpuMicrosecondsPerRequest, requestNumbers, sendRequests } from '../load/request-cost.js';
import { defaultShape } from '../load/servers/shapes.js';
import { warmUp } from '../load/servers/warm-up.js';
import { kafkaProduceWire, type LoadSpec, millraceProduceWire } from '../load/wires.js';

const window = 32;
const warmUpRunCount = 2000;

interface Work {
  readonly node: MillraceNode;
  /** The last topic in the round-robin order. */
  readonly topic: NewTopic;
  readonly wire: LoadSpec;
  readonly filled: CountedBatch;
}

/** Starts a case. `count` is the number in the case name, and `suffix` is the text after it. */
type Start = (context: ScenarioContext, count: number, suffix: string) => Promise<Work | undefined>;

const starts: ReadonlyMap<string, Start> = new Map([
  ['shards', startShards],
  ['many-topics', startTopics],
]);

const batches: ReadonlyMap<string, CountedBatch> = new Map([
  ['with full batches', fullBatch(defaultShape.batchSize, defaultShape.recordSize)],
  ['with small batches', keyedBatch(5, defaultShape.recordSize)],
]);

/**
 * Uses enough connections and partitions to cover all shards. Both are used round-robin and their counts differ, so every
 * connection writes to every partition.
 */
async function startShards(context: ScenarioContext, count: number, suffix: string): Promise<Work | undefined> {
  const filled = batches.get(suffix);
  if (filled === undefined) return undefined;
  const node = await startMillrace(join(context.directory, 'data'), '--shards', String(count));
  const topic: NewTopic = { name: 'spread', partitions: 16, configs: unsynced };
  await createTopic(node.kafka, topic);
  const target = { ...targetOf(context, topic), port: kafkaPortOf(node), publishers: 15 };
  return { node, topic, filled, wire: kafkaProduceWire(target, filled.batch) };
}

/** One connection writes to all topics round-robin. */
async function startTopics(context: ScenarioContext, count: number, suffix: string): Promise<Work | undefined> {
  const isWebSocket = suffix === 'by WebSocket';
  if (!isWebSocket && suffix !== 'by Kafka protocol') return undefined;
  const node = await startMillrace(join(context.directory, 'data'), '--shards', '1');
  const topics = Array.from({ length: count }, (_, index) => `spread-${index}`);
  const topicOf = (name: string): NewTopic => ({ name, partitions: 1, configs: unsynced });
  for (const name of topics) await createTopic(node.kafka, topicOf(name));
  const topic = topicOf(`spread-${count - 1}`);
  const filled = keyedBatch(5, defaultShape.recordSize);
  const target = { ...targetOf(context, topic), topics };
  const wire = isWebSocket
    ? millraceProduceWire({ ...target, port: node.port }, filled.batch)
    : kafkaProduceWire({ ...target, port: kafkaPortOf(node) }, filled.batch);
  return { node, topic, filled, wire };
}

const targetOf = ({ directory }: ScenarioContext, { name, partitions }: NewTopic) => {
  return { directory: join(directory, 'wires'), topic: name, partitions };
};
const kafkaPortOf = ({ kafka }: MillraceNode) => Number(kafka.split(':')[1]);

async function measure(context: ScenarioContext, { node, topic, wire, filled }: Work): Promise<void> {
  const runOnce = (count: number) => sendRequests(context, node, wire, { count, window });
  const runCount = runCountOf(context);
  const count = await warmUp(context, 'ours', { count: runCount, batchSize: filled.batch.length }, () => runOnce(warmUpRunCount));
  const runs: MeteredRun[] = [];
  for (let runIndex = 0; runIndex < runCount; runIndex++) runs.push(await runOnce(count));
  const counts = await recordCounts(node.kafka, topic.name, topic.partitions);
  if (counts.includes(0)) throw new Error('some partitions received no records');
  printMeasurement(context.scenario, context.case, {
    ack: guarantees.buffered,
    runs: runCount,
    ...requestNumbers('ours', runs),
    ours_krecords_per_s: perRun(runs, ({ delivered, wall_s }) => (delivered * filled.count) / wall_s / 1000),
    ours_cpu_per_million: perRun(runs, (run) => cpuMicrosecondsPerRequest(run) / filled.count),
  });
  await node.end();
}

const context = parseScenarioContext();
const [, count = '', suffix = ''] = /^(\d+) (.*)$/.exec(context.case) ?? [];
const work = await starts.get(context.scenario)?.(context, Number(count), suffix);
if (work === undefined) throw new Error(`unknown case "${context.case}" for scenario "${context.scenario}"`);
await measure(context, work);
