// Starts Millrace and Apache Kafka for the scenarios that both `npm run bench` and `npm run qualify` run.
//
// The bench uses one directory, 8 partitions and both brokers' default settings, so that its results stay comparable with the
// baselines. On a host with 64 cores and 4 drives, that would leave three drives and most shards idle. `npm run qualify` therefore
// passes a `HostSetup`, which fits both brokers to the host.

import { join } from 'node:path';
import { type KafkaBroker, kafkaJars, startKafkaFromJars } from '../peers/kafka.js';
import { isAvailable, type Peer } from '../peers/outcome.js';
import { type MillraceNode, startMillrace } from './node.js';

export interface HostSetup {
  /** An empty directory on each drive. Both brokers use all of them. */
  readonly directories: readonly string[];
  /** The path of Millrace's hardware profile. */
  readonly profile: string;
  readonly partitions: number;
  readonly kafka: { readonly heapGib: number; readonly ioThreads: number; readonly networkThreads: number };
  /** A produce run lasts this long, unless it reaches `runSizeMax` bytes of records first. */
  readonly runSeconds: number;
  readonly runSizeMax: number;
}

/** The part of a `ScenarioContext` that says where and how the brokers run. */
interface Context {
  readonly directory: string;
  readonly cache: string;
  readonly host: HostSetup | undefined;
}

export const defaultPartitions = 8;

export const directoriesOf = ({ host, directory }: Context) => host?.directories ?? [directory];
export const partitionsOf = ({ host }: Context) => host?.partitions ?? defaultPartitions;

/** The bytes of records in each topic that `kafka-consume` reads. */
export const consumedSizeOf = ({ isQuick }: { readonly isQuick: boolean }) => (isQuick ? 96 << 20 : 3 * 2 ** 30);

export function startMillraceFor(context: Context, ...options: string[]): Promise<MillraceNode> {
  const data = directoriesOf(context).map((directory) => join(directory, 'data'));
  return startMillrace(data.join(','), ...(context.host === undefined ? [] : ['--profile', context.host.profile]), ...options);
}

export async function startKafkaFor({ cache, directory, host }: Context): Promise<Peer<KafkaBroker>> {
  const jars = kafkaJars(cache);
  if (!isAvailable(jars)) return jars;
  const home = join(directory, 'kafka');
  if (host === undefined) return startKafkaFromJars(jars.value, home);
  const { heapGib, ioThreads, networkThreads } = host.kafka;
  const properties = `num.io.threads=${ioThreads}\nnum.network.threads=${networkThreads}\n`;
  const logDirs = host.directories.map((drive) => join(drive, 'kafka-logs'));
  return startKafkaFromJars(jars.value, home, properties, undefined, { logDirs, heapGib });
}
