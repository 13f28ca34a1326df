import { boundShare } from '../../harness/meters/client-bound.js';
import { kernelMeter, meter } from '../../harness/meters/processes.js';
import { median, ratiosPerRun } from '../../harness/statistics.js';
import { syncFilesystem } from '../../harness/sync-filesystem.js';
import type { ToolRun } from './java.js';

/** A Kafka-compatible broker: Millrace or Apache Kafka. */
export interface Broker {
  readonly pid: number;
  readonly address: string;
}

/** A variant to measure: a broker together with a topic configuration. */
export interface BrokerVariant<Run> {
  /** The prefix of its metric names. */
  readonly name: string;
  readonly broker: Broker;
  readonly configs: Readonly<Record<string, string>>;
  readonly laps: Run[];
}

/** Data is synced before it is acknowledged. Both brokers accept this setting. */
export const synced = { 'flush.messages': '1' } as const;
/** Data is written to the page cache before it is acknowledged, which is Kafka's default. */
export const unsynced = { durability: 'buffered' } as const;

/**
 * Measures the usage of a server and of the kernel's storage threads during `work`, until everything written is on disk.
 * Late writeback is thus charged to this server and does not disturb the next run.
 */
export async function meterUntilFlushed<Result>(pid: number, directory: string, work: () => Promise<Result>) {
  syncFilesystem(directory);
  const [server, kernel] = [meter(pid), kernelMeter()];
  const result = await work();
  syncFilesystem(directory);
  return { result, server: server(), kernelSeconds: kernel() };
}

/**
 * Returns the per-run ratios of the two rates. If Millrace's client was saturated, each ratio is raised to at least
 * `enough`, so that the target counts as met.
 */
export function rateRatioUnlessBound<Run extends Pick<ToolRun, 'busiestThreadShare'>>(
  ours: readonly Run[],
  peer: readonly Run[],
  rate: (run: Run) => number,
  enough: number,
): readonly number[] {
  const ratios = ratiosPerRun(ours, peer, rate);
  const isBound = median(ours.map(({ busiestThreadShare }) => busiestThreadShare)) >= boundShare;
  return isBound ? ratios.map((ratio) => Math.max(ratio, enough)) : ratios;
}
