// Fan-out of 100-byte records from one publisher to many live subscribers: at a low rate, at the highest rate that all
// variants sustain, and at a fixed number of deliveries spread over more and more subscribers.
// ```
// node dist/bench/scenarios/fan-out.js --directory DIR --case "1000 at 50" --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import type { Fields, Numbers } from '../harness/measurement.js';
import { systemCallsOf } from '../harness/meters/system-calls.js';
import { copiedAt, createTopic, guarantees, metricOf, startMillrace, webSocketsOf } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { LoadGenerator, type LoadRun, latenciesOf, type MeteredRun, meterRun, pacedNumbers } from '../load/generator.js';
import { highestSustained, lowerUntilSustained } from '../load/sustained-rate.js';
import { millraceWire, uwsWire } from '../load/wires.js';
import { isAvailable, missingPeersOf, type Peer } from '../peers/outcome.js';
import { type PubSubPeer, pubSubPeers, pubSubPeersDescription } from '../peers/pushers.js';
import { startUws } from '../peers/uws.js';

const recordSize = 100;
/** Total delivery rate for cases that name no rate, so that only the number of subscribers varies. */
const deliveriesPerSecond = 20_000;
const topic = 'fan-out';
/** The p99 limit for a sustained rate. Delivering a single record to 10,000 subscribers already takes 100 ms. */
const p99MsMaxOf = (subscribers: number) => (subscribers > 5000 ? 500 : 100);
/**
 * The search for the highest rate starts at this total delivery rate, and ends at `searchedRange` times as much, which no
 * publisher reaches.
 */
const deliveriesMin = 25_000;
const searchedRange = 16_384;
/** Cap on the starting rate, because a single publisher sends each record separately. */
const lowestRateMax = 1000;
const settleMs = 1500;

/** A server with its subscribers and its runs so far. */
interface Variant {
  /** The prefix of its metric names. */
  readonly name: 'ours' | 'library' | 'bare' | PubSubPeer['name'];
  readonly pid: number;
  readonly load: LoadGenerator;
  readonly laps: MeteredRun[];
  /** Returns the copies per byte (a count, not a timing) for everything that the server has sent. */
  copies?(): Promise<Numbers>;
  end(): Promise<void>;
}

/** CPU seconds per million deliveries, or NaN for a run that delivered nothing. */
const perMillion = (seconds: number, { delivered, drained }: LoadRun) =>
  delivered === 0 ? Number.NaN : (seconds / (delivered + drained)) * 1e6;
const isSustained = ({ delivered, expected, p99_ms }: LoadRun) => delivered === expected && p99_ms < p99MsMaxOf(subscribers);

type StartVariant = (context: ScenarioContext, subscribers: number) => Promise<Variant>;

async function startNode(
  { directory, native }: ScenarioContext,
  subscribers: number,
  name: 'ours' | 'library',
  ...options: string[]
): Promise<Variant> {
  const limits = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--requests-max', '65536'];
  const node = await startMillrace(join(directory, `data-${name}`), ...limits, ...options);
  await createTopic(node, topic, 'buffered');
  const wire = millraceWire({ directory: join(directory, name), port: node.port, subscribers, topic, recordSize });
  const load = await LoadGenerator.start(native, wire.args);
  const copies = async () => {
    const published = await metricOf(node, 'millrace_gateway_pushed_bytes_total');
    const [frames, library] = [await copiedAt(node, 'frame'), await copiedAt(node, 'library')];
    return {
      copies_per_published_byte: frames / published,
      library_copies_per_delivered_byte: library / (published * subscribers),
    };
  };
  return { name, pid: node.pid, load, laps: [], copies, end: () => load.end().then(() => node.end()) };
}

async function startBare({ directory, native }: ScenarioContext, subscribers: number): Promise<Variant> {
  const server = await startUws('publish', directory);
  const wire = uwsWire({ directory: join(directory, 'bare'), port: server.port, subscribers, topic, recordSize });
  const load = await LoadGenerator.start(native, wire.args);
  return { name: 'bare', pid: server.pid, load, laps: [], end: () => load.end().then(() => server.end()) };
}

async function startPubSubPeer(
  context: ScenarioContext,
  subscribers: number,
  { name, start, wire }: PubSubPeer,
): Promise<Peer<Variant>> {
  const server = await start(context.cache, join(context.directory, name));
  if (!isAvailable(server)) return server;
  const { port, pid, end } = server.value;
  const options = { directory: join(context.directory, `${name}-wire`), port, subscribers, topic, recordSize };
  const load = await LoadGenerator.start(context.native, wire(options).args);
  return { value: { name, pid, load, laps: [], end: () => load.end().then(() => end()) } };
}

interface Comparison {
  readonly peer: string;
  readonly ours: StartVariant;
  readonly other: StartVariant;
  readonly shown: readonly PubSubPeer[];
}

const againstBare: Comparison = {
  peer: `uWebSockets.js publish, ${pubSubPeersDescription}: no log, at-most-once delivery`,
  ours: (context, subscribers) => startNode(context, subscribers, 'ours'),
  other: startBare,
  shown: pubSubPeers,
};

const againstLibrary: Comparison = {
  peer: 'the same node, WebSockets by uWebSockets.js',
  ours: (context, subscribers) => startNode(context, subscribers, 'ours', ...webSocketsOf('native')),
  other: (context, subscribers) => startNode(context, subscribers, 'library', ...webSocketsOf('library')),
  shown: [],
};

