// P17: what a commit of offsets costs, and a group in memory, when there are many groups; beside Apache Kafka.
//   node dist/bench/scenarios/many-groups.js --directory DIR --case 1000 --native PROGRAM --cache DIR [--quick]
import { join } from 'node:path';
import { untilCompiled } from '../doors/warm-up.js';
import type { Numbers } from '../figure.js';
import { Groups } from '../kafka/groups.js';
import { type Broker, type Side, spentBy, unsynced } from '../kafka/side.js';
import { createTopic } from '../kafka/topics.js';
import { guarantees, startMillrace, syncMethod } from '../node.js';
import { startKafka } from '../peers/kafka.js';
import { isThere } from '../peers/outcome.js';
import { meter, residentKibOf } from '../processes.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { inEachMode } from '../spinners.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { serverSeconds, type Used, usedNumbers } from '../used.js';

const topic = 'read-by-many';
const connections = 8;

interface Lap extends Used {
  readonly commits: number;
}

interface GroupSide extends Side<Lap> {
  readonly groups: Groups;
  /** Until all groups are stable, in a broker that has just started. */
  readonly joinSeconds: number;
  /** What the broker's memory grew by meanwhile. */
  readonly grownMib: number;
}

async function sideOf(name: string, broker: Broker, configs: GroupSide['configs'], count: number): Promise<GroupSide> {
  await createTopic(broker.address, { name: topic, partitions: 1, configs });
  const groups = await Groups.open(broker.address, topic, connections);
  // The first of all makes the topic in which groups live.
  await groups.join(['first']);
  const [resident, begin] = [residentKibOf(broker.pid), performance.now()];
  await groups.join(Array.from({ length: count }, (_, index) => `group-${index}`));
  const joinSeconds = (performance.now() - begin) / 1000;
  return { name, broker, configs, laps: [], groups, joinSeconds, grownMib: (residentKibOf(broker.pid) - resident) / 1024 };
}

async function lap({ directory }: ScenarioRun, { broker, groups }: GroupSide, commits: number): Promise<Lap> {
  const { result: client, ...spent } = await spentBy(broker.pid, directory, async () => {
    const own = meter(process.pid);
    await groups.commit(commits);
    return own();
  });
  return { ...spent, client, commits };
}

/** For a commit. */
const serverUs = (lap: Lap) => (serverSeconds(lap) / lap.commits) * 1e6;

function numbersOf({ name, laps, joinSeconds, grownMib }: GroupSide): Numbers {
  return {
    [`${name}_commits_per_s`]: byLap(laps, ({ commits, client }) => commits / client.wallSeconds),
    [`${name}_cpu_us`]: byLap(laps, serverUs),
    ...usedNumbers(name, laps, 'million', ({ commits }) => commits / 1e6),
    [`${name}_joined_s`]: joinSeconds,
    [`${name}_grown_mib`]: grownMib,
  };
}

async function measure(run: ScenarioRun, count: number): Promise<void> {
  const commits = run.isQuick ? 2_000 : 20_000;
  // Nobody waits for more members: the peer is set up alike.
  const node = await startMillrace(join(run.directory, 'data'), '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafka(run.cache, join(run.directory, 'kafka'));
  const ours = await sideOf('ours', { pid: node.pid, address: node.kafka }, unsynced, count);
  const theirs = isThere(kafka) ? [await sideOf('kafka', kafka.value, {}, count)] : [];
  const sides = [ours, ...theirs];
  for (const side of sides) await untilCompiled(run, side === ours ? 'ours' : 'kafka', () => side.groups.commit(commits / 10));
  await inEachMode(run.native, run.spinners, async (spinners) => {
    for (const { laps } of sides) laps.splice(0);
    await takeTurns(sides, lapsOf(run), async (side) => void side.laps.push(await lap(run, side, commits)));
    printFigure('many-groups', run.case, {
      spinners,
      ack: guarantees.fsync,
      sync: syncMethod,
      peer: 'Apache Kafka: page cache, 1 of 1 replicas',
      laps: ours.laps.length,
      ...Object.assign({}, ...sides.map(numbersOf)),
      ...Object.assign({}, ...theirs.map(({ laps }) => ({ cpu_ratio: ratiosByLap(ours.laps, laps, serverUs) }))),
      ...(isThere(kafka) ? {} : { lacks: kafka.lacks }),
    });
  });
  for (const { groups } of sides) groups.close();
  await node.end();
  if (isThere(kafka)) await kafka.value.end();
}

const run = scenarioRun();
const count = Number(run.case);
if (!(count > 0)) throw new Error(`no case "${run.case}": a number of groups`);
await measure(run, count);
