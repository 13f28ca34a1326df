// P8: from the time at which a record was due to its arrival at a subscriber, 100 bytes, 1000 a second in an open loop; and at other rates.
//   node dist/bench/scenarios/end-to-end.js --directory DIR --case replicated --native PROGRAM --cache DIR [--quick]
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { batchOf } from '../batches.js';
import type { Fields, Numbers } from '../figure.js';
import { type Lap, Load, latenciesOf, pacedNumbers, type WatchedLap, watch } from '../load.js';
import { createTopic, type Durability, guarantees, type MillraceNode, startMillrace, syncMethod } from '../node.js';
import { natsVersion, startNats, stream } from '../peers/nats.js';
import { isThere, type Peer } from '../peers/outcome.js';
import { startUws } from '../peers/uws.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { inEachMode } from '../spinners.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { type Retaken, stoppedNumbers, unlessStopped } from '../stopped-laps.js';
import { millraceWire, natsWire, uwsWire, type Wire } from '../wires.js';

const ratesScenario = 'end-to-end-rates';
const topic = 'latency';
const recordSize = 100;
/** Of P8. */
const usualRate = 1000;

/** What takes records and gives them back, with its clients. */
interface Side {
  readonly name: string;
  readonly pid: number;
  readonly load: Load;
  readonly laps: Retaken<WatchedLap>[];
  end(): Promise<void>;
}

async function sideOf(
  name: string,
  server: { pid: number; end(): Promise<void> },
  { native }: ScenarioRun,
  wire: Wire,
): Promise<Side> {
  const load = await Load.start(native, wire.args);
  return { name, pid: server.pid, load, laps: [], end: () => load.end().then(() => server.end()) };
}

function optionsIn({ directory, scenario }: ScenarioRun, name: string, port: number) {
  return { directory: join(directory, name), port, subscribers: 1, topic, recordSize, gathers: scenario === ratesScenario };
}

function startNode({ directory }: ScenarioRun): Promise<MillraceNode> {
  // An open loop does not wait when a stall lets requests pile up.
  return startMillrace(join(directory, 'data'), '--requests-max', '65536');
}

async function startOurs(run: ScenarioRun, durability: Durability): Promise<Side> {
  const node = await startNode(run);
  await createTopic(node, topic, durability);
  return sideOf('ours', node, run, millraceWire(optionsIn(run, 'ours', node.port)));
}

/** A topic of each durability on one node. */
async function startBoth(run: ScenarioRun): Promise<readonly Side[]> {
  const node = await startNode(run);
  const sides: Side[] = [];
  for (const [name, durability] of [['ours', 'replicated'] as const, ['synced', 'fsync'] as const]) {
    await createTopic(node, durability, durability);
    const server = { pid: node.pid, end: async () => (name === 'ours' ? node.end() : undefined) };
    sides.push(await sideOf(name, server, run, millraceWire({ ...optionsIn(run, name, node.port), topic: durability })));
  }
  return sides;
}

/** Core and JetStream are one server; what is not there is said. */
async function startNatsSides(run: ScenarioRun): Promise<Peer<readonly Side[]>> {
  const nats = await startNats(run.cache, join(run.directory, 'nats'));
  if (!isThere(nats)) return nats;
  const { value: server } = nats;
  const core = await sideOf('nats', server, run, natsWire(optionsIn(run, 'nats', server.port), topic));
  const toStream = { ...optionsIn(run, 'jetstream', server.port), topic: stream.subject };
  const shared = { pid: server.pid, end: async () => undefined };
  const jetstream = await sideOf('jetstream', shared, run, natsWire(toStream, stream.delivered, 'acknowledged'));
  return { value: [jetstream, core] };
}

async function startBare(run: ScenarioRun): Promise<Side> {
  const uws = await startUws('publish', run.directory);
  return sideOf('uws', uws, run, uwsWire(optionsIn(run, 'uws', uws.port)));
}

/** The writer alone: no socket, no protocol, but the same arrivals, depth and bytes. */
async function startWriter({ directory, native }: ScenarioRun): Promise<Side> {
  const place = join(directory, 'writer');
  mkdirSync(place, { recursive: true });
  const load = await Load.start(native, ['open-loop-writer', place, String(batchOf(1, recordSize).length)]);
  return { name: 'bare', pid: load.pid, load, laps: [], end: () => load.end() };
}

