// Checks that costs do not grow with what is idle. It counts the steps (steps.ts) of each operation and of an idle second, on
// three secured nodes with two shards each. It then adds one kind of idle thing after another (workloads.ts), and counts again
// each time. It stops at the first kind that fails, because all later counts would include that kind's growth.
// ```
// node dist/bench/counts/idle/count-idle.js
// ```
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '../../harness/scenario.js';
import { median } from '../../harness/statistics.js';
import { columnsOf } from '../../report/table.js';
import { SecuredCluster } from '../../soak/cluster.js';
import { meters } from './layout.js';
import { StepMeter } from './steps.js';
import { addCost, type Cost, costOf, findGrowth, lowerQuartile, mean, type Rule, type Sample, sum } from './verdict.js';
import { idleCount, nodeOptions, Workloads } from './workloads.js';

type Counts = Rule['slack'];
const countsOf = (rust: number, javaScript: number, heap: number, systemCalls: number): Counts => ({
  'Rust steps': rust,
  'JavaScript steps': javaScript,
  'heap bytes': heap,
  'system calls': systemCalls,
});
const scaled = (counts: Counts, factor: number, base = countsOf(0, 0, 0, 0)) =>
  Object.fromEntries(meters.map((meter) => [meter, base[meter] + factor * counts[meter]])) as Counts;

/** Each thread has at least 333 things of each kind, so a function that visits those of one thread exceeds its slack. */
const operationRule: Rule = { factor: 1.3, slack: countsOf(200, 200, 16_384, 10), functionSlack: 150 };

/** For the work that recurs in every idle second. It is summed over all threads, which have at least 1,000 of each thing. */
const everySecondRule: Rule = { factor: 1.3, slack: countsOf(1000, 1000, 1 << 20, 100), functionSlack: 500 };

/** The exceptions, for each thing and second. A table must prove to its client that it is live (docs/internals/tables.md). */
const livenessCosts: Readonly<Record<string, Counts>> = {
  // Before a connection's heartbeat, each of its tables is checked.
  tables: countsOf(3, 0, 0, 0.05),
  // The node asks the topic's leaders twice a second where their logs end. That takes 142 steps in Rust and 132 in JavaScript.
  'topics with tables': countsOf(185, 170, 6000, 0.1),
};

/**
 * What one more thing may add to the mean of the idle seconds. Metrics visit every partition, topic and group every 5 s, and
 * retention every partition every 10 s.
 */
const upkeepCostMax = countsOf(60, 60, 4096, 0.2);

const [warmUpCount, operationSamplesCount] = [30, 24];
/** Every measurement of the idle seconds must include a run of retention. Otherwise a second attempt could miss its cost. */
const idleSamplesCount = 10;
/**
 * The pauses before a measurement that was too high is taken again. The setup leaves work behind, such as writing 6,000 replicas'
 * first records to their segments, which can outlast several measurements. A cost that has really grown is too high every time.
 */
const pausesMs = [1000, 2000, 4000, 8000, 16_000];

interface Check {
  readonly name: string;
  readonly alone: Cost;
  take(): Promise<readonly Sample[]>;
  /** Returns the cost that the samples show, and how it breaks the rules. `kinds` are the idle things so far. */
  judge(samples: readonly Sample[], kinds: readonly string[]): { readonly cost: Cost; readonly growth: readonly string[] };
}

/**
 * How often a thread wakes for one operation depends on scheduling, so the reference is the median and not the quartile. On a
 * busy machine an operation can take so long that every sample has a tick of the quorum. The reference therefore also gets what
 * the nodes do in that time when they are idle and alone.
 */
async function operationCheck(meter: StepMeter, pids: readonly number[], name: string, run: () => Promise<unknown>, idle: Cost) {
  let seconds: number[] = [];
  const take = () => {
    seconds = [];
    return meter.sample(pids, operationSamplesCount, async () => {
      const startMs = performance.now();
      await run();
      // The work that follows a response must finish too.
      await sleep(2);
      seconds.push((performance.now() - startMs) / 1000);
    });
  };
  const alone = costOf(meter.sites, await take(), median);
  const judge: Check['judge'] = (samples) => {
    const cost = costOf(meter.sites, samples, lowerQuartile);
    return { cost, growth: findGrowth(addCost(alone, idle, median(seconds)), cost, operationRule) };
  };
  return { name, alone, take, judge };
}

