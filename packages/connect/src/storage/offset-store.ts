import type { Transaction } from '@millrace/client';
import type { JsonObject } from '../api/records.js';
import type { SourceOffset } from '../api/source.js';
import { type StoredOffsets, sourcePartitionKey } from '../data/offsets.js';
import type { CompactedTopic } from './compacted-topic.js';

/** The offsets of source connectors. As in Kafka Connect, a key is the JSON array `[connector, partition]`. */
export class OffsetStore {
  readonly #topic: CompactedTopic<JsonObject>;

  constructor(topic: CompactedTopic<JsonObject>) {
    this.#topic = topic;
  }

  async read(connector: string, signal: AbortSignal): Promise<StoredOffsets> {
    await this.#topic.readToEnd(signal);
    const prefix = keyPrefix(connector);
    const entries = [...this.#topic.table].filter(([key]) => key.startsWith(prefix));
    // A task that modified the table's own objects would restart from offsets that it never committed.
    return entries.map(([key, offset]) => ({ partition: JSON.parse(key)[1], offset: structuredClone(offset) }));
  }

  async write(transaction: Transaction, connector: string, offsets: Iterable<SourceOffset>): Promise<void> {
    for (const { partition, offset } of offsets) {
      await transaction.write(this.#topic.record(`${keyPrefix(connector)}${sourcePartitionKey(partition)}]`, offset));
    }
  }
}

function keyPrefix(connector: string): string {
  return `[${JSON.stringify(connector)},`;
}
