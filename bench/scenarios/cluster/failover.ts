// The longest gap between acknowledgements while a node fails. Several clients measure each fault at once.
// Kafka's gaps are set by its timeouts and vary little, so it gets fewer faults.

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
const recordsPerSecond = 500;
const clientSecondsMax = 900;
/** Time for the clients to find the leaders after they were moved back. */
const calmMs = 500;

/** Injects a fault. It may return a function that heals the fault, which is called once the gaps have been measured. */
type Fault = (cluster: Cluster, controller: number) => Promise<(() => unknown) | undefined>;

interface Trial {
  readonly fault: Fault;
  readonly clients: readonly ClientName[];
  readonly partitions: number;
  readonly rounds: number;
}

export async function measureKill(clusters: Clusters, size: Pick<Trial, 'partitions' | 'rounds'>): Promise<Fields> {
  const fault: Fault = async (cluster, controller) => {
    await cluster.server(controller).end('SIGKILL');
    return () => cluster.restart(controller);
  };
  return compare(clusters, { fault, clients: kafkaClients, ...size }, 3);
}

async function compare(clusters: Clusters, full: Trial, kafkaRounds: number): Promise<Numbers> {
  const trial = clusters.context.isQuick ? { ...full, partitions: Math.min(full.partitions, 30), rounds: 1 } : full;
  const ours = await runTrial(await clusters.ours(), { ...trial, clients: ['sdk', ...trial.clients] }, '');
  const rounds = Math.min(kafkaRounds, trial.rounds);
  const kafka = await runTrial(await clusters.kafka(), { ...trial, rounds }, 'peer_');
  return { runs: trial.rounds, ...ours, ...kafka };
}

async function runTrial(cluster: Cluster, { fault, clients, partitions, rounds }: Trial, prefix: string): Promise<Numbers> {
  const topic = `failover-${monotonicMs()}`;
  await createTopic(cluster.address, { name: topic, partitions, configs: {} });
  const producers = new Producers(
    await installWorkloads(),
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
      const heal = await fault(cluster, controller);
      await producers.served();
      const longest = producers.gaps.takeLongest();
      await heal?.();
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
  readonly #programs: WorkloadPrograms;
  readonly #partitions: Workload['partitions'];
  readonly #running = new Map<ClientName, WorkloadProcess>();
  #failure: string | undefined;

  constructor(programs: WorkloadPrograms, clients: readonly ClientName[], partitions: Workload['partitions']) {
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
      this.#programs[library],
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
