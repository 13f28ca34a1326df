import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { expect, vi } from 'vitest';
import { ProcessCluster } from '../cluster-process.mjs';
import { newDirectory } from '../directory.js';
import { KafkaSocket } from './socket.js';

export const untilSettled = { timeout: 40_000, interval: 20 };

/** Retries a check until it passes. Unlike `expect.poll`, it also works in hooks. */
export const eventually = (check: () => Promise<void>) => vi.waitFor(check, untilSettled);

/** Starts three nodes, each in its own rack, whose classic groups rebalance without the initial delay. */
export function startInRacks(directory: string, options: readonly string[]): Promise<ProcessCluster> {
  return ProcessCluster.start(directory, {
    options: ['--group-initial-rebalance-delay-ms', '0', ...options],
    optionsOf: (nodeId) => ['--rack', `rack-${nodeId}`],
  });
}

/** Three real nodes, each in its own rack, that a test inspects and changes with raw Kafka requests. */
export class KafkaCluster {
  readonly processes: ProcessCluster;
  /** One connection to each running node. */
  readonly #sockets = new Map<number, KafkaSocket>();
  #markersCount = 0;

  private constructor(processes: ProcessCluster) {
    this.processes = processes;
  }

  static async start(options: readonly string[] = []): Promise<KafkaCluster> {
    return KafkaCluster.connect(await startInRacks(await newDirectory(), options));
  }

  static async connect(processes: ProcessCluster): Promise<KafkaCluster> {
    const cluster = new KafkaCluster(processes);
    for (const nodeId of processes.nodeIds) await cluster.#connect(nodeId);
    await cluster.#untilAllListed();
    return cluster;
  }

  async #connect(nodeId: number): Promise<void> {
    this.#sockets.set(nodeId, await KafkaSocket.open(this.addressOf(nodeId)));
  }

  /** Replaces the connection to a node. */
  async reconnect(nodeId: number): Promise<void> {
    this.socket(nodeId).close();
    await this.#connect(nodeId);
  }

  async #untilAllListed(): Promise<void> {
    for (const nodeId of this.running)
      await eventually(async () => {
        // A node that has lost the quorum disconnects its Kafka clients.
        if (this.socket(nodeId).isClosed) await this.#connect(nodeId);
        expect((await this.metadataOf(nodeId, [])).brokers).toHaveLength(this.running.length);
      });
  }

  get running(): readonly number[] {
    return [...this.#sockets.keys()];
  }

  get #anyNode(): number {
    return Math.min(...this.running);
  }

  addressOf(nodeId: number): string {
    return this.processes.addressesOf(nodeId).kafka;
  }

  socket(nodeId: number): KafkaSocket {
    const socket = this.#sockets.get(nodeId);
    if (socket === undefined) throw new Error(`node ${nodeId} is not running`);
    return socket;
  }

  request<Request extends Fields, Response extends Fields>(
    nodeId: number,
    api: Api<number, Request, Response>,
    value: Encodable<Request>,
    version = api.served[1],
  ): Promise<Decoded<Response>> {
    return this.socket(nodeId).request(api, version, value);
  }

  metadataOf(nodeId: number, names: readonly string[]) {
    return this.request(nodeId, metadata, { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false });
  }

  /** Partition 0 of a topic, as one node reports it. */
  async partitionOf(topic: string, nodeId = this.#anyNode) {
    return (await this.metadataOf(nodeId, [topic])).topics[0]?.partitions[0];
  }

  /** Waits until every running node reports these fields for partition 0 of the topic. */
  async untilPartition(topic: string, expected: object): Promise<void> {
    for (const nodeId of this.running)
      await eventually(async () => expect(await this.partitionOf(topic, nodeId)).toMatchObject(expected));
  }

  /** Creates a topic with one partition, led by the first replica, and waits until every running node knows it. */
  async createTopic(name: string, replicas: readonly number[], configs: Readonly<Record<string, string>> = {}) {
    const topic = {
      name,
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ partitionIndex: 0, brokerIds: replicas }],
      configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
    };
    const [created] = (await this.request(this.#anyNode, createTopics, { topics: [topic] })).topics;
    if (created?.errorCode !== 0) throw new Error(`could not create ${name}: ${created?.errorMessage}`);
    await this.untilPartition(name, { leaderId: replicas[0] });
    return created;
  }

  /**
   * Waits until every running node has applied all metadata changes so far. They apply changes in order, so one more shows it.
   */
  async untilMetadataApplied(): Promise<void> {
    this.#markersCount += 1;
    await this.createTopic(`marker-${this.#markersCount}`, [this.#anyNode]);
  }

  async coordinatorOf(groupId: string, nodeId = this.#anyNode): Promise<number | undefined> {
    const { coordinators } = await this.request(nodeId, findCoordinator, { coordinatorKeys: [groupId] });
    return coordinators[0]?.nodeId;
  }

  /** Returns a group ID that starts with the prefix and that the node coordinates. */
  async groupCoordinatedBy(nodeId: number, prefix: string): Promise<string> {
    const coordinatorKeys = Array.from({ length: 100 }, (_, index) => `${prefix}-${index}`);
    const find = async () => {
      const { coordinators } = await this.request(nodeId, findCoordinator, { coordinatorKeys });
      return coordinators.find((each) => each.nodeId === nodeId)?.key ?? '';
    };
    await eventually(async () => expect(await find()).not.toBe(''));
    await this.untilMetadataApplied();
    return find();
  }

  async kill(nodeId: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.socket(nodeId).close();
    this.#sockets.delete(nodeId);
    await this.processes.node(nodeId).kill(signal);
  }

  async restart(nodeId: number, options: readonly string[] = []): Promise<void> {
    await this.processes.start(nodeId, { options });
    await this.#connect(nodeId);
    await this.#untilAllListed();
  }
}