async function measure(run: ScenarioRun, sides: readonly Side[], rate = usualRate): Promise<void> {
  const seconds = run.isQuick ? 1 : 3;
  let seed = 1;
  for (const side of sides) {
    side.laps.length = 0;
    await side.load.deliver(rate, run.isQuick ? 1 : 2, seed);
  }
  await takeTurns(sides, lapsOf(run), async ({ load, laps, pid }) => {
    // Neighbours have the same arrivals.
    seed = laps.length + 2;
    laps.push(await unlessStopped(() => watch(pid, load, () => load.deliver(rate, seconds, seed))));
  });
}

function numbersOf({ name, laps }: Side): Numbers {
  const missing = laps.reduce((sum, { expected, delivered }) => sum + expected - delivered, 0);
  return {
    [`${name}_p50_ms`]: byLap(laps, p50),
    [`${name}_p99_ms`]: byLap(laps, p99),
    [`${name}_max_ms`]: Math.max(...laps.map(({ max_ms }) => max_ms)),
    [`${name}_cpu_ms_per_thousand`]: byLap(laps, cpuPerThousand),
    ...pacedNumbers(name, laps),
    ...stoppedNumbers(name, laps),
    [`${name}_missing`]: missing,
  };
}

const p50 = ({ p50_ms }: Lap) => p50_ms;
const p99 = ({ p99_ms }: Lap) => p99_ms;
/** In milliseconds; a million takes as many seconds. */
const cpuPerThousand = ({ server, delivered }: WatchedLap) => (server.cpuSeconds / delivered) * 1e6;

function told(sides: readonly Side[]): Fields {
  const latencies = Object.fromEntries(sides.map(({ name, laps }) => [name, latenciesOf(laps)]));
  return Object.assign({ laps: sides[0]?.laps.length ?? 0, latencies }, ...sides.map(numbersOf));
}

async function measureReplicated(run: ScenarioRun): Promise<void> {
  const ours = await startOurs(run, 'replicated');
  const bare = await startBare(run);
  const nats = await startNatsSides(run);
  const sides = [ours, bare, ...(isThere(nats) ? nats.value : [])];
  await measure(run, sides);
  const ratioTo = (name: string, number: (lap: WatchedLap) => number) =>
    ratiosByLap(ours.laps, sides.find((side) => side.name === name)?.laps ?? [], number);
  printFigure('end-to-end', run.case, {
    ack: guarantees.replicated,
    peer: 'NATS core and uWebSockets.js: memory; JetStream: page cache, file storage',
    ...told(sides),
    p50_to_uws: ratioTo('uws', p50),
    ...(isThere(nats) ? { p50_to_nats: ratioTo('nats', p50), p99_to_jetstream: ratioTo('jetstream', p99) } : nats),
  });
  for (const side of sides.toReversed()) await side.end();
}

async function measureAtRate(run: ScenarioRun): Promise<void> {
  const nats = await startNatsSides(run);
  const sides = [...(await startBoth(run)), ...(isThere(nats) ? nats.value : [])];
  await measure(run, sides, Number(run.case));
  printFigure(run.scenario, run.case, {
    ack: guarantees.replicated,
    peer: `the same on an fsync topic; NATS core ${natsVersion}: memory; JetStream: page cache, file storage`,
    ...told(sides),
    ...(isThere(nats) ? {} : nats),
  });
  for (const side of sides.toReversed()) await side.end();
}

async function measureSynced(run: ScenarioRun): Promise<void> {
  const ours = await startOurs(run, 'fsync');
  const writer = await startWriter(run);
  await inEachMode(run.native, run.spinners, async (spinners) => {
    await measure(run, [ours, writer]);
    const above = (number: (lap: Lap) => number) =>
      ours.laps.map((lap, index) => number(lap) - number(writer.laps[index] as Lap));
    printFigure('end-to-end-synced', run.case, {
      spinners,
      ack: guarantees.fsync,
      peer: 'a writer with the same arrivals and depth, no socket',
      sync: syncMethod,
      ...told([ours, writer]),
      p50_above_bare_ms: above(p50),
      p99_above_bare_ms: above(p99),
    });
  });
  await Promise.all([ours.end(), writer.end()]);
}

const run = scenarioRun();
if (run.scenario === ratesScenario) await measureAtRate(run);
else if (run.case === 'replicated') await measureReplicated(run);
else if (run.case === 'fsync') await measureSynced(run);
else throw new Error(`no case "${run.case}": replicated, fsync`);
