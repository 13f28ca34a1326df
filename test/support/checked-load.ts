// Writes over both protocols at a steady rate, and checks every acknowledgement against what a consumer receives.

import { type Client, text } from '@millrace/client';
import { expect, onTestFinished, vi } from 'vitest';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';

const patience = { timeout: 300_000, interval: 100 };
const recordsMax = 1_000_000;
const protocols = ['websocket', 'kafka'] as const;
type Protocol = (typeof protocols)[number];

/** Resolves with the record's offset. */
type Send = (partition: number, value: string) => Promise<number | undefined>;

interface Write {
  readonly protocol: Protocol;
  readonly partition: number;
  readonly value: string;
  readonly sentMs: number;
  offset?: number | undefined;
  waitedMs?: number;
}

export interface LoadOptions {
  readonly topic: string;
  readonly partitions: number;
  /** The time between two records of each producer, Kafka and WebSocket. Both write to the partitions round-robin. */
  readonly intervalMs: number;
  readonly kafka: ConnectionSettings;
}

export class CheckedLoad {
  readonly #options: LoadOptions;
  readonly #writes: Write[] = [];
  /** The values of each partition, by offset. */
  readonly #received: string[][];
  readonly #failures: unknown[] = [];
  readonly #senders = new Map<Protocol, Send>();
  #reportedCount = 0;
  #timer: NodeJS.Timeout | undefined;

  static async start(client: Client, options: LoadOptions): Promise<CheckedLoad> {
    const load = new CheckedLoad(options);
    await load.#connect(client);
    load.resume();
    return load;
  }

  private constructor(options: LoadOptions) {
    this.#options = options;
    this.#received = Array.from({ length: options.partitions }, () => []);
  }

  async #connect(client: Client): Promise<void> {
    const { topic, partitions, kafka } = this.#options;
    const onFailure = (failure: unknown) => void this.#failures.push(failure);
    const driver = new KafkaDriver(kafka, { onFailure, onNote: () => undefined });
    onTestFinished(() => {
      clearInterval(this.#timer);
      return driver.close();
    });
    const [producer, writer] = [client.producer(), await driver.openWriter(topic, partitions)];
    this.#senders.set('websocket', async (partition, value) => (await producer.send({ topic, partition, value })).offset);
    this.#senders.set('kafka', (partition, value) => {
      const batch = writer.newBatch(value.length);
      batch.append(Date.now(), null, Buffer.from(value));
      return new Promise((resolve) => writer.send(partition, batch, resolve));
    });
    const receive = async () => {
      for await (const record of client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize }))
        this.#received[record.partition]?.push(record.value ?? '');
    };
    receive().catch(onFailure);
  }

  resume(): void {
    this.#timer = setInterval(() => {
      const partition = (this.#writes.length / protocols.length) % this.#options.partitions;
      for (const [protocol, send] of this.#writes.length < recordsMax ? this.#senders : []) {
        const write: Write = { protocol, partition, value: `${this.#writes.length}`, sentMs: performance.now() };
        this.#writes.push(write);
        send(partition, write.value).then(
          (offset) => Object.assign(write, { offset, waitedMs: performance.now() - write.sentMs }),
          (error) => this.#failures.push(error),
        );
      }
    }, this.#options.intervalMs);
  }

  /** Waits for the writes so far, of which none may fail. Returns the longest wait of each protocol since the last call. */
  async takeLongestWaitsMs(): Promise<Record<Protocol, number>> {
    const writes = this.#writes.slice(this.#reportedCount);
    this.#reportedCount += writes.length;
    await vi.waitUntil(() => this.#failures.length > 0 || writes.every(({ waitedMs }) => waitedMs !== undefined), patience);
    expect(this.#failures).toEqual([]);
    const longest = (wanted: Protocol) =>
      Math.round(writes.reduce((ms, { protocol, waitedMs = 0 }) => (protocol === wanted ? Math.max(ms, waitedMs) : ms), 0));
    return { websocket: longest('websocket'), kafka: longest('kafka') };
  }

  /** Stops writing. Every record must have arrived exactly once, at its acknowledged offset. Returns their number. */
  async stopAndCheck(): Promise<number> {
    clearInterval(this.#timer);
    await this.takeLongestWaitsMs();
    const acknowledged = this.#received.map((): string[] => []);
    for (const { partition, offset = -1, value } of this.#writes) (acknowledged[partition] as string[])[offset] = value;
    await vi.waitUntil(() => this.#failures.length > 0 || this.#received.flat().length >= this.#writes.length, patience);
    expect(this.#failures).toEqual([]);
    expect(this.#received).toEqual(acknowledged);
    return this.#writes.length;
  }
}