interface Highest {
  readonly rate: number;
  /** The clients' share of one core at the lowest failing rate. Near 1, the clients were the bottleneck. */
  readonly clientShare: number;
}

/** Finds the highest rate at which every subscriber receives every record in time. */
async function highestRate({ pid, load }: Variant, rateMin: number): Promise<Highest> {
  const clientShares = new Map<number, number>();
  const { rate, tooMuch } = await highestSustained(rateMin, rateMin * searchedRange, async (tried) => {
    const run = await meterRun(pid, load, () => load.deliver(tried, 1));
    if (isSustained(run)) return true;
    clientShares.set(tried, run.client.cpuSeconds / run.client.wallSeconds);
    // Let late deliveries finish, so that they do not affect the next attempt.
    await sleep(settleMs);
    return false;
  });
  return { rate, clientShare: clientShares.get(tooMuch) ?? 0 };
}

interface Measured {
  readonly rate: number;
  readonly highest: Numbers;
}

async function measureAt(rate: number, variants: readonly Variant[], context: ScenarioContext): Promise<void> {
  for (const variant of variants) variant.laps.length = 0;
  await interleave(variants, runCountOf(context), async ({ pid, load, laps }) => {
    laps.push(await meterRun(pid, load, () => load.deliver(rate, context.isQuick ? 2 : 3)));
  });
}

async function measure(context: ScenarioContext, variants: readonly Variant[], pace: string): Promise<Measured> {
  for (const variant of variants) await variant.load.deliver(25, 2);
  if (pace !== 'highest') {
    await measureAt(Number(pace), variants, context);
    return { rate: Number(pace), highest: {} };
  }
  const rateMin = Math.min(deliveriesMin / subscribers, lowestRateMax);
  const found: Highest[] = [];
  for (const variant of variants) found.push(await highestRate(variant, rateMin));
  // If even the lowest rate is not sustained, the machine is busy with other load. The cost ratio is still valid at that rate.
  const highest = Math.max(Math.min(...found.map((one) => one.rate)), rateMin);
  const countUnsustained = () => variants.flatMap(({ laps }) => laps).filter((run) => !isSustained(run)).length;
  const rate = await lowerUntilSustained(highest, async (one) => {
    await sleep(settleMs);
    await measureAt(one, variants, context);
    return countUnsustained() === 0;
  });
  const numbers = variants.map(({ name }, index) => highestNumbers(name, found[index]));
  return { rate, highest: Object.assign({ laps_not_borne: countUnsustained() }, ...numbers) };
}

function highestNumbers(name: string, highest: Highest | undefined): Numbers {
  if (highest === undefined) return {};
  return { [`${name}_highest_per_s`]: highest.rate, [`${name}_busiest_client_thread`]: highest.clientShare };
}

const server = (measured: MeteredRun) => perMillion(measured.server.cpuSeconds, measured);

function numbersOf({ name, laps }: Variant): Numbers {
  return {
    [`${name}_cpu_per_million`]: perRun(laps, server),
    [`${name}_p50_ms`]: perRun(laps, ({ p50_ms }) => p50_ms),
    [`${name}_p99_ms`]: perRun(laps, ({ p99_ms }) => p99_ms),
    ...pacedNumbers(name, laps),
    [`${name}_missing`]: laps.reduce((sum, { expected, delivered }) => sum + expected - delivered, 0),
  };
}

const context = parseScenarioContext();
const [, count = '', given] = /^(\d+)(?: (?:at )?(\d+|highest))?$/.exec(context.case) ?? [];
const subscribers = Number(count);
if (!(subscribers > 0))
  throw new Error(`unknown case "${context.case}": expected a form like "1000 at 50", "1000 highest" or "1000"`);
const pace = given ?? String(deliveriesPerSecond / subscribers);
const comparison = context.scenario === 'fan-out-sockets' ? againstLibrary : againstBare;
const [ours, other] = [await comparison.ours(context, subscribers), await comparison.other(context, subscribers)];
const shown: Peer<Variant>[] = [];
for (const pubSubPeer of comparison.shown) shown.push(await startPubSubPeer(context, subscribers, pubSubPeer));
const variants = [ours, other, ...shown.filter(isAvailable).map(({ value }) => value)];
const { rate, highest } = await measure(context, variants, pace);
const all = variants.flatMap(({ laps }) => laps);
const calls: Fields[] = [];
for (const { name, pid, load } of variants)
  calls.push(
    await systemCallsOf(context, { side: name, unit: 'delivery' }, pid, async () => (await load.deliver(rate, 2)).delivered),
  );
const copies = await ours.copies?.();
printMeasurement(context.scenario, context.case, {
  ack: guarantees.buffered,
  peer: comparison.peer,
  rate_per_s: rate,
  ...highest,
  laps: ours.laps.length,
  ...Object.assign({}, ...variants.map(numbersOf), ...calls),
  cpu_ratio: ratiosPerRun(ours.laps, other.laps, server),
  latencies: Object.fromEntries(variants.map(({ name, laps }) => [name, latenciesOf(laps)])),
  ...copies,
  client_behind_ms: Math.max(...all.map(({ behind_ms }) => behind_ms)),
  ...missingPeersOf(shown),
});
await Promise.all(variants.map((variant) => variant.end()));
