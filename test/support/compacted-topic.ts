import { type Client, type ProducerOptions, text } from '@millrace/client';
import { expect } from 'vitest';

/** Node options under which a closed segment is compacted within a fraction of a second. */
export const eagerCleaner = ['--log-cleaner-backoff-ms', '20'];

/** Topic configs under which every segment closes soon and is worth a pass. */
export const eagerCompaction = {
  'cleanup.policy': 'compact',
  'segment.ms': '50',
  'min.cleanable.dirty.ratio': '0',
  'file.delete.delay.ms': '0',
};

export const patience = { timeout: 40_000, interval: 25 };

export interface Update {
  readonly key: string;
  readonly value: string | null;
}

export interface StoredUpdate extends Update {
  readonly offset: number;
  readonly timestamp: number;
}

/** One partition of a compacted topic, with a model of the records that were acknowledged. */
export class CompactedPartition {
  readonly #topic: string;
  readonly #partition: number;
  readonly #latest = new Map<string, StoredUpdate>();
  #end = 0;

  constructor(topic: string, partition = 0) {
    this.#topic = topic;
    this.#partition = partition;
  }

  /** The offset after the last acknowledged record. */
  get end(): number {
    return this.#end;
  }

  /** The last record of each key, in offset order, including tombstones. */
  get latest(): readonly StoredUpdate[] {
    return [...this.#latest.values()].sort((one, other) => one.offset - other.offset);
  }

  get live(): readonly StoredUpdate[] {
    return this.latest.filter(({ value }) => value !== null);
  }

  async write(client: Client, updates: readonly Update[], options: ProducerOptions = {}): Promise<void> {
    const producer = client.producer(options);
    const startMs = Date.now() - updates.length;
    const send = async (update: Update, index: number) => {
      const timestamp = startMs + index;
      const { offset = Number.NaN } = await producer.send({
        topic: this.#topic,
        partition: this.#partition,
        ...update,
        timestamp,
      });
      return { ...update, offset, timestamp };
    };
    for (const stored of await Promise.all(updates.map(send))) {
      this.#latest.set(stored.key, stored);
      this.#end = stored.offset + 1;
    }
    await producer.close();
  }

  /** Reads through the SDK. The last record that was written must still exist. */
  async read(client: Client): Promise<readonly StoredUpdate[]> {
    const deserializers = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };
    const records: StoredUpdate[] = [];
    for await (const record of client.consumer({ topics: [this.#topic], from: 'beginning', ...deserializers })) {
      const { partition, key, value, offset, timestamp } = record;
      if (partition !== this.#partition) continue;
      records.push({ key: key ?? '', value, offset, timestamp });
      if (offset + 1 >= this.#end) break;
    }
    return records;
  }

  /** The compaction state of the partition's leader. */
  async state(client: Client) {
    const { usage } = await client.admin.describeTopic(this.#topic);
    return usage.find(({ partition }) => partition === this.#partition)?.compaction;
  }

  async untilCompacted(client: Client): Promise<void> {
    await expect
      .poll(() => this.state(client), patience)
      .toEqual({ cleanedOffset: this.#end, dirtySize: 0, isUncleanable: false });
  }
}

/** `count` updates that go round `keysCount` keys in an irregular order. */
export function updates(count: number, keysCount: number, label = 'value', valueSize = 60): readonly Update[] {
  return Array.from({ length: count }, (_, index) => ({
    key: `key-${(index * 7 + Math.floor(index / 11)) % keysCount}`,
    value: `${label}-${index}`.padEnd(valueSize, '.'),
  }));
}
