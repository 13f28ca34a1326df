// How a consumer catching up on old records affects live subscribers, and how fast it reads while others write. Runs with
// and without the consumer alternate.
// ```
// node dist/bench/scenarios/catch-up-with-subscribers.js --directory DIR --case WebSocket --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import { createTopic, guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { perRun } from '../harness/statistics.js';
import { fullBatch } from '../load/batches.js';
import {
  type ConcurrentReadResult,
  LoadGenerator,
  latenciesOf,
  type MeteredRun,
  meterRun,
  pacedNumbers,
  readConcurrently,
} from '../load/generator.js';
import { kafkaReadWire, type LoadSpec, millraceProduceWire, millraceReadWire, millraceWire } from '../load/wires.js';

const topic = 'old-and-new';
const recordSize = 100;
const live = { subscribers: 10, rate: 1000 } as const;
const { batch } = fullBatch(64 << 10, recordSize);
const window = 32;

async function measure(context: ScenarioContext, readWire: (port: number, kafkaPort: number) => LoadSpec): Promise<void> {
  const { directory, native, isQuick } = context;
  const node = await startMillrace(join(directory, 'data'), '--shards', '1');
  await createTopic(node, topic, 'buffered');
  const target = { directory: join(directory, 'wires'), port: node.port, topic };
  const filling = await LoadGenerator.start(native, millraceProduceWire(target, batch).args);
  const count = Math.floor((isQuick ? 128 << 20 : 1 << 30) / batch.length);
  await filling.produce(count, window);
  await filling.end();
  const clients = await LoadGenerator.start(native, millraceWire({ ...target, subscribers: live.subscribers, recordSize }).args);
  const runOnce = () => meterRun(node.pid, clients, () => clients.deliver(live.rate, isQuick ? 2 : 6));
  const reader = {
    program: native,
    pid: node.pid,
    wire: readWire(node.port, Number(node.kafka.split(':')[1])),
    size: count * batch.length,
  };
  await runOnce();
  const [without, withReader, readings]: [MeteredRun[], MeteredRun[], ConcurrentReadResult[]] = [[], [], []];
  for (let index = 0; index < runCountOf(context); index++) {
    without.push(await runOnce());
    const delivering = runOnce();
    readings.push(await readConcurrently(reader, delivering));
    withReader.push(await delivering);
  }
  const missing = [...without, ...withReader].reduce((sum, { expected, delivered }) => sum + expected - delivered, 0);
  printMeasurement('catch-up-with-subscribers', context.case, {
    ack: guarantees.buffered,
    peer: 'the same without a catch-up consumer',
    runs: withReader.length,
    ours_read_mb_per_s: perRun(readings, ({ megabytesPerSecond }) => megabytesPerSecond),
    ours_p50_ms: perRun(withReader, ({ p50_ms }) => p50_ms),
    ours_p99_ms: perRun(withReader, ({ p99_ms }) => p99_ms),
    without_p50_ms: perRun(without, ({ p50_ms }) => p50_ms),
    without_p99_ms: perRun(without, ({ p99_ms }) => p99_ms),
    ours_missing: missing,
    ...pacedNumbers('ours', withReader),
    ...pacedNumbers('without', without),
    ours_read_client_share_of_a_core: perRun(readings, ({ clientShare }) => clientShare),
    latencies: { ours: latenciesOf(withReader), without: latenciesOf(without) },
  });
  await clients.end();
  await node.end();
}

const context = parseScenarioContext();
const readers = new Map<string, (port: number, kafkaPort: number) => LoadSpec>([
  ['WebSocket', (port) => millraceReadWire({ directory: join(context.directory, 'reader'), port, topic })],
  ['Kafka protocol', (_, port) => kafkaReadWire({ port, topic })],
]);
const readWire = readers.get(context.case);
if (readWire === undefined) throw new Error(`unknown case "${context.case}": expected one of ${[...readers.keys()].join(', ')}`);
await measure(context, readWire);
