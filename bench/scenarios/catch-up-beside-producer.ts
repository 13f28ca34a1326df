// A reader of old records, and a producer that sends as much as it can to the same partition: each alone, and both at once.
//   node dist/bench/scenarios/catch-up-beside-producer.js --directory DIR --case "Kafka protocol" --native PROGRAM --cache DIR [--quick]

import { fullBatch } from '../batches.js';
import { type Door, startKafkaDoors, webSocketDoor } from '../doors/doors.js';
import { usual } from '../doors/shapes.js';
import { warmUp } from '../doors/warm-up.js';
import type { Numbers } from '../figure.js';
import { spentBy } from '../kafka/side.js';
import {
  Load,
  type Reader,
  type Reading,
  type ReadingMeanwhile,
  readMeanwhile,
  readOnce,
  type WatchedLap,
  watch,
  watchWriting,
} from '../load.js';
import { guarantees } from '../node.js';
import { isThere } from '../peers/outcome.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap, takeTurns } from '../statistics.js';
import { usedNumbers } from '../used.js';

const topic = 'old-and-new';
const { batch } = fullBatch(usual.batchSize, usual.recordSize);
const window = 32;
const countOf = (size: number) => Math.floor(size / batch.length);

interface Lap {
  readonly alone: WatchedLap;
  readonly beside: WatchedLap;
  readonly readAlone: Reading;
  readonly read: ReadingMeanwhile;
}

interface Side {
  readonly door: Door;
  readonly producer: Load;
  readonly reader: Reader;
  readonly laps: Lap[];
  /** Batches of a lap, known behind the warm-up. */
  batchCount: number;
}

async function sideOf(run: ScenarioRun, door: Door): Promise<Side> {
  const { native } = run;
  const count = countOf(run.isQuick ? 128 << 20 : 512 << 20);
  const producer = await Load.start(native, (await door.open(topic, batch)).args);
  // What is old from here on.
  await producer.produce(count, window);
  const wire = door.kept?.reading(topic);
  if (wire === undefined) throw new Error(`${door.name} keeps nothing to read`);
  const reader = { program: native, pid: door.pid, wire, size: count * batch.length };
  const side: Side = { door, producer, reader, laps: [], batchCount: countOf(128 << 20) };
  // Each lap produces twice.
  const laps = { count: lapsOf(run) * 2, batchSize: batch.length };
  side.batchCount = await warmUp(run, door.name, laps, async () => (await lap(run, side)).alone);
  return side;
}

async function lap({ directory }: ScenarioRun, { door, producer, reader, batchCount: count }: Side): Promise<Lap> {
  const produce = () => watch(door.pid, producer, () => producer.produce(count, window));
  const alone = await watchWriting(door.pid, directory, producer, () => producer.produce(count, window));
  const readAlone = await readOnce(reader);
  const { result, ...spent } = await spentBy(door.pid, directory, async () => {
    const producing = produce();
    return { read: await readMeanwhile(reader, producing), produced: await producing };
  });
  const [read, beside] = [result.read, { ...result.produced, ...spent }];
  for (const { delivered } of [alone, beside]) {
    if (delivered !== count) throw new Error(`${delivered} of ${count} batches were acknowledged`);
  }
  return { alone, readAlone, read, beside };
}

const rate = ({ delivered, wall_s }: WatchedLap) => (delivered * batch.length) / 1e6 / wall_s;

function numbersOf({ door: { name }, laps }: Side): Numbers {
  const besides = laps.map(({ beside }) => beside);
  return {
    [`${name}_mb_per_s`]: byLap(laps, ({ beside }) => rate(beside)),
    [`${name}_alone_mb_per_s`]: byLap(laps, ({ alone }) => rate(alone)),
    [`${name}_read_mb_per_s`]: byLap(laps, ({ read }) => read.megabytesPerSecond),
    [`${name}_read_alone_mb_per_s`]: byLap(laps, ({ readAlone }) => readAlone.megabytesPerSecond),
    [`${name}_p99_ms`]: byLap(laps, ({ beside }) => beside.p99_ms),
    [`${name}_alone_p99_ms`]: byLap(laps, ({ alone }) => alone.p99_ms),
    // Its server reads meanwhile, too.
    ...usedNumbers(name, besides, 'gb', ({ delivered }) => (delivered * batch.length) / 1e9),
    [`${name}_read_client_share_of_a_core`]: byLap(laps, ({ read }) => read.clientShare),
  };
}

async function startSides(
  run: ScenarioRun,
): Promise<{ readonly doors: readonly Door[]; readonly texts: Record<string, string> }> {
  if (run.case === 'WebSocket')
    return { doors: [await webSocketDoor(run, usual, 'ours')], texts: { peer: 'each of them alone' } };
  if (run.case !== 'Kafka protocol') throw new Error(`no case "${run.case}": WebSocket, Kafka protocol`);
  const { ours, theirs, peer } = await startKafkaDoors(run, usual);
  return isThere(theirs) ? { doors: [ours, theirs.value], texts: { peer } } : { doors: [ours], texts: { peer, ...theirs } };
}

const run = scenarioRun();
const { doors, texts } = await startSides(run);
const sides: Side[] = [];
for (const door of doors) sides.push(await sideOf(run, door));
await takeTurns(sides, lapsOf(run), async (side) => void side.laps.push(await lap(run, side)));
printFigure(run.scenario, run.case, {
  ack: guarantees.replicated,
  ...texts,
  laps: sides[0]?.laps.length ?? 0,
  ...Object.assign({}, ...sides.map(numbersOf)),
});
for (const { producer, door } of sides) await producer.end().then(() => door.end());
