// A consumer catching up on old records, and a producer sending at full speed to the same partition: each alone, then both
// together.
// ```
// node dist/bench/scenarios/catch-up-with-producer.js --directory DIR --case "Kafka protocol" --native PROGRAM --cache DIR [--quick]
// ```

import type { Numbers } from '../harness/measurement.js';
import { usageNumbers } from '../harness/meters/usage.js';
import { guarantees } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun } from '../harness/statistics.js';
import { fullBatch } from '../load/batches.js';
import {
  type ConcurrentReadResult,
  LoadGenerator,
  type MeteredRun,
  meterRun,
  meterWriteRun,
  type ReadJob,
  type ReadResult,
  readConcurrently,
  readOnce,
} from '../load/generator.js';
import { meterUntilFlushed } from '../load/kafka/variant.js';
import { type ServerUnderTest, startKafkaServers, webSocketServer } from '../load/servers/servers.js';
import { defaultShape } from '../load/servers/shapes.js';
import { warmUp } from '../load/servers/warm-up.js';
import { isAvailable } from '../peers/outcome.js';

const topic = 'old-and-new';
const { batch } = fullBatch(defaultShape.batchSize, defaultShape.recordSize);
const window = 32;
const countOf = (size: number) => Math.floor(size / batch.length);

interface Run {
  readonly alone: MeteredRun;
  readonly withReader: MeteredRun;
  readonly readAlone: ReadResult;
  readonly read: ConcurrentReadResult;
}

interface Variant {
  readonly server: ServerUnderTest;
  readonly producer: LoadGenerator;
  readonly reader: ReadJob;
  readonly runs: Run[];
  /** Batches per run, determined by the warm-up. */
  batchCount: number;
}

async function createVariant(context: ScenarioContext, server: ServerUnderTest): Promise<Variant> {
  const { native } = context;
  const count = countOf(context.isQuick ? 128 << 20 : 512 << 20);
  const producer = await LoadGenerator.start(native, (await server.open(topic, batch)).args);
  // Write the backlog that the consumer will read.
  await producer.produce(count, window);
  const wire = server.stored?.reading(topic);
  if (wire === undefined) throw new Error(`${server.name} stores nothing that could be read back`);
  const reader = { program: native, pid: server.pid, wire, size: count * batch.length };
  const variant: Variant = { server, producer, reader, runs: [], batchCount: countOf(128 << 20) };
  // Each run produces twice: alone and with the consumer.
  const runs = { count: runCountOf(context) * 2, batchSize: batch.length };
  variant.batchCount = await warmUp(context, server.name, runs, async () => (await runOnce(context, variant)).alone);
  return variant;
}

async function runOnce({ directory }: ScenarioContext, { server, producer, reader, batchCount: count }: Variant): Promise<Run> {
  const produce = () => meterRun(server.pid, producer, () => producer.produce(count, window));
  const alone = await meterWriteRun(server.pid, directory, producer, () => producer.produce(count, window));
  const readAlone = await readOnce(reader);
  const { result, ...spent } = await meterUntilFlushed(server.pid, directory, async () => {
    const producing = produce();
    return { read: await readConcurrently(reader, producing), produced: await producing };
  });
  const [read, withReader] = [result.read, { ...result.produced, ...spent }];
  for (const { delivered } of [alone, withReader]) {
    if (delivered !== count) throw new Error(`only ${delivered} of ${count} batches were acknowledged`);
  }
  return { alone, readAlone, read, withReader };
}

const rate = ({ delivered, wall_s }: MeteredRun) => (delivered * batch.length) / 1e6 / wall_s;

function numbersOf({ server: { name }, runs }: Variant): Numbers {
  const runsWithReader = runs.map(({ withReader }) => withReader);
  return {
    [`${name}_mb_per_s`]: perRun(runs, ({ withReader }) => rate(withReader)),
    [`${name}_alone_mb_per_s`]: perRun(runs, ({ alone }) => rate(alone)),
    [`${name}_read_mb_per_s`]: perRun(runs, ({ read }) => read.megabytesPerSecond),
    [`${name}_read_alone_mb_per_s`]: perRun(runs, ({ readAlone }) => readAlone.megabytesPerSecond),
    [`${name}_p99_ms`]: perRun(runs, ({ withReader }) => withReader.p99_ms),
    [`${name}_alone_p99_ms`]: perRun(runs, ({ alone }) => alone.p99_ms),
    // The server's usage includes the concurrent reads.
    ...usageNumbers(name, runsWithReader, 'gb', ({ delivered }) => (delivered * batch.length) / 1e9),
    [`${name}_read_client_share_of_a_core`]: perRun(runs, ({ read }) => read.clientShare),
  };
}

async function startServers(
  context: ScenarioContext,
): Promise<{ readonly servers: readonly ServerUnderTest[]; readonly texts: Record<string, string> }> {
  if (context.case === 'WebSocket')
    return { servers: [await webSocketServer(context, defaultShape)], texts: { peer: 'each of them alone' } };
  if (context.case !== 'Kafka protocol') throw new Error(`unknown case "${context.case}": expected WebSocket or Kafka protocol`);
  const { ours, other, peer } = await startKafkaServers(context, defaultShape);
  return isAvailable(other) ? { servers: [ours, other.value], texts: { peer } } : { servers: [ours], texts: { peer, ...other } };
}

const context = parseScenarioContext();
const { servers, texts } = await startServers(context);
const variants: Variant[] = [];
for (const server of servers) variants.push(await createVariant(context, server));
await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await runOnce(context, variant)));
printMeasurement(context.scenario, context.case, {
  ack: guarantees.buffered,
  ...texts,
  runs: variants[0]?.runs.length ?? 0,
  ...Object.assign({}, ...variants.map(numbersOf)),
});
for (const { producer, server } of variants) await producer.end().then(() => server.end());
