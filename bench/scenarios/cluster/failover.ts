// The longest gap between acknowledgements while a node fails. Several clients measure each fault at once.
// Kafka's gaps are set by its timeouts and vary little, so it gets fewer faults.

import assert from 'node:assert';
import { type Cluster, ofNode } from '../../harness/cluster.js';
import type { Fields, Numbers } from '../../harness/measurement.js';
import { sleep } from '../../harness/scenario.js';
import { AckGaps } from '../../load/cluster/ack-gaps.js';
import { quorumStateAt } from '../../load/cluster/admin.js';
import { monotonicMs, parseEvent } from '../../load/cluster/events.js';
import { installWorkloads, type Workload, WorkloadProcess, type WorkloadPrograms } from '../../load/cluster/workload.js';
import { createTopic, deleteTopic } from '../../load/kafka/topics.js';
import { type Clusters, settle, waitFor } from './clusters.js';

const clientSettings = {
  sdk: { library: 'sdk', producerConfig: {} },
  java: { library: 'java', producerConfig: {} },
  librdkafka: { library: 'librdkafka', producerConfig: {} },
  tuned: { library: 'librdkafka', producerConfig: { 'topic.metadata.refresh.interval.ms': '100' } },
} as const;

type ClientName = keyof typeof clientSettings;

const kafkaClients: readonly ClientName[] = ['java', 'librdkafka', 'tuned'];
const [partitions, recordsPerSecond] = [6, 500];
const clientSecondsMax = 900;
/** Time for the clients to find the leaders after they were moved back. */
const calmMs = 500;

interface Trial {
  readonly programs: Partial<WorkloadPrograms>;
  readonly clients: readonly ClientName[];
  readonly rounds: number;
}

export async function measureKill(clusters: Clusters): Promise<Fields> {
  const [rounds, kafkaRounds] = clusters.context.isQuick ? [1, 1] : [20, 3];
  const programs = await installWorkloads();
  const ours = await killControllers(await clusters.ours(), { programs, clients: ['sdk', ...kafkaClients], rounds });
  const kafka = await killControllers(await clusters.kafka(), { programs, clients: kafkaClients, rounds: kafkaRounds }, 'peer_');
  return { runs: rounds, ...ours, ...kafka };
}

/** In each round, kills the controller with `kill -9`, and starts it again once the gaps have been measured. */
export async function killControllers(cluster: Cluster, { programs, clients, rounds }: Trial, prefix = ''): Promise<Numbers> {
  const topic = `failover-${monotonicMs()}`;
  await createTopic(cluster.address, { name: topic, partitions, configs: {} });
  const producers = new Producers(
    programs,
    clients,
    Array.from({ length: partitions }, (_, partition) => ({ topic, partition })),
  );
  const gaps = new Map(clients.map((name) => [name, [] as number[]]));
  try {
    for (const name of clients) if (name !== 'sdk') await producers.start(name, cluster.kafkaAddresses);
    for (let round = 0; round < rounds; round++) {
      await settle(cluster);
      const { controller } = await quorumStateAt(ofNode(cluster.kafkaAddresses, 1));
      // The SDK uses one gateway at a time. Give it the worst case, in which that gateway fails too.
      const gateways = cluster.nodes.map(({ gatewayPort }) => `127.0.0.1:${gatewayPort}`);
      if (clients.includes('sdk')) await producers.start('sdk', [...new Set([ofNode(gateways, controller), ...gateways])]);
      await sleep(calmMs);
      await producers.served();
      producers.gaps.takeLongest();
      await cluster.server(controller).end('SIGKILL');
      await producers.served();
      const longest = producers.gaps.takeLongest();
      await cluster.restart(controller);
      for (const [name, runs] of gaps) runs.push(longest.get(name) ?? Number.NaN);
    }
  } finally {
    await producers.end();
  }
  await settle(cluster);
  await deleteTopic(cluster.address, topic);
  const numbers = [...gaps].map(([name, runs]) => ({
    [`${prefix}${name}_gap_ms`]: runs,
    [`${prefix}${name}_worst_gap_ms`]: Math.max(...runs),
  }));
  return Object.assign({ [`${prefix}sends_failed`]: producers.failedCount }, ...numbers);
}

/** One producer process per client, each writing to all the given partitions in turn. */
class Producers {
  readonly gaps: AckGaps;
  failedCount = 0;
  readonly #programs: Trial['programs'];
  readonly #partitions: Workload['partitions'];
  readonly #running = new Map<ClientName, WorkloadProcess>();
  #failure: string | undefined;

  constructor(programs: Trial['programs'], clients: readonly ClientName[], partitions: Workload['partitions']) {
    this.#programs = programs;
    this.#partitions = partitions;
    this.gaps = new AckGaps(clients, partitions.length);
  }

  /** Replaces the client's process if it has one. */
  async start(name: ClientName, addresses: readonly string[]): Promise<void> {
    await this.#running.get(name)?.end();
    const { library, producerConfig } = clientSettings[name];
    const load = { partitions: this.#partitions, rate: recordsPerSecond, secondsMax: clientSecondsMax, sizes: [100] };
    const started = new WorkloadProcess(
      this.#programs[library] ?? assert.fail(`${library} is not installed`),
      { name, addresses, ...load, consumes: false, producerConfig },
      {
        onLine: (line) => this.#onLine(line),
        onLog: () => undefined,
        onExit: (description) => {
          this.#failure = description;
        },
      },
    );
    this.#running.set(name, started);
  }

  /** Resolves once every partition has acknowledged, to every client, a record that was sent after this call. */
  async served(): Promise<void> {
    const sinceMs = monotonicMs();
    await waitFor(() => {
      const waiting = this.gaps.waitingSince(sinceMs);
      return waiting.length === 0 || this.#failure !== undefined ? undefined : `${waiting.join(' and ')} not served`;
    });
    if (this.#failure !== undefined) throw new Error(this.#failure);
  }

  async end(): Promise<void> {
    await Promise.all([...this.#running.values()].map((client) => client.end()));
  }

  #onLine(line: string): void {
    const event = parseEvent(line);
    if (event.kind === 'ack') this.gaps.record(event);
    else if (event.kind === 'fail') this.failedCount += 1;
    else this.#failure = line;
  }
}
