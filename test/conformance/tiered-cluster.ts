import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { TopicId } from '@millrace/protocol/ids';
import { fetch as kafkaFetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { expect, vi } from 'vitest';
import type { Entry } from '../../ts/services/tiering/catalog.js';
import { recordsIn } from '../support/gateway/transactional-batches.js';
import { eventually, KafkaCluster } from '../support/kafka/cluster.js';
import { metricsOf, totalOf } from '../support/metrics.js';
import { killAll } from '../support/node-process.mjs';
import { keysOf, startS3, type TestS3 } from '../support/s3/server.js';

export const asText = { valueDeserializer: text.deserialize };
export const firstTimestamp = Date.now() - 3_600_000;

/** The values that `fill` writes at these offsets. */
export function valuesOf(from: number, until: number, tag = ''): string[] {
  return Array.from({ length: until - from }, (_, index) => `${tag}${from + index}`.padEnd(100, '.'));
}

/** Three nodes with tiered storage, which reach a real S3 server through its fault proxy. Topics have one partition. */
export class TieredCluster {
  readonly s3: TestS3;
  readonly kafka: KafkaCluster;
  readonly sdk: Client;
  readonly #topicIds = new Map<string, TopicId>();

  private constructor(s3: TestS3, kafka: KafkaCluster, sdk: Client) {
    this.s3 = s3;
    this.kafka = kafka;
    this.sdk = sdk;
  }

  static async start(): Promise<TieredCluster> {
    const s3 = await startS3();
    for (const [name, value] of Object.entries(s3.env)) vi.stubEnv(name, value);
    const kafka = await KafkaCluster.start([
      ...['--remote-storage', s3.urlOf('cluster'), '--remote-storage-endpoint', s3.proxy.endpoint],
      ...[
        '--remote-log-manager-task-interval-ms',
        '100',
        '--remote-storage-cache',
        '32MiB',
        '--auto-leader-rebalance-enable=false',
      ],
      ...['--offsets-topic-num-partitions', '1', '--transaction-state-log-num-partitions', '1'],
    ]);
    return new TieredCluster(s3, kafka, await connect(kafka.processes.gateways));
  }

  async stop(): Promise<void> {
    await this.sdk.destroy();
    killAll();
    await this.s3.stop();
    vi.unstubAllEnvs();
  }

  idOf(topic: string): TopicId {
    return this.#topicIds.get(topic) ?? expect.fail(`${topic} was not created`);
  }

  /** By default a segment has three of the batches that `fill` writes, and only the active segment stays on disk. */
  async createTopic(topic: string, replicas = [1, 2, 3], configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const tiered = { 'remote.storage.enable': 'true', 'segment.bytes': '4000', 'local.retention.bytes': '0', ...configs };
    this.#topicIds.set(topic, (await this.kafka.createTopic(topic, replicas, tiered)).topicId);
  }

  /** Writes batches of ten records, whose timestamps are 10 ms apart. */
  async fill(topic: string, from: number, until: number, tag = ''): Promise<void> {
    const producer = this.sdk.producer();
    for (let base = from; base < until; base += 10) {
      const send = (value: string, index: number) =>
        producer.send({ topic, value, timestamp: firstTimestamp + 10 * (base + index) });
      await Promise.all(valuesOf(base, base + 10, tag).map(send));
    }
    await producer.close();
  }

  async usageOf(topic: string) {
    return (await this.sdk.admin.describeTopic(topic)).usage[0];
  }

  /** Waits until the leader reads all offsets below this one from the bucket. */
  untilRemote(topic: string, offset: number): Promise<void> {
    return eventually(async () => expect((await this.usageOf(topic))?.tiering?.localStartOffset).toBeGreaterThanOrEqual(offset));
  }

  async read(topic: string, client = this.sdk, options: object = {}): Promise<(string | null)[]> {
    const values = [];
    for await (const { value } of read(client, { ...asText, topic, partition: 0, from: 'beginning', ...options }))
      values.push(value);
    return values;
  }

  fetchRequestOf(topic: string, fetchOffset: number) {
    return { topicId: this.idOf(topic), partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] };
  }

  /** One Kafka fetch. The result is that of the response's first partition. */
  async fetch(nodeId: number, topic: string, offset: number, fields: object = {}) {
    const request = { maxWaitMs: 30_000, minBytes: 1, topics: [this.fetchRequestOf(topic, offset)], ...fields };
    const { responses, sessionId } = await this.kafka.request(nodeId, kafkaFetch, request, 17);
    const { records, ...rest } = responses[0]?.partitions[0] ?? expect.fail('the response has no partition');
    return { ...rest, sessionId, values: recordsIn(records ?? new Uint8Array(0)).map(({ value }) => value) };
  }

  async listOffset(nodeId: number, name: string, timestamp: number) {
    const request = { replicaId: -1, topics: [{ name, partitions: [{ partitionIndex: 0, timestamp }] }] };
    return (await this.kafka.request(nodeId, listOffsets, request)).topics[0]?.partitions[0];
  }

  async metricOf(nodeId: number, name: string, label?: string): Promise<number> {
    return totalOf(`millrace_tier_${name}`, await metricsOf(this.kafka.processes.node(nodeId).url), label);
  }

  objectsOf(topic: string): Promise<string[]> {
    return keysOf(this.s3.clientOf('cluster'), `tiered/${this.idOf(topic)}/`);
  }

  /** Waits until the bucket has the objects of the topic's stored segments, and no others. */
  untilNoOrphans(topic: string): Promise<void> {
    return eventually(async () => {
      const entries = new Map<string, Entry | null>();
      const options = { ...asText, keyDeserializer: text.deserialize, partition: 0, from: 'beginning' } as const;
      for await (const { key, value } of read(this.sdk, { ...options, topic: '__remote_segments' }))
        if (key?.startsWith(this.idOf(topic))) entries.set(key, JSON.parse(value ?? 'null'));
      const stored = [...entries].filter(([, entry]) => entry?.kind === 'stored').map(([key]) => `tiered/${key}`);
      const folders = (await this.objectsOf(topic)).map((key) => key.slice(0, key.lastIndexOf('/')));
      expect(new Set(folders)).toEqual(new Set(stored));
    });
  }

  /** Holds the bucket's requests that match, until `release` is called. `count` says how many have arrived. */
  hold(method: string, path: RegExp) {
    const held = { count: 0, release: (): void => undefined };
    const released = new Promise<undefined>((resolve) => {
      held.release = () => resolve(undefined);
    });
    this.s3.proxy.rule = (request) => {
      if (request.method !== method || !path.test(request.path)) return undefined;
      held.count += 1;
      return released;
    };
    return held;
  }
}
