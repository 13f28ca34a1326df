// P17: what a request costs a node that has thousands of partitions, connections, segments or groups besides, which all rest.
//   node dist/bench/scenarios/beside-idle.js --directory DIR --case "10000 partitions" --native PROGRAM [--quick]
import { join } from 'node:path';
import { batchOf } from '../batches.js';
import { Groups } from '../kafka/groups.js';
import { unsynced } from '../kafka/side.js';
import { createTopic } from '../kafka/topics.js';
import { Load, type WatchedLap } from '../load.js';
import { guarantees, type MillraceNode, startMillrace } from '../node.js';
import { microsecondsEach, requestNumbers, sendRequests } from '../request-cost.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { ratiosByLap, takeTurns } from '../statistics.js';
import { kafkaProduceWire, millraceWire } from '../wires.js';

const busyTopic = 'busy';
const idleTopic = 'idle';
const recordSize = 100;
const window = 8;
const partitionsAtOnce = 1000;

/** Brings so many of them to the node; answers how they go. */
type Burden = (run: ScenarioRun, node: MillraceNode, count: number) => Promise<() => void | Promise<void>>;

const burdens: ReadonlyMap<string, Burden> = new Map([
  ['partitions', addPartitions],
  ['connections', addConnections],
  ['segments', addSegments],
  ['groups', addGroups],
]);

async function addPartitions(_: ScenarioRun, { kafka }: MillraceNode, count: number) {
  const partitions = Math.min(count, partitionsAtOnce);
  for (let made = 0; made < count; made += partitions)
    await createTopic(kafka, { name: `${idleTopic}-${made}`, partitions, configs: unsynced });
  return () => undefined;
}

async function addConnections({ native, directory }: ScenarioRun, { kafka, port }: MillraceNode, count: number) {
  await createTopic(kafka, { name: idleTopic, partitions: 1, configs: unsynced });
  const wire = millraceWire({ directory, port, topic: idleTopic, subscribers: count, recordSize, publishes: false });
  const load = await Load.start(native, wire.args);
  return () => load.end();
}

/** One for each batch. */
async function addSegments(run: ScenarioRun, node: MillraceNode, count: number) {
  await createTopic(node.kafka, { name: idleTopic, partitions: 1, configs: { ...unsynced, 'segment.bytes': '14' } });
  await produce(run, node, idleTopic, count);
  return () => undefined;
}

async function addGroups(_: ScenarioRun, { kafka }: MillraceNode, count: number) {
  const groups = await Groups.open(kafka, busyTopic, 8);
  await groups.join(Array.from({ length: count }, (_, index) => `group-${index}`));
  return () => groups.close();
}

/** One small batch a request, a few without an answer. */
function produce(run: ScenarioRun, node: MillraceNode, topic: string, count: number): Promise<WatchedLap> {
  const place = { directory: run.directory, port: Number(node.kafka.split(':')[1]), topic };
  return sendRequests(run, node, kafkaProduceWire(place, batchOf(1, recordSize)), { count, window });
}

interface Side {
  readonly name: 'ours' | 'without';
  readonly node: MillraceNode;
  readonly laps: WatchedLap[];
}

async function sideOf(run: ScenarioRun, name: Side['name']): Promise<Side> {
  // Whoever rests is not to be sent away, and groups of one wait for nobody.
  const limits = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--group-initial-rebalance-delay-ms', '0'];
  const node = await startMillrace(join(run.directory, name), ...limits);
  await createTopic(node.kafka, { name: busyTopic, partitions: 1, configs: unsynced });
  return { name, node, laps: [] };
}

async function measure(run: ScenarioRun, burden: Burden, count: number): Promise<void> {
  const requests = run.isQuick ? 10_000 : 100_000;
  const [ours, without] = [await sideOf(run, 'ours'), await sideOf(run, 'without')];
  const relieve = await burden(run, ours.node, count);
  await takeTurns([ours, without], lapsOf(run) + 1, async ({ node, laps }) => {
    laps.push(await produce(run, node, busyTopic, requests));
  });
  // The first lap of each compiled its code.
  for (const { laps } of [ours, without]) laps.shift();
  printFigure('beside-idle', run.case, {
    ack: guarantees.replicated,
    peer: 'a node that has nothing else',
    laps: ours.laps.length,
    ...requestNumbers('ours', ours.laps),
    ...requestNumbers('without', without.laps),
    cpu_ratio: ratiosByLap(ours.laps, without.laps, microsecondsEach),
  });
  await relieve();
  for (const { node } of [ours, without]) await node.end();
}

const run = scenarioRun();
const [count, of = ''] = run.case.split(' ');
const burden = burdens.get(of);
if (burden === undefined) throw new Error(`no case "${run.case}": a number of ${[...burdens.keys()].join(', ')}`);
await measure(run, burden, Number(count));
