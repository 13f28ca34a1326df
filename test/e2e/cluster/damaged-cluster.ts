import { closeSync, openSync, readdirSync, readFileSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, text } from '@millrace/client';
import { fetch as kafkaFetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { expect } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, totalOf } from '../../support/metrics.js';

/** Repair must take less than a minute. */
export const patience = { timeout: 60_000, interval: 50 };

function overwrite(file: string, position: number, bytes: Uint8Array): void {
  const descriptor = openSync(file, 'r+');
  writeSync(descriptor, bytes, 0, bytes.length, position);
  closeSync(descriptor);
}

export function flip(file: string, position: number): void {
  overwrite(file, position, Uint8Array.of((readFileSync(file)[position] ?? 0) ^ 0x10));
}

/** Three nodes whose files a test damages. Every topic has one partition, which prefers node 1 as its leader. */
export class DamagedCluster {
  readonly nodes: ProcessCluster;
  readonly client: Client;
  /** Further options for the next start of any node. */
  readonly options: string[];
  readonly #topicIds = new Map<string, string>();
  readonly #acknowledged = new Map<string, string[]>();

  static async start(common: readonly string[] = []): Promise<DamagedCluster> {
    const options: string[] = [];
    const settings = { options: ['--journal', '4MiB', ...common], optionsOf: () => options };
    const nodes = await ProcessCluster.start(await newDirectory(), settings);
    return new DamagedCluster(nodes, await connect(nodes.gateways), options);
  }

  private constructor(nodes: ProcessCluster, client: Client, options: string[]) {
    this.nodes = nodes;
    this.client = client;
    this.options = options;
  }

  async createTopic(topic: string, configs: Readonly<Record<string, string>> = {}, brokerIds = [1, 2, 3]): Promise<void> {
    const socket = await KafkaSocket.open(this.nodes.addressesOf(1).kafka);
    const placement = { numPartitions: -1, replicationFactor: -1, assignments: [{ partitionIndex: 0, brokerIds }] };
    const topics = [{ name: topic, ...placement, configs: Object.entries(configs).map(([name, value]) => ({ name, value })) }];
    const [created] = (await socket.request(createTopics, 7, { topics, timeoutMs: 60_000 })).topics;
    socket.socket.destroy();
    expect(created?.errorCode).toBe(0);
    this.#topicIds.set(topic, created?.topicId ?? '');
    this.#acknowledged.set(topic, []);
  }

  /** Writes batches of one record each, and waits until every running replica has them in its segments. */
  async write(topic: string, count: number, valueSize = 1000): Promise<void> {
    const values = this.#acknowledged.get(topic) ?? [];
    const producer = this.client.producer({ maxBatchSize: valueSize + 200 });
    const added = Array.from({ length: count }, (_, index) => `${values.length + index}`.padEnd(valueSize, '.'));
    await Promise.all(added.map((value) => producer.send({ topic, value })));
    await producer.close();
    values.push(...added);
    for (const nodeId of (await this.partition(topic)).inSyncReplicas)
      await expect.poll(() => this.logOf(nodeId, topic).includes(added.at(-1) ?? ''), patience).toBe(true);
  }

  async partition(topic: string) {
    const [partition] = (await this.client.admin.describeTopic(topic)).partitions;
    if (partition === undefined) throw new Error(`${topic} has no partition`);
    return partition;
  }

  directoryOf(nodeId: number, topic: string): string {
    return join(this.nodes.dataOf(nodeId), 'topics', `${this.#topicIds.get(topic)}-0`);
  }

  /** The replica's files that are not empty, in offset order. */
  filesOf(nodeId: number, topic: string, suffix = '.log'): readonly string[] {
    const directory = this.directoryOf(nodeId, topic);
    const paths = readdirSync(directory).flatMap((name) => (name.endsWith(suffix) ? join(directory, name) : []));
    return paths.filter((path) => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 0).sort();
  }

  firstSegmentOf(nodeId: number, topic: string): string {
    return this.filesOf(nodeId, topic)[0] ?? '';
  }

  logOf(nodeId: number, topic: string): Buffer {
    return Buffer.concat(this.filesOf(nodeId, topic).map((path) => readFileSync(path)));
  }

  async metric(nodeId: number, name: string): Promise<number> {
    return totalOf(`millrace_${name}`, await metricsOf(this.nodes.node(nodeId).url));
  }

  /** Runs a `millrace cluster` command. */
  command(...args: readonly string[]) {
    return commandsAt(this.nodes.node(2).gateway).run(['cluster', ...args]);
  }

  async untilInSync(topic: string): Promise<void> {
    await expect.poll(async () => (await this.partition(topic)).inSyncReplicas.length, patience).toBe(3);
  }

  /** Expects that every replica gets exactly these bytes, and that a consumer reads all that was acknowledged. */
  async expectHealed(topic: string, log: Buffer): Promise<void> {
    for (const nodeId of this.nodes.nodeIds)
      await expect
        .poll(() => this.logOf(nodeId, topic).equals(log), { ...patience, message: `${topic} on node ${nodeId}` })
        .toBe(true);
    await this.untilInSync(topic);
    await this.expectAllRead(topic);
  }

  async expectAllRead(topic: string, client = this.client): Promise<void> {
    const [expected, values] = [this.#acknowledged.get(topic) ?? [], [] as unknown[]];
    for await (const { value } of client.consumer({
      topics: [topic],
      from: 'beginning',
      valueDeserializer: text.deserialize,
    }))
      if (values.push(value) === expected.length) break;
    expect(values).toEqual(expected);
  }

  /** Restarts the node, so that it has no batch in memory, and makes it the leader of the topics that prefer it. */
  async restart(nodeId: number, whileDown: () => void = () => undefined): Promise<void> {
    await this.nodes.node(nodeId).kill('SIGTERM');
    whileDown();
    await this.nodes.start(nodeId);
    for (const topic of this.#topicIds.keys()) await this.untilInSync(topic);
    await this.client.admin.electLeaders();
  }

  /** Fetches with the Kafka protocol from node 1, and returns the error code and the batches. */
  async fetch(topic: string, fetchOffset: number) {
    const socket = await KafkaSocket.open(this.nodes.addressesOf(1).kafka);
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] }];
    const { responses } = await socket.request(kafkaFetch, 12, { maxWaitMs: 5000, minBytes: 1, topics });
    socket.socket.destroy();
    const { errorCode, records } = responses[0]?.partitions[0] ?? {};
    return { errorCode, batches: Buffer.from(records ?? []) };
  }
}
