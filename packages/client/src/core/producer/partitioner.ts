import type { Random } from '@millrace/common/clock';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { invalidArgument } from '../errors.js';

/** Chooses the partition for a record that does not specify one. */
export type Partitioner = (
  record: { readonly topic: string; readonly key: Uint8Array | null },
  partitionsCount: number,
) => number;

/**
 * The default partitioner. A keyed record goes to the same partition that Kafka's clients would choose. Keyless records
 * stick to one partition until its batch closes and then move to the next, which keeps batches large at low record rates.
 */
export class StickyPartitioner {
  readonly #byTopic = new Map<string, number>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  choose(topic: string, key: Uint8Array | null, partitionsCount: number): number {
    if (key !== null) return partitionOfKey(key, partitionsCount);
    const current = this.#byTopic.get(topic);
    if (current !== undefined && current < partitionsCount) return current;
    const first = Math.floor(this.#random() * partitionsCount);
    this.#byTopic.set(topic, first);
    return first;
  }

  /** Called when a batch is closed. Moves keyless records on to the next partition. */
  onBatchClosed(topic: string, partition: number, partitionsCount: number): void {
    if (this.#byTopic.get(topic) === partition) this.#byTopic.set(topic, (partition + 1) % partitionsCount);
  }
}

export function checkedPartition(partition: number, topic: string, partitionsCount: number): number {
  if (Number.isInteger(partition) && partition >= 0 && partition < partitionsCount) return partition;
  throw invalidArgument(`topic '${topic}' has no partition ${partition}: its partition count is ${partitionsCount}`);
}
