// Pipes a million lines through the CLI in each direction, compared with kcat and Apache Kafka. Reported both with and
// without startup time.
// ```
// node dist/bench/scenarios/pipes.js --directory DIR --case produce --cache DIR [--quick]
// ```

import { join } from 'node:path';
import type { Numbers } from '../harness/measurement.js';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { expectLineCount, millrace, timed } from '../harness/shell.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { untilCompiled } from '../load/servers/warm-up.js';
import { startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';
import { toolVersion } from '../peers/tool.js';

const lines = 1_000_000;

/** The shell commands of one variant. Its timed commands differ only in the number of lines. */
interface Variant {
  readonly name: 'ours' | 'kcat';
  /** The version, if the program comes from this machine. */
  readonly version?: string;
  readonly pid: number;
  readonly runs: Run[];
  produce(topic: string): string;
  consume(topic: string, count: number): string;
  end(): Promise<void>;
}

interface Run extends ResourceUsage {
  /** Time for a single line, which approximates the startup time. */
  readonly oneSeconds: number;
}

async function startOurs({ directory }: ScenarioContext): Promise<Variant> {
  const node = await startMillrace(join(directory, 'data'));
  const to = `--bootstrap ${node.address}`;
  return {
    name: 'ours',
    pid: node.pid,
    runs: [],
    produce: (topic) => `${millrace} produce ${topic} ${to}`,
    consume: (topic, count) => `${millrace} consume ${topic} --from beginning --max ${count} ${to}`,
    end: () => node.end(),
  };
}

async function startPeer({ cache, directory }: ScenarioContext): Promise<Variant | string> {
  const version = toolVersion('kcat', '-V');
  if (!isAvailable(version)) return `no peer: ${version.unavailable}`;
  const kafka = await startKafka(cache, join(directory, 'kafka'));
  if (!isAvailable(kafka)) return kafka.unavailable;
  const { address, pid, end } = kafka.value;
  return {
    name: 'kcat',
    version: version.value,
    pid,
    runs: [],
    produce: (topic) => `kcat -P -q -b ${address} -t ${topic}`,
    consume: (topic, count) => `kcat -C -q -b ${address} -t ${topic} -o beginning -c ${count}`,
    end,
  };
}

async function timeRun(pid: number, one: string, whole: string): Promise<Run> {
  const { wallSeconds: oneSeconds } = await timed(one);
  const server = meter(pid);
  const client = await timed(whole);
  return { oneSeconds, client, server: server() };
}

async function produceRun(variant: Variant, topic: string): Promise<Run> {
  const command = variant.produce(topic);
  // The first line creates the topic.
  await timed(`seq 1 | ${command}`);
  const result = await timeRun(variant.pid, `seq 1 | ${command}`, `seq ${lines} | ${command}`);
  await expectLineCount(variant.consume(topic, lines + 2), lines + 2);
  return result;
}

function consumeRun(variant: Variant, topic: string): Promise<Run> {
  return timeRun(variant.pid, `${variant.consume(topic, 1)} > /dev/null`, `${variant.consume(topic, lines)} > /dev/null`);
}

async function measure(context: ScenarioContext, variants: readonly Variant[]): Promise<void> {
  const steps: (() => Promise<void>)[] = [];
  for (const variant of variants) {
    let topicCount = 0;
    const runOnce = () =>
      context.case === 'consume' ? consumeRun(variant, 'consumed') : produceRun(variant, `produced-${topicCount++}`);
    if (context.case === 'consume') await timed(`seq ${lines} | ${variant.produce('consumed')}`);
    await untilCompiled(context, variant.name === 'ours' ? 'ours' : 'kafka', runOnce);
    steps.push(async () => void variant.runs.push(await runOnce()));
  }
  await interleave(steps, runCountOf(context), (step) => step());
}

const rate = ({ client, oneSeconds }: Run) => (lines - 1) / (client.wallSeconds - oneSeconds);

function numbersOf({ name, runs }: Variant): Numbers {
  return {
    [`${name}_krecords_per_s`]: perRun(runs, (run) => rate(run) / 1000),
    [`${name}_whole_s`]: perRun(runs, ({ client }) => client.wallSeconds),
    [`${name}_one_s`]: perRun(runs, ({ oneSeconds }) => oneSeconds),
    ...usageNumbers(name, runs, 'million', () => lines / 1e6),
  };
}

const context = parseScenarioContext();
if (context.case !== 'produce' && context.case !== 'consume')
  throw new Error(`unknown case "${context.case}": expected produce or consume`);
const ours = await startOurs(context);
const peer = await startPeer(context);
const variants = typeof peer === 'string' ? [ours] : [ours, peer];
await measure(context, variants);
printMeasurement('pipes', context.case, {
  ack: guarantees.fsync,
  peer: 'kcat and Apache Kafka: page cache, 1 of 1 replicas',
  runs: ours.runs.length,
  ...Object.assign({}, ...variants.map(numbersOf)),
  ...(typeof peer === 'string'
    ? { unavailable: peer }
    : { versions: `kcat ${peer.version}`, rate_ratio: ratiosPerRun(ours.runs, peer.runs, rate) }),
});
await Promise.all(variants.map((variant) => variant.end()));
