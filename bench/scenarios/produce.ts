// P7, and the load of every other shape: batches through one of our doors and back, beside another server that is sent the same.
//   node dist/bench/scenarios/produce.js --scenario websocket-produce --case "page cache" --directory DIR --native PROGRAM [--quick]
import { compressedBatch, type Filled, fullBatch, keyedBatch } from '../batches.js';
import { type Door, startDoors } from '../doors/doors.js';
import { readNumbers } from '../doors/read-numbers.js';
import { type Shape, shapes } from '../doors/shapes.js';
import { warmUp } from '../doors/warm-up.js';
import type { Fields, Numbers } from '../figure.js';
import { Load, latenciesOf, type Reading, readOnce, type WatchedLap, watchWriting } from '../load.js';
import { guarantees, syncMethod } from '../node.js';
import { noOtherLogs, type OtherLogs, startOtherLogs } from '../peers/logs.js';
import { isThere } from '../peers/outcome.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { inEachMode } from '../spinners.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { syncedOnceRate } from '../synced-once.js';
import { systemCallsOf } from '../system-calls.js';
import { serverSeconds, usedNumbers } from '../used.js';

/** Requests without an answer: so many bytes of batches, or fewer where they are small. */
const underWaySize = 2 << 20;
const underWayMax = 32;
/** Of a lap of the warm-up: so many bytes, or fewer where batches are small. */
const smallLapSize = 128 << 20;
const smallLapMax = 20_000;
/** Kafka syncs a file for each: on a busy disk a hundred a second. */
const smallSyncedLapMax = 2000;

interface Work {
  readonly batch: Uint8Array;
  readonly records: number;
  readonly window: number;
  /** An answer that promises nothing has no latency worth telling. */
  readonly isAnswered: boolean;
  readonly isSynced: boolean;
}

interface Produced extends WatchedLap {
  readonly read?: Reading;
  readonly readAgain?: Reading;
}

interface Side {
  readonly door: Door;
  readonly laps: Produced[];
  /** Of a lap, known behind the warm-up. */
  batchCount: number;
  /** All that it was ever sent. */
  takenCount: number;
}

async function batchFor({ codec, keyed, batchSize, recordSize }: Shape): Promise<Filled> {
  if (codec !== undefined) return compressedBatch(codec, batchSize);
  return keyed === undefined ? fullBatch(batchSize, recordSize) : keyedBatch(keyed, recordSize);
}

async function workFor(shape: Shape): Promise<Work> {
  const { batch, count: records } = await batchFor(shape);
  const whole = shape.codec === undefined ? batch.length : shape.batchSize;
  const { window = Math.min(Math.max(Math.floor(underWaySize / whole), 2), underWayMax) } = shape;
  return { batch, records, window, isAnswered: shape.acks !== 'none', isSynced: shape.durability === 'fsync' };
}

/** A new topic, and clients that write to it. */
async function openTopic({ native }: ScenarioRun, { door, takenCount }: Side, batch: Uint8Array) {
  const topic = `produced-${takenCount}`;
  return { topic, load: await Load.start(native, (await door.open(topic, batch)).args) };
}

async function lap(run: ScenarioRun, side: Side, work: Work, count: number): Promise<Produced> {
  const { door } = side;
  const { batch, records, window } = work;
  const { topic, load } = await openTopic(run, side, batch);
  // The first ones find new connections and an empty topic.
  const all = count + Math.ceil(count / 8);
  await load.produce(all - count, window);
  const produced = await watchWriting(door.pid, run.directory, load, () => load.produce(count, window));
  await load.end();
  side.takenCount += all;
  if (produced.delivered !== count) throw new Error(`${produced.delivered} of ${count} batches were acknowledged`);
  return { ...produced, ...(await readBack(run, door, topic, { count: all, batch, records })) };
}

type Stored = Pick<Work, 'batch' | 'records'> & { readonly count: number };

/** From the page cache, where it still lies; all that was acknowledged has to be there. */
async function readBack({ native }: ScenarioRun, { kept, pid }: Door, topic: string, { count, batch, records }: Stored) {
  if (kept === undefined) return {};
  const [stored, expected] = [await kept.count(topic), records * count];
  if (stored !== expected) throw new Error(`${expected} records were acknowledged, ${stored} are there`);
  const reader = { program: native, pid, wire: kept.reading(topic), size: count * batch.length };
  const read = await readOnce(reader);
  return kept.isReadAgain === true ? { read, readAgain: await readOnce(reader) } : { read };
}

/** All in one topic: of thousands of partitions each, a few of them are more than a broker takes. */
async function warmUpSide(run: ScenarioRun, side: Side, work: Work, lapCount: number): Promise<void> {
  const { length: batchSize } = work.batch;
  const smallCount = Math.min(Math.ceil(smallLapSize / batchSize), work.isSynced ? smallSyncedLapMax : smallLapMax);
  const laps = { count: lapCount, batchSize };
  const { name, pid, kept } = side.door;
  const { topic, load } = await openTopic(run, side, work.batch);
  const smallLap = async () => {
    const produced = await load.produce(smallCount, work.window);
    side.takenCount += smallCount;
    if (kept !== undefined) await readOnce({ program: run.native, pid, wire: kept.reading(topic), size: smallCount * batchSize });
    return produced;
  };
  // The first finds new connections and an empty topic: its rate says little.
  await smallLap();
  side.batchCount = await warmUp(run, name, laps, smallLap);
  await load.end();
}

