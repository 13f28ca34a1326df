// The same load, spread over more data threads of a node, or over more topics of one thread.
//   node dist/bench/scenarios/spread.js --directory DIR --scenario many-topics --case "100 by WebSocket" --native PROGRAM [--quick]
import { join } from 'node:path';
import { type Filled, fullBatch, keyedBatch } from '../batches.js';
import { usual } from '../doors/shapes.js';
import { warmUp } from '../doors/warm-up.js';
import { unsynced } from '../kafka/side.js';
import { createTopic, type NewTopic, recordCounts } from '../kafka/topics.js';
import type { WatchedLap } from '../load.js';
import { guarantees, type MillraceNode, startMillrace } from '../node.js';
import { microsecondsEach, requestNumbers, sendRequests } from '../request-cost.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap } from '../statistics.js';
import { kafkaProduceWire, millraceProduceWire, type Wire } from '../wires.js';

const window = 32;
const smallLapCount = 2000;

interface Work {
  readonly node: MillraceNode;
  /** The last that has its turn. */
  readonly topic: NewTopic;
  readonly wire: Wire;
  readonly filled: Filled;
}

/** `count`: the number in the name of the case; `rest`: what stands behind it. */
type Start = (run: ScenarioRun, count: number, rest: string) => Promise<Work | undefined>;

const starts: ReadonlyMap<string, Start> = new Map([
  ['data-threads', startThreads],
  ['many-topics', startTopics],
]);

const batches: ReadonlyMap<string, Filled> = new Map([
  ['with full batches', fullBatch(usual.batchSize, usual.recordSize)],
  ['with small batches', keyedBatch(5, usual.recordSize)],
]);

/** As many connections and partitions as spread over all of them. Both take turns: as they are not equally many, each connection writes to all. */
async function startThreads(run: ScenarioRun, count: number, rest: string): Promise<Work | undefined> {
  const filled = batches.get(rest);
  if (filled === undefined) return undefined;
  const node = await startMillrace(join(run.directory, 'data'), '--shards', String(count));
  const topic: NewTopic = { name: 'spread', partitions: 16, configs: unsynced };
  await createTopic(node.kafka, topic);
  const place = { ...placeOf(run, topic), port: kafkaPortOf(node), publishers: 15 };
  return { node, topic, filled, wire: kafkaProduceWire(place, filled.batch) };
}

/** One connection writes to each of them in turn. */
async function startTopics(run: ScenarioRun, count: number, rest: string): Promise<Work | undefined> {
  const isWebSocket = rest === 'by WebSocket';
  if (!isWebSocket && rest !== 'by Kafka protocol') return undefined;
  const node = await startMillrace(join(run.directory, 'data'), '--shards', '1');
  const topics = Array.from({ length: count }, (_, index) => `spread-${index}`);
  const topicOf = (name: string): NewTopic => ({ name, partitions: 1, configs: unsynced });
  for (const name of topics) await createTopic(node.kafka, topicOf(name));
  const topic = topicOf(`spread-${count - 1}`);
  const filled = keyedBatch(5, usual.recordSize);
  const place = { ...placeOf(run, topic), topics };
  const wire = isWebSocket
    ? millraceProduceWire({ ...place, port: node.port }, filled.batch)
    : kafkaProduceWire({ ...place, port: kafkaPortOf(node) }, filled.batch);
  return { node, topic, filled, wire };
}

const placeOf = ({ directory }: ScenarioRun, { name, partitions }: NewTopic) => {
  return { directory: join(directory, 'wires'), topic: name, partitions };
};
const kafkaPortOf = ({ kafka }: MillraceNode) => Number(kafka.split(':')[1]);

async function measure(run: ScenarioRun, { node, topic, wire, filled }: Work): Promise<void> {
  const lapOf = (count: number) => sendRequests(run, node, wire, { count, window });
  const lapCount = lapsOf(run);
  const count = await warmUp(run, 'ours', { count: lapCount, batchSize: filled.batch.length }, () => lapOf(smallLapCount));
  const laps: WatchedLap[] = [];
  for (let lap = 0; lap < lapCount; lap++) laps.push(await lapOf(count));
  const counts = await recordCounts(node.kafka, topic.name, topic.partitions);
  if (counts.includes(0)) throw new Error('not everybody had a turn');
  printFigure(run.scenario, run.case, {
    ack: guarantees.replicated,
    laps: lapCount,
    ...requestNumbers('ours', laps),
    ours_krecords_per_s: byLap(laps, ({ delivered, wall_s }) => (delivered * filled.count) / wall_s / 1000),
    ours_cpu_per_million: byLap(laps, (lap) => microsecondsEach(lap) / filled.count),
  });
  await node.end();
}

const run = scenarioRun();
const [, count = '', rest = ''] = /^(\d+) (.*)$/.exec(run.case) ?? [];
const work = await starts.get(run.scenario)?.(run, Number(count), rest);
if (work === undefined) throw new Error(`no case "${run.case}" of a scenario "${run.scenario}"`);
await measure(run, work);
