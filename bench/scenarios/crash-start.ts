// P14: who is written to is killed; from the next exec to the first acknowledgement from stable media, by how much data there is.
//   node dist/bench/scenarios/crash-start.js --directory DIR --case "2 GB" --native PROGRAM --cache DIR [--quick]
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { fullBatch } from '../batches.js';
import type { Numbers } from '../figure.js';
import { startToAck } from '../first-ack.js';
import { secondsToAck } from '../kafka/first-ack.js';
import { synced } from '../kafka/side.js';
import { createTopic } from '../kafka/topics.js';
import { Load } from '../load.js';
import { guarantees } from '../node.js';
import { type KafkaBroker, startKafka } from '../peers/kafka.js';
import { isThere } from '../peers/outcome.js';
import { meter, spentSinceStart } from '../processes.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun, sleep } from '../scenario.js';
import { type Used, usedNumbers } from '../used.js';
import { kafkaProduceWire, millraceProduceWire, type Wire } from '../wires.js';

const topic = 'before';
const partitions = 8;
const { batch } = fullBatch(64 << 10, 1 << 10);
const window = 64;
/** The clients' answer to a command has a time limit. */
const portionSize = 1e9;
/** What comes on top before each further crash: no journal is empty. */
const furtherSize = 200e6;
/** So that it dies with requests under way. */
const killedAfterMs = 300;

/** A process that keeps what it is sent, from its exec on. */
interface Life {
  readonly pid: number;
  readonly readySeconds: number;
  readonly ackSeconds: number;
  /** Where topics are created. */
  readonly admin: string;
  readonly wire: Wire;
  end(signal?: NodeJS.Signals): Promise<void>;
  /** Another one, with what this one has left. */
  next(): Promise<Life>;
}

async function lifeOfOurs(run: ScenarioRun): Promise<Life> {
  const { node, ackSeconds } = await startToAck(join(run.directory, 'data'));
  return {
    pid: node.pid,
    readySeconds: node.readyMs / 1000,
    ackSeconds,
    admin: node.kafka,
    wire: millraceProduceWire(placeOf(run, node.port), batch),
    end: node.end,
    next: () => lifeOfOurs(run),
  };
}

async function lifeOfKafka(run: ScenarioRun, broker: KafkaBroker, isNew: boolean): Promise<Life> {
  const ackSeconds = await secondsToAck(broker, isNew);
  return {
    pid: broker.pid,
    readySeconds: broker.readyMs / 1000,
    ackSeconds,
    admin: broker.address,
    wire: kafkaProduceWire(placeOf(run, Number(broker.address.split(':')[1])), batch),
    end: broker.end,
    next: async () => lifeOfKafka(run, await broker.again(), false),
  };
}

function placeOf({ directory }: ScenarioRun, port: number) {
  return { directory: join(directory, 'wires'), port, topic, partitions };
}

/** Writes so much, and ends it while it is sent more. */
async function fillAndKill({ native }: ScenarioRun, { wire, end }: Life, size: number): Promise<void> {
  const load = await Load.start(native, wire.args);
  const count = Math.ceil(Math.min(size, portionSize) / batch.length);
  for (let left = Math.ceil(size / batch.length); left > 0; left -= count) {
    const { delivered } = await load.produce(Math.min(count, left), window);
    if (delivered !== Math.min(count, left)) throw new Error(`only ${delivered} batches were acknowledged`);
  }
  const cutOff = load.produce(count, window).catch(() => undefined);
  await sleep(killedAfterMs);
  await end('SIGKILL');
  await cutOff;
  await load.end();
}

/** The first crash comes behind all of the data. */
async function crash(run: ScenarioRun, first: Life, size: number): Promise<readonly (Life & Used)[]> {
  const lives: (Life & Used)[] = [];
  let life = first;
  for (let lap = 0; lap < lapsOf(run); lap++) {
    await fillAndKill(run, life, lap === 0 ? size : furtherSize);
    const client = meter(process.pid);
    life = await life.next();
    lives.push({ ...life, server: spentSinceStart(life.pid), client: client() });
  }
  // Nobody wants what it has.
  await life.end('SIGKILL');
  return lives;
}

function numbersOf(name: 'ours' | 'kafka', lives: readonly (Life & Used)[]): Numbers {
  const first = lives.map(({ ackSeconds }) => ackSeconds);
  return {
    [`${name}_ready_s`]: lives.map(({ readySeconds }) => readySeconds),
    [`${name}_first_ack_s`]: first,
    [`${name}_first_ack_max_s`]: Math.max(...first),
    ...usedNumbers(name, lives, 'start', () => 1),
  };
}

const run = scenarioRun();
const gigabytes = Number(/^(\d+) GB$/.exec(run.case)?.[1]);
if (!(gigabytes > 0)) throw new Error(`no case "${run.case}": a number of GB`);
const size = (gigabytes * 1e9) / (run.isQuick ? 4 : 1);
const ours = await lifeOfOurs(run);
await createTopic(ours.admin, { name: topic, partitions, configs: synced });
const ourLives = await crash(run, ours, size);
// One after the other: together they would need twice the room.
rmSync(join(run.directory, 'data'), { recursive: true });
const kafka = await startKafka(run.cache, join(run.directory, 'kafka'));
const theirLives: (Life & Used)[] = [];
if (isThere(kafka)) {
  const theirs = await lifeOfKafka(run, kafka.value, true);
  await createTopic(theirs.admin, { name: topic, partitions, configs: {} });
  theirLives.push(...(await crash(run, theirs, size)));
}
printFigure('crash-start', run.case, {
  ack: guarantees.fsync,
  peer: 'Apache Kafka: the data as it keeps it by default, the first record synced',
  laps: ourLives.length,
  ...numbersOf('ours', ourLives),
  ...(isThere(kafka) ? numbersOf('kafka', theirLives) : { lacks: kafka.lacks }),
});
