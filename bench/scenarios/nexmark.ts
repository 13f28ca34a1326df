// Nexmark queries with `@millrace/streams` and with Kafka Streams, on the same Millrace node and the same prefilled topics.
//
// Each run starts a new application. The first third of the input warms it up, and the measurement ends when its output equals
// that of a plain model. A second application is killed after a third of the input, and restarted on its state directory.
// ```
// node dist/bench/scenarios/nexmark.js --directory DIR --case "q5" --cache DIR [--quick]
// ```
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as sdk from '@millrace/client';
import { type Server, startServer } from '../harness/child-server.js';
import type { Numbers } from '../harness/measurement.js';
import { meter, peakResidentMeter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { nexmarkEvents } from '../load/nexmark/events.js';
import { modelOf, Outcome } from '../load/nexmark/model.js';
import { type Best, windowMs } from '../load/nexmark/queries.js';
import { compileKafkaStreams } from '../peers/kafka-streams.js';
import { isAvailable, missingPeersOf } from '../peers/outcome.js';

const partitions = 4;
const waitSecondsMax = 300;
/** Enough for the JVM to compile its hot code during the warm-up. */
const fullCounts: Readonly<Record<string, number>> = {
  q1: 6_000_000,
  q2: 6_000_000,
  q5: 2_400_000,
  q7: 4_500_000,
  q8: 1_500_000,
  'q8-large': 1_500_000,
};

/** The `server` is the application, and the `client` is this program, which checks its output. */
interface Run extends ResourceUsage {
  readonly nodeCpuSeconds: number;
  readonly peakKib: number;
  readonly resumeMs: number;
}

interface Variant {
  readonly name: string;
  readonly file: string;
  /** The arguments up to and including the address of the node. */
  readonly args: readonly string[];
  readonly runs: Run[];
}

const context = parseScenarioContext();
const [query = '', guarantee = 'at-least-once'] = context.case.split(' ');
const fullCount = fullCounts[query];
if (fullCount === undefined)
  throw new Error(`unknown case "${context.case}": expected one of ${Object.keys(fullCounts).join(', ')}`);
const recordsCount = context.isQuick ? fullCount / 25 : fullCount;
const warmUpCount = Math.floor(recordsCount / 3);
const node = await startMillrace(join(context.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
const client = await sdk.connect(node.address);
let applicationsCount = 0;

/** Writes the input, and returns the expected output. */
async function fill(): Promise<string> {
  const model = modelOf(query);
  for (const topic of model.topics) await client.admin.createTopic(topic, { partitions });
  const producer = client.producer({ valueSerializer: sdk.json.serialize });
  // Kafka Streams gives its changelogs a retention time, so event time must be recent.
  const events = nexmarkEvents(model.topics, Date.now() - 3_600_000);
  let timestamp = 0;
  for (let count = 0; count < recordsCount; count++) {
    const event = events.next().value;
    model.add(event);
    timestamp = event.value.dateTime;
    await producer.write({ topic: event.topic, key: String(event.key), value: event.value, timestamp });
  }
  const outcome = model.outcome();
  // A later bid in each partition closes the last windows.
  for (let partition = 0; partition < partitions && outcome.windows.size > 0; partition++)
    await producer.write({ topic: 'bids', partition, key: '0', value: { price: 0 }, timestamp: timestamp + 2 * windowMs });
  await producer.flush();
  return String(outcome);
}

async function waitForOutput(topic: string, expected: string): Promise<void> {
  const outcome = new Outcome();
  const consumer = client.consumer({
    topics: [topic],
    from: 'beginning',
    keyDeserializer: sdk.text.deserialize,
    valueDeserializer: sdk.json.deserialize<Best>,
    signal: AbortSignal.timeout(waitSecondsMax * 1000),
  });
  for await (const { records } of consumer.batches()) {
    for (const { key, value } of records) outcome.add(key ?? '', value as Best);
    if (String(outcome) === expected) return consumer.close();
  }
  throw new Error(
    `${topic} is wrong after ${waitSecondsMax} s: ${String(outcome).slice(0, 1000)}, not ${expected.slice(0, 1000)}`,
  );
}

/** Lends `use` a new application id, and afterwards deletes the application's topics and state. */
async function withApplication<T>(
  { name, file, args }: Variant,
  use: (start: (count: number) => Promise<Server>, output: string) => Promise<T>,
): Promise<T> {
  const id = `${name}-${++applicationsCount}`;
  const state = join(context.directory, id);
  await client.admin.createTopic(`${id}-out`, { partitions });
  /** Resolves when the application has read `count` records. */
  const start = (count: number) =>
    startServer({
      file,
      args: [...args, query, guarantee, id, state, String(count)],
      isReady: (line) => line === 'reached',
      readySecondsMax: waitSecondsMax,
    });
  const result = await use(start, `${id}-out`);
  for (const topic of await client.admin.listTopics())
    if (topic.name.startsWith(`${id}-`)) await client.admin.deleteTopic(topic.name);
  rmSync(state, { recursive: true, force: true });
  return result;
}

async function runOnce(variant: Variant, expected: string): Promise<Run> {
  const steady = await withApplication(variant, async (start, output) => {
    const measured = start(warmUpCount).then((server) => {
      const [own, broker, reader] = [meter(server.pid), meter(node.pid), meter(process.pid)];
      const memory = peakResidentMeter(server.pid);
      return { server, finish: () => ({ server: own(), client: reader(), nodeCpuSeconds: broker().cpuSeconds, ...memory() }) };
    });
    const [{ server, finish }] = await Promise.all([measured, waitForOutput(output, expected)]);
    const result = finish();
    await server.end('SIGKILL');
    return result;
  });
  const resumeMs = await withApplication(variant, async (start, output) => {
    await (await start(warmUpCount)).end('SIGKILL');
    const server = await start(1);
    // With at-least-once, the repeated records change the result.
    if (guarantee === 'exactly-once') await waitForOutput(output, expected);
    await server.end('SIGKILL');
    return server.readyMs;
  });
  return { ...steady, resumeMs };
}

const measuredThousands = (recordsCount - warmUpCount) / 1000;
const efficiency = ({ server }: Run) => measuredThousands / server.cpuSeconds;

function numbersOf({ name, runs }: Variant): Numbers {
  return {
    [`${name}_krecords_per_cpu_s`]: perRun(runs, efficiency),
    [`${name}_krecords_per_s`]: perRun(runs, (run) => measuredThousands / run.client.wallSeconds),
    [`${name}_peak_mib`]: perRun(runs, ({ peakKib }) => peakKib / 1024),
    [`${name}_resume_ms`]: perRun(runs, ({ resumeMs }) => resumeMs),
    [`${name}_node_per_million`]: perRun(runs, ({ nodeCpuSeconds }) => (1000 * nodeCpuSeconds) / measuredThousands),
    ...usageNumbers(name, runs, 'million', () => measuredThousands / 1000),
  };
}

const application = fileURLToPath(new URL('../load/nexmark/application.js', import.meta.url));
const ours: Variant = { name: 'ours', file: process.execPath, args: [application, node.address], runs: [] };
const classPath = compileKafkaStreams(context.cache, 'load/nexmark/Nexmark.java', join(context.directory, 'classes'));
// Without a limit, the JVM's heap and so its resident memory would depend on the machine's memory.
const peers: Variant[] = isAvailable(classPath)
  ? [{ name: 'kafka', file: 'java', args: ['-Xmx512m', '-cp', classPath.value, 'Nexmark', node.kafka], runs: [] }]
  : [];
const variants = [ours, ...peers];
const expected = await fill();
await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await runOnce(variant, expected)));
const ratios = peers.map(({ runs }) => ({
  efficiency_ratio: ratiosPerRun(ours.runs, runs, efficiency),
  memory_ratio: ratiosPerRun(ours.runs, runs, ({ peakKib }) => peakKib),
  resume_ratio: ratiosPerRun(ours.runs, runs, ({ resumeMs }) => resumeMs),
}));
printMeasurement('nexmark', context.case, {
  peer: 'Kafka Streams: one thread, RocksDB, a heap of at most 512 MiB',
  runs: ours.runs.length,
  ...Object.assign({}, ...variants.map(numbersOf), ...ratios),
  ...missingPeersOf([classPath]),
});
await client.close();
await node.end();
