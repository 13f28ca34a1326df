import { join } from 'node:path';
import type { Cluster } from '../../harness/cluster.js';
import type { Fields } from '../../harness/measurement.js';
import { startMillraceCluster } from '../../harness/node.js';
import type { ScenarioContext } from '../../harness/scenario.js';
import { removeScratch } from '../../harness/scratch.js';
import { electPreferredLeaders, isFullyReplicated, partitionStatesAt } from '../../load/cluster/admin.js';
import { until } from '../../load/cluster/until.js';
import { startKafkaCluster } from '../../peers/kafka.js';

export type ClusterCase = (clusters: Clusters) => Promise<Fields>;

const settleSecondsMax = 180;

/** The two clusters that the cases share. Each starts when it is first needed. */
export class Clusters {
  readonly context: ScenarioContext;
  readonly jars: string;
  readonly #directory: string;
  #ours: Cluster | undefined;
  #kafka: Cluster | undefined;

  constructor(context: ScenarioContext, jars: string) {
    this.context = context;
    this.jars = jars;
    this.#directory = join(context.directory, 'clusters');
  }

  async ours(): Promise<Cluster> {
    this.#ours ??= await startMillraceCluster(join(this.#directory, 'ours'));
    return this.#ours;
  }

  async kafka(): Promise<Cluster> {
    this.#kafka ??= await startKafkaCluster(this.jars, join(this.#directory, 'kafka'));
    return this.#kafka;
  }

  async discard(): Promise<void> {
    await Promise.all([this.#ours?.kill(), this.#kafka?.kill()]);
    [this.#ours, this.#kafka] = [undefined, undefined];
    removeScratch(this.#directory);
  }
}

/** Polls until `obstacle` returns `undefined`, and throws the obstacle if that takes minutes. */
export async function waitFor(obstacle: Parameters<typeof until>[1]): Promise<void> {
  const remaining = await until(settleSecondsMax, obstacle);
  if (remaining !== undefined) throw new Error(`after ${settleSecondsMax} s, ${remaining}`);
}

/** Waits until every node reports all replicas in sync and the first replica as the leader, which spreads the leaders evenly. */
export function settle(cluster: Cluster): Promise<void> {
  return waitFor(async () => {
    for (const address of cluster.kafkaAddresses) {
      const partitions = await partitionStatesAt(address);
      const lacking = partitions.find((partition) => !isFullyReplicated(partition));
      if (lacking !== undefined) return `${lacking.name} is not fully replicated`;
      const moved = partitions.find(({ leader, replicas }) => leader !== replicas[0]);
      if (moved === undefined) continue;
      await electPreferredLeaders(address);
      return `${moved.name} is not led by its first replica`;
    }
    return undefined;
  });
}
