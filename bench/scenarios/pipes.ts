// A million lines through the command line, each way, beside kcat and Apache Kafka; start-up excluded, and included.
//   node dist/bench/scenarios/pipes.js --directory DIR --case produce --cache DIR [--quick]

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { usualEnvironment } from '../child-server.js';
import { untilCompiled } from '../doors/warm-up.js';
import type { Numbers } from '../figure.js';
import { guarantees, startMillrace } from '../node.js';
import { startKafka } from '../peers/kafka.js';
import { isThere } from '../peers/outcome.js';
import { toolVersion } from '../peers/tool.js';
import { meter } from '../processes.js';
import { millraceProgram } from '../product.js';
import { lapsOf, printFigure, type ScenarioRun, scenarioRun } from '../scenario.js';
import { byLap, ratiosByLap, takeTurns } from '../statistics.js';
import { type Used, usedNumbers } from '../used.js';

const lines = 1_000_000;

/** Shell commands of one side, which differ in nothing but the number of lines. */
interface Side {
  readonly name: 'ours' | 'kcat';
  /** Of a program of this machine. */
  readonly version?: string;
  readonly pid: number;
  readonly laps: Lap[];
  produce(topic: string): string;
  consume(topic: string, count: number): string;
  end(): Promise<void>;
}

interface Lap extends Used {
  /** For one line: what is start-up. */
  readonly oneSeconds: number;
}

const millrace = `"${process.execPath}" "${fileURLToPath(millraceProgram)}"`;

async function startOurs({ directory }: ScenarioRun): Promise<Side> {
  const node = await startMillrace(join(directory, 'data'));
  const to = `--bootstrap ${node.address}`;
  return {
    name: 'ours',
    pid: node.pid,
    laps: [],
    produce: (topic) => `${millrace} produce ${topic} ${to}`,
    consume: (topic, count) => `${millrace} consume ${topic} --from beginning --max ${count} ${to}`,
    end: () => node.end(),
  };
}

async function startPeer({ cache, directory }: ScenarioRun): Promise<Side | string> {
  const version = toolVersion('kcat', '-V');
  if (!isThere(version)) return `no peer: ${version.lacks}`;
  const kafka = await startKafka(cache, join(directory, 'kafka'));
  if (!isThere(kafka)) return kafka.lacks;
  const { address, pid, end } = kafka.value;
  return {
    name: 'kcat',
    version: version.value,
    pid,
    laps: [],
    produce: (topic) => `kcat -P -q -b ${address} -t ${topic}`,
    consume: (topic, count) => `kcat -C -q -b ${address} -t ${topic} -o beginning -c ${count}`,
    end,
  };
}

/** What a shell command takes, and the CPU time of what it started, by the shell's own count. */
async function timed(command: string): Promise<Used['client']> {
  const begin = performance.now();
  const child = spawn('/bin/sh', ['-e', '-c', `${command}\ntimes`], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: usualEnvironment(),
  });
  let [said, complaint] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    said = (said + text).slice(-4096);
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint = (complaint + text).slice(-4096);
  });
  const [code] = (await once(child, 'close')) as [number | null];
  const wallSeconds = (performance.now() - begin) / 1000;
  if (code !== 0) throw new Error(`${command}: ended with ${code}: ${complaint}`);
  // The last line is user and system time of its children: "0m1.250000s 0m0.310000s".
  const last = said.trim().split('\n').at(-1) ?? '';
  const times = [...last.matchAll(/(\d+)m([\d.]+)s/g)].map(([, minutes, rest]) => Number(minutes) * 60 + Number(rest));
  return { wallSeconds, cpuSeconds: times.reduce((sum, time) => sum + time, 0) };
}

async function counted(command: string, count: number): Promise<void> {
  await timed(`test "$(${command} | wc -l)" -eq ${count}`);
}

async function lapOf(pid: number, one: string, whole: string): Promise<Lap> {
  const { wallSeconds: oneSeconds } = await timed(one);
  const server = meter(pid);
  const client = await timed(whole);
  return { oneSeconds, client, server: server() };
}

async function produceLap(side: Side, topic: string): Promise<Lap> {
  const command = side.produce(topic);
  // The first line makes the topic.
  await timed(`seq 1 | ${command}`);
  const lap = await lapOf(side.pid, `seq 1 | ${command}`, `seq ${lines} | ${command}`);
  await counted(side.consume(topic, lines + 2), lines + 2);
  return lap;
}

function consumeLap(side: Side, topic: string): Promise<Lap> {
  return lapOf(side.pid, `${side.consume(topic, 1)} > /dev/null`, `${side.consume(topic, lines)} > /dev/null`);
}

async function measure(run: ScenarioRun, sides: readonly Side[]): Promise<void> {
  const turns: (() => Promise<void>)[] = [];
  for (const side of sides) {
    let made = 0;
    const lap = () => (run.case === 'consume' ? consumeLap(side, 'consumed') : produceLap(side, `produced-${made++}`));
    if (run.case === 'consume') await timed(`seq ${lines} | ${side.produce('consumed')}`);
    await untilCompiled(run, side.name === 'ours' ? 'ours' : 'kafka', lap);
    turns.push(async () => void side.laps.push(await lap()));
  }
  await takeTurns(turns, lapsOf(run), (turn) => turn());
}

const rate = ({ client, oneSeconds }: Lap) => (lines - 1) / (client.wallSeconds - oneSeconds);

function numbersOf({ name, laps }: Side): Numbers {
  return {
    [`${name}_krecords_per_s`]: byLap(laps, (lap) => rate(lap) / 1000),
    [`${name}_whole_s`]: byLap(laps, ({ client }) => client.wallSeconds),
    [`${name}_one_s`]: byLap(laps, ({ oneSeconds }) => oneSeconds),
    ...usedNumbers(name, laps, 'million', () => lines / 1e6),
  };
}

const run = scenarioRun();
if (run.case !== 'produce' && run.case !== 'consume') throw new Error(`no case "${run.case}": produce, consume`);
const ours = await startOurs(run);
const peer = await startPeer(run);
const sides = typeof peer === 'string' ? [ours] : [ours, peer];
await measure(run, sides);
printFigure('pipes', run.case, {
  ack: guarantees.fsync,
  peer: 'kcat and Apache Kafka: page cache, 1 of 1 replicas',
  laps: ours.laps.length,
  ...Object.assign({}, ...sides.map(numbersOf)),
  ...(typeof peer === 'string'
    ? { lacks: peer }
    : { versions: `kcat ${peer.version}`, rate_ratio: ratiosByLap(ours.laps, peer.laps, rate) }),
});
await Promise.all(sides.map((side) => side.end()));
