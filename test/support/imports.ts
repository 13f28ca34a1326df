import { type Client, type Isolation, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { concatBytes } from '@millrace/common/bytes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { offset } from '@millrace/protocol/offset';
import { type BatchOptions, BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import type { KafkaSocket } from './kafka/socket.js';

/** A batch of one record. */
export function batchAt(
  baseOffset: number,
  value: string,
  options: BatchOptions & { readonly key?: Uint8Array } = {},
): Uint8Array {
  const plan = new BatchPlan([{ timestamp: Date.now() - 1000, key: options.key ?? null, value: Buffer.from(value) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c, { baseOffset: offset(baseOffset), ...options });
  return batch;
}

/** Produces a batch to partition 0, and returns the partition's response. */
export async function produceByKafka(socket: KafkaSocket, name: string, records: Uint8Array) {
  const topicData = [{ name, partitionData: [{ index: 0, records }] }];
  return (await socket.request(produce, 9, { acks: -1, timeoutMs: 30_000, topicData })).responses[0]?.partitionResponses[0];
}

/** The batches without their leader epochs, as text that is quick to compare. */
export function comparable(batches: readonly Uint8Array[]): string {
  const bytes = Buffer.concat(batches);
  for (let at = 0; at < bytes.length; at += layout.prefixSize + bytes.readInt32BE(at + layout.length))
    bytes.writeInt32BE(0, at + layout.leaderEpoch);
  return bytes.toString('base64');
}

/** Partition 0 of a topic, as an importer uses it. */
export class ImportedLog {
  readonly #client: Client;
  readonly #name: { readonly topic: string; readonly partition: number };

  constructor(client: Client, topic: string) {
    this.#client = client;
    this.#name = { topic, partition: 0 };
  }

  /** Returns the new log end. */
  async import(expectedEndOffset: number, batches: readonly Uint8Array[]): Promise<number> {
    return (await this.#client.admin.importBatches({ ...this.#name, expectedEndOffset, batches: concatBytes(batches) }))
      .endOffset;
  }

  async end(): Promise<number> {
    return (await this.#client.admin.fetchBatches({ ...this.#name, offset: 0, maxBytes: 1 })).highWatermark;
  }

  async stored(): Promise<string> {
    const parts: Uint8Array[] = [];
    for (let next = 0, end = await this.end(); next < end;) {
      const { batches, nextOffset } = await this.#client.admin.fetchBatches({ ...this.#name, offset: next });
      parts.push(batches);
      next = nextOffset;
    }
    return comparable(parts);
  }

  /** Each record as `offset:value`. */
  async records(isolation?: Isolation): Promise<readonly string[]> {
    const records = [];
    for await (const record of read(this.#client, { ...this.#name, isolation, valueDeserializer: text.deserialize }))
      records.push(`${record.offset}:${record.value}`);
    return records;
  }
}