/** Of what takes batches in, and of what gives them back. */
async function countCalls(run: ScenarioRun, side: Side, { batch, window }: Work): Promise<Fields> {
  if (!run.countsSystemCalls) return {};
  const { door, batchCount } = side;
  const { topic, load } = await openTopic(run, side, batch);
  const produced = await systemCallsOf(
    run,
    { side: door.name, unit: 'batch' },
    door.pid,
    async () => (await load.produce(batchCount, window)).delivered,
  );
  await load.end();
  side.takenCount += batchCount;
  const reading = door.kept?.reading(topic);
  if (reading === undefined) return produced;
  const reader = await Load.start(run.native, reading.args);
  const read = await systemCallsOf(
    run,
    { side: door.name, unit: 'batch_read_back' },
    door.pid,
    async () => (await reader.read(batchCount * batch.length)).delivered / batch.length,
  );
  await reader.end();
  return { ...produced, ...read };
}

const rate = ({ delivered, wall_s }: Produced) => delivered / wall_s;
/** For a batch, in microseconds. */
const server = (lap: Produced) => (serverSeconds(lap) / lap.delivered) * 1e6;

function numbersOf({ door: { name }, laps }: Side, { batch, records, isAnswered }: Work): Numbers {
  return {
    [`${name}_krecords_per_s`]: byLap(laps, (lap) => (rate(lap) * records) / 1000),
    [`${name}_batches_per_s`]: byLap(laps, rate),
    [`${name}_cpu_us`]: byLap(laps, server),
    ...(isAnswered ? { [`${name}_p99_ms`]: byLap(laps, ({ p99_ms }) => p99_ms) } : {}),
    ...usedNumbers(name, laps, 'gb', ({ delivered }) => (delivered * batch.length) / 1e9),
    ...readNumbers(
      `${name}_read`,
      laps.map(({ read }) => read),
    ),
    ...readNumbers(
      `${name}_read_again`,
      laps.map(({ readAgain }) => readAgain),
    ),
  };
}

async function otherLogsOf(run: ScenarioRun, { recordSize, durability }: Shape): Promise<OtherLogs> {
  return run.scenario === 'websocket-produce'
    ? startOtherLogs(run, { recordSize, isSynced: durability === 'fsync' })
    : noOtherLogs;
}

async function measure(run: ScenarioRun, shape: Shape): Promise<void> {
  const start = startDoors.get(run.scenario);
  if (start === undefined) throw new Error(`no scenario "${run.scenario}": ${[...startDoors.keys()].join(', ')}`);
  const work = await workFor(shape);
  const doors = await start(run, shape);
  const sideOf = (door: Door): Side => ({ door, laps: [], batchCount: 0, takenCount: 0 });
  const ours = sideOf(doors.ours);
  const others = isThere(doors.theirs) ? [sideOf(doors.theirs.value)] : [];
  const sides = [ours, ...others];
  const modes = shape.durability === 'fsync' ? run.spinners : (['none'] as const);
  for (const side of sides) await warmUpSide(run, side, work, lapsOf(run) * modes.length);
  await inEachMode(run.native, modes, async (spinners) => {
    for (const { laps } of sides) laps.splice(0);
    const turns = sides.map((side) => async () => void side.laps.push(await lap(run, side, work, side.batchCount)));
    const logs = await otherLogsOf(run, shape);
    await takeTurns([...turns, ...logs.turns], lapsOf(run), (turn) => turn());
    const calls: Fields[] = [];
    for (const side of sides) calls.push(await countCalls(run, side, work));
    printFigure(run.scenario, run.case, {
      spinners,
      ack: shape.acks === 'none' ? 'none' : guarantees[shape.durability],
      peer: [doors.peer, ...logs.words].join('; '),
      ...(isThere(doors.theirs) ? {} : { lacks: doors.theirs.lacks }),
      ...measured(ours, others, work),
      ...(await doors.ours.work?.(ours.takenCount, ours.takenCount * work.batch.length)),
      ...(shape.durability === 'fsync' ? { sync: syncMethod, ...ofDisk(run, ours, work) } : {}),
      ...logs.numbers(),
      ...Object.assign({}, ...calls),
    });
    await logs.end();
  });
  await Promise.all(sides.map((side) => side.door.end()));
}

function measured(ours: Side, others: readonly Side[], work: Work): Fields {
  const sides = [ours, ...others];
  return {
    laps: ours.laps.length,
    records_a_batch: work.records,
    batch_kib: work.batch.length / 1024,
    ...Object.assign({}, ...sides.map((side) => numbersOf(side, work))),
    ...Object.assign({}, ...others.map(({ laps }) => ratios(ours.laps, laps))),
    ...(work.isAnswered ? { latencies: Object.fromEntries(sides.map(({ door, laps }) => [door.name, latenciesOf(laps)])) } : {}),
  };
}

/** What no log on this disk can beat. */
function ofDisk({ directory }: ScenarioRun, { laps }: Side, { batch }: Work): Numbers {
  const most = syncedOnceRate(directory) / batch.length;
  return { synced_once_batches_per_s: most, rate_to_synced_once: byLap(laps, (lap) => rate(lap) / most) };
}

function ratios(ours: readonly Produced[], theirs: readonly Produced[]): Numbers {
  return { rate_ratio: ratiosByLap(ours, theirs, rate), cpu_ratio: ratiosByLap(ours, theirs, server) };
}

const run = scenarioRun();
const shape = shapes.get(run.case);
if (shape === undefined) throw new Error(`no case "${run.case}": ${[...shapes.keys()].join(', ')}`);
await measure(run, shape);
