import type { Numbers } from '../figure.js';
import { sleep } from '../scenario.js';
import { byLap, takeTurns } from '../statistics.js';
import { serverSeconds, type Used, usedNumbers } from '../used.js';
import { perfProduce } from './perf-tools.js';
import { type Side, spentBy } from './side.js';
import { createTopic, deleteTopic, recordCounts } from './topics.js';

/** One run of the producer tool into a topic of its own. */
export interface ProduceLap extends Used {
  readonly recordCount: number;
  /** Behind the client's warm-up, and for how long that was. */
  readonly recordsPerSecond: number;
  readonly steadySeconds: number;
  readonly p99Ms: number;
  /** Of the client. */
  readonly busiestThreadShare: number;
}

export interface ProduceLoad {
  readonly jars: string;
  /** On the disk that is measured. */
  readonly directory: string;
  readonly payloads: string;
  readonly partitions: number;
  readonly properties?: Readonly<Record<string, string>>;
  /** The first run of each side, in which brokers compile. */
  readonly warmUpCount: number;
  /** Of which the client warms up for a third: it is a new one each time. */
  readonly lapSeconds: number;
  readonly countMax: number;
  readonly laps: number;
  /** Right before a lap: the state of memory that it is to find. */
  prepare?(): void;
}

export type ProduceSide = Side<ProduceLap>;

/**
 * Over many partitions, one record to each in turn. Batches are allocated whole: with more than the client's default of 16 KiB, two
 * thousand would not fit into its memory.
 */
export const spread = {
  'partitioner.class': 'org.apache.kafka.clients.producer.RoundRobinPartitioner',
  'batch.size': String(16 << 10),
} as const;

const settleMs = 1000;

/** By side, its newest rate: from it follows how many records its next lap has. */
type Rates = Map<ProduceSide, number>;

/**
 * Brokers compile for the first time, and so does each client: while it does, it sends a third of what it will. Laps that went by that rate would
 * be over before it is done, the sooner the quicker a side is. So a second, longer run tells the rate of its second half.
 */
export async function warmUp(sides: readonly ProduceSide[], load: ProduceLoad): Promise<Rates> {
  const rates: Rates = new Map();
  for (const side of sides) {
    const cold = await produceLap(side, load, load.warmUpCount, 0);
    const count = countOf(load, rate(cold) / 2);
    rates.set(side, rate(await produceLap(side, load, count, Math.floor(count / 2))));
  }
  return rates;
}

const countOf = ({ lapSeconds, countMax }: ProduceLoad, recordsPerSecond: number) =>
  Math.min(Math.ceil(recordsPerSecond * lapSeconds), countMax);

/**
 * Sides take turns, in place of the laps that they have; what was acknowledged has to be there. `others`: a lap of each of those who are
 * measured in another way, and take turns with them.
 */
export async function measureProduce(
  sides: readonly ProduceSide[],
  load: ProduceLoad,
  rates: Rates,
  others: readonly (() => Promise<void>)[] = [],
): Promise<void> {
  for (const { laps } of sides) laps.splice(0);
  const turns = sides.map((side) => async () => {
    const count = countOf(load, rates.get(side) ?? 0);
    const lap = await produceLap(side, load, count, Math.floor(count / 3));
    side.laps.push(lap);
    rates.set(side, rate(lap));
  });
  await takeTurns([...turns, ...others], load.laps, (turn) => turn());
}

async function produceLap(side: ProduceSide, load: ProduceLoad, count: number, warmUpCount: number): Promise<ProduceLap> {
  const { jars, directory, payloads, partitions, properties = {} } = load;
  const { address } = side.broker;
  const topic = `produced-${side.name}-${side.laps.length}-${count}`;
  await createTopic(address, { name: topic, partitions, configs: side.configs });
  load.prepare?.();
  const { result, ...spent } = await spentBy(side.broker.pid, directory, () =>
    perfProduce(jars, { address, topic, count, warmUpCount, payloads, properties }),
  );
  const stored = (await recordCounts(address, topic, partitions)).reduce((sum, one) => sum + one, 0);
  if (stored !== count) throw new Error(`${side.name} acknowledged ${count} records and has ${stored}`);
  await deleteTopic(address, topic);
  // Files go after the answer.
  await sleep(settleMs);
  const { recordsPerSecond, p99Ms, busiestThreadShare } = result;
  const steadySeconds = (count - warmUpCount) / recordsPerSecond;
  return { ...spent, client: result, recordCount: count, recordsPerSecond, steadySeconds, p99Ms, busiestThreadShare };
}

const millions = ({ recordCount }: ProduceLap) => recordCount / 1e6;
export const cpuPerMillion = (lap: ProduceLap) => serverSeconds(lap) / millions(lap);
export const processPerMillion = (lap: ProduceLap) => lap.server.cpuSeconds / millions(lap);
export const rate = ({ recordsPerSecond }: ProduceLap) => recordsPerSecond;

export function numbersOf({ name, laps }: ProduceSide): Numbers {
  return {
    [`${name}_records_per_s`]: byLap(laps, rate),
    [`${name}_krecords_per_s`]: byLap(laps, (lap) => rate(lap) / 1000),
    [`${name}_steady_s`]: byLap(laps, ({ steadySeconds }) => steadySeconds),
    [`${name}_cpu_per_million`]: byLap(laps, cpuPerMillion),
    ...usedNumbers(name, laps, 'million', millions),
    [`${name}_p99_ms`]: byLap(laps, ({ p99Ms }) => p99Ms),
    [`${name}_busiest_client_thread`]: byLap(laps, ({ busiestThreadShare }) => busiestThreadShare),
  };
}
