// P10, P11: one publisher, many live subscribers, 100-byte records: at a gentle pace, and at the highest that both sides bear; and the same
// number of deliveries to more and more of them.
//   node dist/bench/scenarios/fan-out.js --directory DIR --case "1000 at 50" --native PROGRAM [--quick]
import { join } from 'node:path';
import { highestBorne, lowerUntilBorne } from '../borne-rate.js';
import type { Fields, Numbers } from '../figure.js';
import { type Lap, Load, latenciesOf, pacedNumbers, type WatchedLap, watch } from '../load.js';
import { copiedAt, createTopic, guarantees, metricOf, startMillrace, webSocketsOf } from '../node.js';
import { isThere, lacksOf, type Peer } from '../peers/outcome.js';
import { type Pusher, pushers, pushersWords } from '../peers/pushers.js';
import { startUws } from '../peers/uws.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun, sleep } from '../scenario.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { systemCallsOf } from '../system-calls.js';
import { millraceWire, uwsWire } from '../wires.js';

const recordSize = 100;
/** Of all subscribers together, where a case names no pace: then only their number grows. */
const deliveriesPerSecond = 20_000;
const topic = 'fan-out';
/** To ten thousand a single record takes a tenth of a second already. */
const p99MsMaxOf = (subscribers: number) => (subscribers > 5000 ? 500 : 100);
/** Of all subscribers together: from there on the highest rate is looked for, and up to so many times as much, which no publisher sends. */
const deliveriesMin = 25_000;
const searchedRange = 16_384;
/** One publisher sends each record by itself. */
const lowestRateMax = 1000;
const settleMs = 1500;

/** A server with its subscribers, and what it did so far. */
interface Side {
  /** In the names of its figures. */
  readonly name: 'ours' | 'library' | 'bare' | Pusher['name'];
  readonly pid: number;
  readonly load: Load;
  readonly laps: WatchedLap[];
  /** Of all that it ever sent, what was copied: counted, not timed. */
  copies?(): Promise<Numbers>;
  end(): Promise<void>;
}

/** Of a lap in which nothing came there is no cost to tell. */
const perMillion = (seconds: number, { delivered, drained }: Lap) =>
  delivered === 0 ? Number.NaN : (seconds / (delivered + drained)) * 1e6;
const isBorne = ({ delivered, expected, p99_ms }: Lap) => delivered === expected && p99_ms < p99MsMaxOf(subscribers);

type Starts = (run: ScenarioRun, subscribers: number) => Promise<Side>;

