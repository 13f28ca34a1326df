// The cost of a request on a node that also has thousands of idle partitions, connections, segments or groups.
// ```
// node dist/bench/scenarios/beside-idle.js --directory DIR --case "10000 partitions" --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import { guarantees, type MillraceNode, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, ratiosPerRun } from '../harness/statistics.js';
import { batchOf } from '../load/batches.js';
import { LoadGenerator, type MeteredRun } from '../load/generator.js';
import { Groups } from '../load/kafka/groups.js';
import { createTopic } from '../load/kafka/topics.js';
import { unsynced } from '../load/kafka/variant.js';
import { cpuMicrosecondsPerRequest, requestNumbers, sendRequests } from '../load/request-cost.js';
import { kafkaProduceWire, millraceWire } from '../load/wires.js';

const busyTopic = 'busy';
const idleTopic = 'idle';
const recordSize = 100;
const window = 8;
const partitionsAtOnce = 1000;

/** Adds `count` idle resources to the node. Returns a function that releases them. */
type IdleResource = (context: ScenarioContext, node: MillraceNode, count: number) => Promise<() => void | Promise<void>>;

const idleResources: ReadonlyMap<string, IdleResource> = new Map([
  ['partitions', addPartitions],
  ['connections', addConnections],
  ['segments', addSegments],
  ['groups', addGroups],
]);

async function addPartitions(_: ScenarioContext, { kafka }: MillraceNode, count: number) {
  const partitions = Math.min(count, partitionsAtOnce);
  for (let created = 0; created < count; created += partitions)
    await createTopic(kafka, { name: `${idleTopic}-${created}`, partitions, configs: unsynced });
  return () => undefined;
}

async function addConnections({ native, directory }: ScenarioContext, { kafka, port }: MillraceNode, count: number) {
  await createTopic(kafka, { name: idleTopic, partitions: 1, configs: unsynced });
  const wire = millraceWire({ directory, port, topic: idleTopic, subscribers: count, recordSize, publishes: false });
  const load = await LoadGenerator.start(native, wire.args);
  return () => load.end();
}

/** With this segment size, every batch creates a segment. */
async function addSegments(context: ScenarioContext, node: MillraceNode, count: number) {
  await createTopic(node.kafka, { name: idleTopic, partitions: 1, configs: { ...unsynced, 'segment.bytes': '14' } });
  await produce(context, node, idleTopic, count);
  return () => undefined;
}

async function addGroups(_: ScenarioContext, { kafka }: MillraceNode, count: number) {
  const groups = await Groups.open(kafka, busyTopic, 8);
  await groups.join(Array.from({ length: count }, (_, index) => `group-${index}`));
  return () => groups.close();
}

/** Sends one small batch per request, with a few requests in flight. */
function produce(context: ScenarioContext, node: MillraceNode, topic: string, count: number): Promise<MeteredRun> {
  const target = { directory: context.directory, port: Number(node.kafka.split(':')[1]), topic };
  return sendRequests(context, node, kafkaProduceWire(target, batchOf(1, recordSize)), { count, window });
}

interface Variant {
  readonly name: 'ours' | 'without';
  readonly node: MillraceNode;
  readonly laps: MeteredRun[];
}

async function startVariant(context: ScenarioContext, name: Variant['name']): Promise<Variant> {
  // Idle connections must not be closed, and single-member groups should not wait for more members.
  const limits = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--group-initial-rebalance-delay-ms', '0'];
  const node = await startMillrace(join(context.directory, name), ...limits);
  await createTopic(node.kafka, { name: busyTopic, partitions: 1, configs: unsynced });
  return { name, node, laps: [] };
}

async function measure(context: ScenarioContext, addIdle: IdleResource, count: number): Promise<void> {
  const requests = context.isQuick ? 10_000 : 100_000;
  const [ours, without] = [await startVariant(context, 'ours'), await startVariant(context, 'without')];
  const release = await addIdle(context, ours.node, count);
  await interleave([ours, without], runCountOf(context) + 1, async ({ node, laps }) => {
    laps.push(await produce(context, node, busyTopic, requests));
  });
  // Discard each variant's first run, which was JIT warm-up.
  for (const { laps } of [ours, without]) laps.shift();
  printMeasurement('beside-idle', context.case, {
    ack: guarantees.buffered,
    peer: 'a node without idle resources',
    laps: ours.laps.length,
    ...requestNumbers('ours', ours.laps),
    ...requestNumbers('without', without.laps),
    cpu_ratio: ratiosPerRun(ours.laps, without.laps, cpuMicrosecondsPerRequest),
  });
  await release();
  for (const { node } of [ours, without]) await node.end();
}

const context = parseScenarioContext();
const [count, of = ''] = context.case.split(' ');
const addIdle = idleResources.get(of);
if (addIdle === undefined)
  throw new Error(`unknown case "${context.case}": expected a number followed by one of ${[...idleResources.keys()].join(', ')}`);
await measure(context, addIdle, Number(count));