async function idleCheck(meter: StepMeter, pids: readonly number[]) {
  const take = () => meter.sample(pids, idleSamplesCount, () => sleep(1000));
  const first = await take();
  const alone = costOf(meter.sites, first, median);
  const means = [costOf(meter.sites, first, mean)];
  const judge: Check['judge'] = (samples, kinds) => {
    const livenessOf = (kind = '') => livenessCosts[kind] ?? countsOf(0, 0, 0, 0);
    const slack = kinds.reduce((all, kind) => scaled(livenessOf(kind), idleCount, all), everySecondRule.slack);
    const functionSlack = everySecondRule.functionSlack + sum(kinds.map((kind) => idleCount * livenessOf(kind)['Rust steps']));
    const cost = costOf(meter.sites, samples, lowerQuartile);
    const growth = findGrowth(alone, cost, { ...everySecondRule, slack, functionSlack });
    const [before, after] = [means[kinds.length - 1] as Cost, costOf(meter.sites, samples, mean)];
    means[kinds.length] = after;
    const upkeepSlack = scaled(scaled(upkeepCostMax, 1, livenessOf(kinds.at(-1))), idleCount);
    const upkeep = findGrowth(before, after, { factor: 1.3, slack: upkeepSlack, functionSlack: Number.POSITIVE_INFINITY });
    return {
      cost,
      growth: upkeep.length === 0 ? growth : [...growth, 'on average, compared with the previous kind:', ...upkeep],
    };
  };
  return { name: 'idle second', alone, take, judge };
}

async function measure({ name, take, judge }: Check, kinds: readonly string[]) {
  for (const pauseMs of pausesMs) {
    const verdict = judge(await take(), kinds);
    if (verdict.growth.length === 0) return verdict;
    console.log([`${name} is too high, and is measured again in ${pauseMs} ms`, ...verdict.growth].join('\n  '));
    await sleep(pauseMs);
  }
  return judge(await take(), kinds);
}

const totalsOf = (cost: Cost) => meters.map((meter) => Math.round(sum(cost[meter].values())));

async function countAll(meter: StepMeter, cluster: SecuredCluster) {
  const [workloads, { pid: pids }] = [await Workloads.start(cluster), cluster.processes];
  const operations = Object.entries(await workloads.operations());
  for (const [, run] of operations) for (let count = 0; count < warmUpCount; count++) await run();
  const idle = await idleCheck(meter, pids);
  const checks: Check[] = [];
  for (const [name, run] of operations) checks.push(await operationCheck(meter, pids, name, run, idle.alone));
  checks.push(idle);
  // A broken meter must not look like a cost that does not grow. The nodes' timers need all four.
  const unused = meters.filter((each) => sum(idle.alone[each].values()) < 100);
  if (unused.length > 0) throw new Error(`no ${unused.join(' or ')} were counted: check the meters in bench/counts/idle`);
  const print = (title: string, rows: readonly (readonly unknown[])[]) =>
    console.log(`${columnsOf([[title.padEnd(40), ...meters], ...rows].map((row) => row.map(String)))}\n`);
  print(
    'alone',
    checks.map(({ name, alone }) => [name, ...totalsOf(alone)]),
  );

  const [kinds, failures] = [[] as string[], [] as string[]];
  for (const [kind, add] of Object.entries(workloads.idleThings)) {
    await add();
    kinds.push(kind);
    const [beside, rows] = [`beside ${idleCount} idle ${kind}`, [] as unknown[][]];
    for (const check of checks) {
      const { cost, growth } = await measure(check, kinds);
      rows.push([check.name, ...totalsOf(cost)]);
      if (growth.length > 0) failures.push([`GREW: ${check.name}, ${beside}`, ...growth].join('\n  '));
    }
    print(beside, rows);
    if (failures.length > 0) break;
  }
  return { runCount: kinds.length * checks.length, failures };
}

const directory = mkdtempSync(join(tmpdir(), 'millrace-idle-'));
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }));
const meter = new StepMeter(directory);
const cluster = await SecuredCluster.start(directory, { v8: [], broker: nodeOptions });
const { runCount, failures } = await countAll(meter, cluster).finally(() => cluster.processes.kill());
console.log([...failures, `${runCount} run, ${failures.length} failed`].join('\n'));
// The clients would keep trying to reconnect.
process.exit(failures.length === 0 ? 0 : 1);