async function startNode(
  { directory, native }: ScenarioRun,
  subscribers: number,
  name: 'ours' | 'library',
  ...options: string[]
): Promise<Side> {
  const many = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--requests-max', '65536'];
  const node = await startMillrace(join(directory, `data-${name}`), ...many, ...options);
  await createTopic(node, topic, 'replicated');
  const wire = millraceWire({ directory: join(directory, name), port: node.port, subscribers, topic, recordSize });
  const load = await Load.start(native, wire.args);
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

async function startBare({ directory, native }: ScenarioRun, subscribers: number): Promise<Side> {
  const server = await startUws('publish', directory);
  const wire = uwsWire({ directory: join(directory, 'bare'), port: server.port, subscribers, topic, recordSize });
  const load = await Load.start(native, wire.args);
  return { name: 'bare', pid: server.pid, load, laps: [], end: () => load.end().then(() => server.end()) };
}

async function startPusher(run: ScenarioRun, subscribers: number, { name, start, wire }: Pusher): Promise<Peer<Side>> {
  const server = await start(run.cache, join(run.directory, name));
  if (!isThere(server)) return server;
  const { port, pid, end } = server.value;
  const options = { directory: join(run.directory, `${name}-wire`), port, subscribers, topic, recordSize };
  const load = await Load.start(run.native, wire(options).args);
  return { value: { name, pid, load, laps: [], end: () => load.end().then(() => end()) } };
}

interface Beside {
  readonly peer: string;
  readonly ours: Starts;
  readonly other: Starts;
  readonly shown: readonly Pusher[];
}

const besideBare: Beside = {
  peer: `uWebSockets.js publish, ${pushersWords}: no log, each record once at most`,
  ours: (run, subscribers) => startNode(run, subscribers, 'ours'),
  other: startBare,
  shown: pushers,
};

const besideLibrary: Beside = {
  peer: 'the same node, WebSockets by uWebSockets.js',
  ours: (run, subscribers) => startNode(run, subscribers, 'ours', ...webSocketsOf('native')),
  other: (run, subscribers) => startNode(run, subscribers, 'library', ...webSocketsOf('library')),
  shown: [],
};

interface Highest {
  readonly rate: number;
  /** Of a core, at the lowest rate that was too much: near a whole one the clients were the limit. */
  readonly clientShare: number;
}

/** The highest rate at which everybody gets everything in time. */
async function highestRate({ pid, load }: Side, rateMin: number): Promise<Highest> {
  const clientShares = new Map<number, number>();
  const { rate, tooMuch } = await highestBorne(rateMin, rateMin * searchedRange, async (tried) => {
    const lap = await watch(pid, load, () => load.deliver(tried, 1));
    if (isBorne(lap)) return true;
    clientShares.set(tried, lap.client.cpuSeconds / lap.client.wallSeconds);
    // What is on its way still is no part of the next attempt.
    await sleep(settleMs);
    return false;
  });
  return { rate, clientShare: clientShares.get(tooMuch) ?? 0 };
}

interface Measured {
  readonly rate: number;
  readonly highest: Numbers;
}

async function measureAt(rate: number, sides: readonly Side[], run: ScenarioRun): Promise<void> {
  for (const side of sides) side.laps.length = 0;
  await takeTurns(sides, lapsOf(run), async ({ pid, load, laps }) => {
    laps.push(await watch(pid, load, () => load.deliver(rate, run.isQuick ? 2 : 3)));
  });
}

async function measure(run: ScenarioRun, sides: readonly Side[], pace: string): Promise<Measured> {
  for (const side of sides) await side.load.deliver(25, 2);
  if (pace !== 'highest') {
    await measureAt(Number(pace), sides, run);
    return { rate: Number(pace), highest: {} };
  }
  const rateMin = Math.min(deliveriesMin / subscribers, lowestRateMax);
  const found: Highest[] = [];
  for (const side of sides) found.push(await highestRate(side, rateMin));
  // Where not even the lowest is borne, the machine is busy with others; the ratio of the costs holds there too.
  const highest = Math.max(Math.min(...found.map((one) => one.rate)), rateMin);
  const notBorne = () => sides.flatMap(({ laps }) => laps).filter((lap) => !isBorne(lap)).length;
  const rate = await lowerUntilBorne(highest, async (one) => {
    await sleep(settleMs);
    await measureAt(one, sides, run);
    return notBorne() === 0;
  });
  const numbers = sides.map(({ name }, index) => highestNumbers(name, found[index]));
  return { rate, highest: Object.assign({ laps_not_borne: notBorne() }, ...numbers) };
}

function highestNumbers(name: string, highest: Highest | undefined): Numbers {
  if (highest === undefined) return {};
  return { [`${name}_highest_per_s`]: highest.rate, [`${name}_busiest_client_thread`]: highest.clientShare };
}

const server = (measured: WatchedLap) => perMillion(measured.server.cpuSeconds, measured);

function numbersOf({ name, laps }: Side): Numbers {
  return {
    [`${name}_cpu_per_million`]: byLap(laps, server),
    [`${name}_p50_ms`]: byLap(laps, ({ p50_ms }) => p50_ms),
    [`${name}_p99_ms`]: byLap(laps, ({ p99_ms }) => p99_ms),
    ...pacedNumbers(name, laps),
    [`${name}_missing`]: laps.reduce((sum, { expected, delivered }) => sum + expected - delivered, 0),
  };
}

const run = scenarioRun();
const [, count = '', given] = /^(\d+)(?: (?:at )?(\d+|highest))?$/.exec(run.case) ?? [];
const subscribers = Number(count);
if (!(subscribers > 0)) throw new Error(`no case "${run.case}": "1000 at 50", "1000 highest", "1000"`);
const pace = given ?? String(deliveriesPerSecond / subscribers);
const beside = run.scenario === 'fan-out-sockets' ? besideLibrary : besideBare;
const [ours, other] = [await beside.ours(run, subscribers), await beside.other(run, subscribers)];
const shown: Peer<Side>[] = [];
for (const pusher of beside.shown) shown.push(await startPusher(run, subscribers, pusher));
const sides = [ours, other, ...shown.filter(isThere).map(({ value }) => value)];
const { rate, highest } = await measure(run, sides, pace);
const all = sides.flatMap(({ laps }) => laps);
const calls: Fields[] = [];
for (const { name, pid, load } of sides)
  calls.push(
    await systemCallsOf(run, { side: name, unit: 'delivery' }, pid, async () => (await load.deliver(rate, 2)).delivered),
  );
const copies = await ours.copies?.();
printFigure(run.scenario, run.case, {
  ack: guarantees.replicated,
  peer: beside.peer,
  rate_per_s: rate,
  ...highest,
  laps: ours.laps.length,
  ...Object.assign({}, ...sides.map(numbersOf), ...calls),
  cpu_ratio: ratiosByLap(ours.laps, other.laps, server),
  latencies: Object.fromEntries(sides.map(({ name, laps }) => [name, latenciesOf(laps)])),
  ...copies,
  client_behind_ms: Math.max(...all.map(({ behind_ms }) => behind_ms)),
  ...lacksOf(shown),
});
await Promise.all(sides.map((side) => side.end()));
