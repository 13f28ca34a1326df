import { randomUUID } from 'node:crypto';
import { freeSizeOf, untilFreed } from '../../harness/free-space.js';
import type { Numbers } from '../../harness/measurement.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../../harness/meters/usage.js';
import { interleave, perRun } from '../../harness/statistics.js';
import type { PersistentTool } from './java.js';
import { type Counts, type FullRun, Pace, type RunLength } from './pace.js';
import { perfProduce } from './perf-tools.js';
import { createTopic, deleteTopic, recordCounts } from './topics.js';
import { type Brokers, type BrokerVariant, meterUntilFlushed } from './variant.js';

/** One invocation of the producer tool, writing to a fresh topic. */
interface ProduceAttempt extends ResourceUsage {
  readonly recordCount: number;
  /** The rate after ramp-up, and the duration over which it was measured. */
  readonly recordsPerSecond: number;
  readonly steadySeconds: number;
  readonly p99Ms: number;
  /** CPU share of the client's busiest thread. */
  readonly busiestThreadShare: number;
}

export type ProduceRun = FullRun<ProduceAttempt>;

export interface ProduceLoad extends RunLength {
  /** One producer JVM, shared by all variants. */
  readonly producer: PersistentTool;
  /** A directory on each disk being measured. */
  readonly directories: readonly string[];
  readonly payloads: string;
  readonly partitions: number;
  /** Record count of each variant's first run, when its rate is still unknown. */
  readonly firstCount: number;
  readonly runs: number;
  /** Called just before a run to set up the state of the page cache. */
  prepare?(): void;
}

export type ProduceVariant = BrokerVariant<ProduceRun, Brokers>;

type Paces = ReadonlyMap<ProduceVariant, Pace>;

/** Warms up the JIT compilers of the brokers and the client, and calibrates each variant's rate. */
export async function warmUp(variants: readonly ProduceVariant[], load: ProduceLoad): Promise<Paces> {
  const paces = new Map<ProduceVariant, Pace>();
  for (const variant of variants)
    paces.set(variant, await Pace.calibrate(load, load.firstCount, (counts) => produceOnce(variant, load, counts)));
  return paces;
}

/**
 * Measures the variants in alternating runs, replacing any earlier runs, and verifies that every acknowledged record is
 * stored.
 */
export async function measureProduce(paces: Paces, load: ProduceLoad): Promise<void> {
  for (const { runs } of paces.keys()) runs.splice(0);
  const steps = [...paces].map(([variant, pace]) => async () => {
    variant.runs.push(await pace.fullRun((counts) => produceOnce(variant, load, counts)));
  });
  await interleave(steps, load.runs, (step) => step());
}

async function produceOnce(variant: ProduceVariant, load: ProduceLoad, { count, warmUpCount }: Counts): Promise<ProduceAttempt> {
  const { producer, directories, payloads, partitions } = load;
  const { address } = variant.broker;
  const topic = `produced-${variant.name}-${randomUUID()}`;
  await createTopic(address, { name: topic, partitions, configs: variant.configs });
  load.prepare?.();
  const { result, ...spent } = await meterUntilFlushed(variant.broker.pid, directories, () =>
    perfProduce(producer, { address, topic, count, warmUpCount, payloads }),
  );
  const stored = (await recordCounts(address, topic, partitions)).reduce((sum, one) => sum + one, 0);
  if (stored !== count) throw new Error(`${variant.name} acknowledged ${count} records but stores ${stored}`);
  await deleteTopic(address, topic);
  await untilFreed(() => freeSizeOf(directories));
  const { recordsPerSecond, p99Ms, busiestThreadShare } = result;
  const steadySeconds = (count - warmUpCount) / recordsPerSecond;
  return { ...spent, client: result, recordCount: count, recordsPerSecond, steadySeconds, p99Ms, busiestThreadShare };
}

const millions = ({ recordCount }: ProduceRun) => recordCount / 1e6;
export const cpuPerMillion = (run: ProduceRun) => serverSeconds(run) / millions(run);
export const processPerMillion = (run: ProduceRun) => run.server.cpuSeconds / millions(run);
export const rate = ({ recordsPerSecond }: ProduceRun) => recordsPerSecond;

export function numbersOf({ name, runs }: ProduceVariant): Numbers {
  return {
    [`${name}_records_per_s`]: perRun(runs, rate),
    [`${name}_krecords_per_s`]: perRun(runs, (run) => rate(run) / 1000),
    [`${name}_steady_s`]: perRun(runs, ({ steadySeconds }) => steadySeconds),
    [`${name}_runs_too_short`]: runs.reduce((sum, { tooShortCount }) => sum + tooShortCount, 0),
    [`${name}_cpu_per_million`]: perRun(runs, cpuPerMillion),
    ...usageNumbers(name, runs, 'million', millions),
    [`${name}_p99_ms`]: perRun(runs, ({ p99Ms }) => p99Ms),
    [`${name}_busiest_client_thread`]: perRun(runs, ({ busiestThreadShare }) => busiestThreadShare),
  };
}
