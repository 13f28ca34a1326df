// End-to-end latency over WebSocket, from a record's scheduled send time to its arrival at a subscriber. Records have 100
// bytes and are sent in an open loop at 1000 per second, or at other rates.
// ```
// node dist/bench/scenarios/end-to-end.js --directory DIR --case buffered --native PROGRAM --cache DIR [--quick]
// ```
import { join } from 'node:path';
import type { Fields, Numbers } from '../harness/measurement.js';
import { hostPauseNumbers, retryOnHostPause, type WithHostPauses } from '../harness/meters/host-pauses.js';
import { createTopic, guarantees, type MillraceNode, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { LoadGenerator, type LoadRun, latenciesOf, type MeteredRun, meterRun, pacedNumbers } from '../load/generator.js';
import { type LoadSpec, millraceWire, natsWire, uwsWire } from '../load/wires.js';
import { natsVersion, startNats, stream } from '../peers/nats.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { startUws } from '../peers/uws.js';

const ratesScenario = 'end-to-end-rates';
const topic = 'latency';
const recordSize = 100;
/** Records per second in the end-to-end scenario. */
const defaultRate = 1000;

/** A server that receives and delivers records, together with its clients. */
interface Variant {
  readonly name: string;
  readonly pid: number;
  readonly load: LoadGenerator;
  readonly runs: WithHostPauses<MeteredRun>[];
  end(): Promise<void>;
}

async function createVariant(
  name: string,
  server: { pid: number; end(): Promise<void> },
  { native }: ScenarioContext,
  wire: LoadSpec,
): Promise<Variant> {
  const load = await LoadGenerator.start(native, wire.args);
  return { name, pid: server.pid, load, runs: [], end: () => load.end().then(() => server.end()) };
}

function optionsIn({ directory, scenario }: ScenarioContext, name: string, port: number) {
  return {
    directory: join(directory, name),
    port,
    subscribers: 1,
    topic,
    recordSize,
    batchesRecords: scenario === ratesScenario,
  };
}

function startNode({ directory }: ScenarioContext): Promise<MillraceNode> {
  // An open loop keeps sending during a stall, so allow many requests to pile up.
  return startMillrace(join(directory, 'data'), '--requests-max', '65536');
}

async function startOurs(context: ScenarioContext): Promise<Variant> {
  const node = await startNode(context);
  await createTopic(node, topic, 'buffered');
  return createVariant('ours', node, context, millraceWire(optionsIn(context, 'ours', node.port)));
}

/** Creates one topic of each durability on one node. */
async function startBoth(context: ScenarioContext): Promise<readonly Variant[]> {
  const node = await startNode(context);
  const variants: Variant[] = [];
  for (const [name, durability] of [['ours', 'buffered'] as const, ['synced', 'fsync'] as const]) {
    await createTopic(node, durability, durability);
    const server = { pid: node.pid, end: async () => (name === 'ours' ? node.end() : undefined) };
    variants.push(
      await createVariant(name, server, context, millraceWire({ ...optionsIn(context, name, node.port), topic: durability })),
    );
  }
  return variants;
}

/** Starts NATS core and JetStream, which share one server, or reports why they are unavailable. */
async function startNatsVariants(context: ScenarioContext): Promise<Peer<readonly Variant[]>> {
  const nats = await startNats(context.cache, join(context.directory, 'nats'));
  if (!isAvailable(nats)) return nats;
  const { value: server } = nats;
  const core = await createVariant('nats', server, context, natsWire(optionsIn(context, 'nats', server.port), topic));
  const toStream = { ...optionsIn(context, 'jetstream', server.port), topic: stream.subject };
  const shared = { pid: server.pid, end: async () => undefined };
  const jetstream = await createVariant('jetstream', shared, context, natsWire(toStream, stream.delivered, 'acknowledged'));
  return { value: [jetstream, core] };
}

async function startBare(context: ScenarioContext): Promise<Variant> {
  const uws = await startUws('publish', context.directory);
  return createVariant('uws', uws, context, uwsWire(optionsIn(context, 'uws', uws.port)));
}

async function measure(context: ScenarioContext, variants: readonly Variant[], rate = defaultRate): Promise<void> {
  const seconds = context.isQuick ? 1 : 3;
  let seed = 1;
  for (const variant of variants) {
    variant.runs.length = 0;
    await variant.load.deliver(rate, context.isQuick ? 1 : 2, seed);
  }
  await interleave(variants, runCountOf(context), async ({ load, runs, pid }) => {
    // Adjacent runs of different variants get the same arrival times.
    seed = runs.length + 2;
    runs.push(await retryOnHostPause(() => meterRun(pid, load, () => load.deliver(rate, seconds, seed))));
  });
}

function numbersOf({ name, runs }: Variant): Numbers {
  const missing = runs.reduce((sum, { expected, delivered }) => sum + expected - delivered, 0);
  return {
    [`${name}_p50_ms`]: perRun(runs, p50),
    [`${name}_p99_ms`]: perRun(runs, p99),
    [`${name}_max_ms`]: Math.max(...runs.map(({ max_ms }) => max_ms)),
    [`${name}_cpu_ms_per_thousand`]: perRun(runs, cpuPerThousand),
    ...pacedNumbers(name, runs),
    ...hostPauseNumbers(name, runs),
    [`${name}_missing`]: missing,
  };
}

const p50 = ({ p50_ms }: LoadRun) => p50_ms;
const p99 = ({ p99_ms }: LoadRun) => p99_ms;
/** CPU milliseconds per thousand records, which equals CPU seconds per million. */
const cpuPerThousand = ({ server, delivered }: MeteredRun) => (server.cpuSeconds / delivered) * 1e6;

function allFields(variants: readonly Variant[]): Fields {
  const latencies = Object.fromEntries(variants.map(({ name, runs }) => [name, latenciesOf(runs)]));
  return Object.assign({ runs: variants[0]?.runs.length ?? 0, latencies }, ...variants.map(numbersOf));
}

async function measureBuffered(context: ScenarioContext): Promise<void> {
  const ours = await startOurs(context);
  const bare = await startBare(context);
  const nats = await startNatsVariants(context);
  const variants = [ours, bare, ...(isAvailable(nats) ? nats.value : [])];
  await measure(context, variants);
  const ratioTo = (name: string, number: (run: MeteredRun) => number) =>
    ratiosPerRun(ours.runs, variants.find((variant) => variant.name === name)?.runs ?? [], number);
  printMeasurement('end-to-end', context.case, {
    ack: guarantees.buffered,
    peer: 'NATS core and uWebSockets.js: memory; JetStream: page cache, file storage',
    ...allFields(variants),
    p50_to_uws: ratioTo('uws', p50),
    ...(isAvailable(nats) ? { p50_to_nats: ratioTo('nats', p50), p99_to_jetstream: ratioTo('jetstream', p99) } : nats),
  });
  for (const variant of variants.toReversed()) await variant.end();
}

async function measureAtRate(context: ScenarioContext): Promise<void> {
  const nats = await startNatsVariants(context);
  const variants = [...(await startBoth(context)), ...(isAvailable(nats) ? nats.value : [])];
  await measure(context, variants, Number(context.case));
  printMeasurement(context.scenario, context.case, {
    ack: guarantees.buffered,
    peer: `the same on an fsync topic; NATS core ${natsVersion}: memory; JetStream: page cache, file storage`,
    ...allFields(variants),
    ...(isAvailable(nats) ? {} : nats),
  });
  for (const variant of variants.toReversed()) await variant.end();
}

const context = parseScenarioContext();
if (context.scenario === ratesScenario) await measureAtRate(context);
else await measureBuffered(context);
