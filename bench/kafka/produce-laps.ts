import { randomUUID } from 'node:crypto';
import type { Numbers } from '../figure.js';
import { freeSizeOf, untilFreed } from '../free-space.js';
import { byLap, takeTurns } from '../statistics.js';
import { serverSeconds, type Used, usedNumbers } from '../used.js';
import type { LastingTool } from './java.js';
import { type Counts, type LapLength, Pace, type Whole } from './pace.js';
import { perfProduce } from './perf-tools.js';
import { type Side, spentBy } from './side.js';
import { createTopic, deleteTopic, recordCounts } from './topics.js';

/** One run of the producer tool into a topic of its own. */
interface ProduceRun extends Used {
  readonly recordCount: number;
  /** Behind its run-up, and for how long that was. */
  readonly recordsPerSecond: number;
  readonly steadySeconds: number;
  readonly p99Ms: number;
  /** Of the client. */
  readonly busiestThreadShare: number;
}

export type ProduceLap = Whole<ProduceRun>;

export interface ProduceLoad extends LapLength {
  /** The same for all sides. */
  readonly producer: LastingTool;
  /** On the disk that is measured. */
  readonly directory: string;
  readonly payloads: string;
  readonly partitions: number;
  readonly properties?: Readonly<Record<string, string>>;
  /** The first run of each side, of whose rate nothing is known. */
  readonly firstCount: number;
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

type Paces = ReadonlyMap<ProduceSide, Pace>;

/** Brokers and client compile. */
export async function warmUp(sides: readonly ProduceSide[], load: ProduceLoad): Promise<Paces> {
  const paces = new Map<ProduceSide, Pace>();
  for (const side of sides) paces.set(side, await Pace.found(load, load.firstCount, (counts) => produceLap(side, load, counts)));
  return paces;
}

/**
 * Sides take turns, in place of the laps that they have; what was acknowledged has to be there. `others`: a lap of each of those who are
 * measured in another way, and take turns with them.
 */
export async function measureProduce(
  paces: Paces,
  load: ProduceLoad,
  others: readonly (() => Promise<void>)[] = [],
): Promise<void> {
  for (const { laps } of paces.keys()) laps.splice(0);
  const turns = [...paces].map(([side, pace]) => async () => {
    side.laps.push(await pace.wholeLap((counts) => produceLap(side, load, counts)));
  });
  await takeTurns([...turns, ...others], load.laps, (turn) => turn());
}

async function produceLap(side: ProduceSide, load: ProduceLoad, { count, warmUpCount }: Counts): Promise<ProduceRun> {
  const { producer, directory, payloads, partitions, properties = {} } = load;
  const { address } = side.broker;
  const topic = `produced-${side.name}-${randomUUID()}`;
  await createTopic(address, { name: topic, partitions, configs: side.configs });
  load.prepare?.();
  const { result, ...spent } = await spentBy(side.broker.pid, directory, () =>
    perfProduce(producer, { address, topic, count, warmUpCount, payloads, properties }),
  );
  const stored = (await recordCounts(address, topic, partitions)).reduce((sum, one) => sum + one, 0);
  if (stored !== count) throw new Error(`${side.name} acknowledged ${count} records and has ${stored}`);
  await deleteTopic(address, topic);
  await untilFreed(() => freeSizeOf(directory));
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
    [`${name}_laps_too_short`]: laps.reduce((sum, { tooShortCount }) => sum + tooShortCount, 0),
    [`${name}_cpu_per_million`]: byLap(laps, cpuPerMillion),
    ...usedNumbers(name, laps, 'million', millions),
    [`${name}_p99_ms`]: byLap(laps, ({ p99Ms }) => p99Ms),
    [`${name}_busiest_client_thread`]: byLap(laps, ({ busiestThreadShare }) => busiestThreadShare),
  };
}
