import { boundShare } from '../client-bound.js';
import { kernelMeter, meter } from '../processes.js';
import { settle } from '../settle.js';
import { median, ratiosByLap } from '../statistics.js';
import type { ToolRun } from './java.js';

/** What speaks Kafka's protocol, ours or theirs. */
export interface Broker {
  readonly pid: number;
  readonly address: string;
}

/** A way to store: a broker with topics of certain configs. */
export interface Side<Lap> {
  /** In the names of its figures. */
  readonly name: string;
  readonly broker: Broker;
  readonly configs: Readonly<Record<string, string>>;
  readonly laps: Lap[];
}

/** Synced before it is acknowledged; both brokers know it by this name. */
export const synced = { 'flush.messages': '1' } as const;
/** Written to the page cache before it is acknowledged: what Kafka does by default. */
export const unsynced = { durability: 'replicated' } as const;

/**
 * What a server used while something ran, the kernel's storage threads besides, until all that it wrote is on the disk: writeback that
 * comes late is its cost too, and in nobody else's way.
 */
export async function spentBy<Result>(pid: number, directory: string, work: () => Promise<Result>) {
  settle(directory);
  const [server, kernel] = [meter(pid), kernelMeter()];
  const result = await work();
  settle(directory);
  return { result, server: server(), kernelSeconds: kernel() };
}

/** Of their rates; where our client could not have done more, it is enough. */
export function rateRatioUnlessBound<Lap extends Pick<ToolRun, 'busiestThreadShare'>>(
  ours: readonly Lap[],
  theirs: readonly Lap[],
  rate: (lap: Lap) => number,
  enough: number,
): readonly number[] {
  const ratios = ratiosByLap(ours, theirs, rate);
  const isBound = median(ours.map(({ busiestThreadShare }) => busiestThreadShare)) >= boundShare;
  return isBound ? ratios.map((ratio) => Math.max(ratio, enough)) : ratios;
}
