import { kernelMeter, meter, type Pids } from '../../harness/meters/processes.js';
import { syncFilesystem } from '../../harness/sync-filesystem.js';

/** A Kafka-compatible broker: Millrace or Apache Kafka. */
export interface Broker {
  readonly pid: number;
  readonly address: string;
}

/** A broker or a whole cluster. The addresses of a cluster's nodes are separated by commas. */
export interface Brokers {
  readonly pid: Pids;
  readonly address: string;
}

/** A variant to measure: a broker together with a topic configuration. */
export interface BrokerVariant<Run, Server = Broker> {
  /** The prefix of its metric names. */
  readonly name: string;
  readonly broker: Server;
  readonly configs: Readonly<Record<string, string>>;
  readonly runs: Run[];
}

/** Data is synced before it is acknowledged. Both brokers accept this setting. */
export const synced = { 'flush.messages': '1' } as const;
/** Data is written to the page cache before it is acknowledged, which is Kafka's default. */
export const unsynced = { durability: 'buffered' } as const;

/**
 * Measures the usage of a server and of the kernel's storage threads during `work`, until everything written is on disk.
 * Late writeback is thus charged to this server and does not disturb the next run.
 */
export async function meterUntilFlushed<Result>(pid: Pids, directories: string | readonly string[], work: () => Promise<Result>) {
  syncFilesystem(directories);
  const [server, kernel] = [meter(pid), kernelMeter()];
  const result = await work();
  syncFilesystem(directories);
  return { result, server: server(), kernelSeconds: kernel() };
}
