import { type Client, type Table, type TransactionalProducer, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { expect } from 'vitest';
import { partitionOfGroup } from '../../../ts/model/groups/partition-of-group.js';

const partitions = [0, 1, 2];

export async function coordinatorOf(client: Client, transactionalId: string): Promise<number> {
  const [topic] = await client.admin.listTopics(['__transaction_state']);
  return topic?.partitions[partitionOfGroup(transactionalId, topic.partitions.length)]?.leaderId ?? 0;
}

/**
 * Numbered transactions that each write their number to three partitions and to a group's offset, and a table that follows them.
 */
export class Ledger {
  readonly #client: Client;
  readonly #name: string;
  readonly #producer: TransactionalProducer;
  readonly #table: Table<string, string | null>;
  /** What a live consumer received from partition 0. The table may skip a value that has been replaced. */
  readonly #changes: (string | null)[] = [];
  #count = 0;

  /** `name` is the topic, the group and the transactional id. */
  static async create(client: Client, name: string): Promise<Ledger> {
    await client.admin.createTopic(name, { partitions: partitions.length });
    const ledger = new Ledger(client, name);
    await ledger.#table.ready();
    return ledger;
  }

  private constructor(client: Client, name: string) {
    this.#client = client;
    this.#name = name;
    this.#producer = client.producer({ transactionalId: name });
    this.#table = client.table(name, { valueDeserializer: text.deserialize });
    void this.#follow();
  }

  async #follow(): Promise<void> {
    const topics = [{ topic: this.#name, partitions: [0] }];
    for await (const { value } of this.#client.consumer({ topics, from: 'beginning', valueDeserializer: text.deserialize }))
      this.#changes.push(value);
  }

  /**
   * Must commit. `beforeCommit` runs when the records are stored. With it, no offsets are sent, so that the commit follows at
   * once.
   */
  async transfer(beforeCommit?: () => void): Promise<void> {
    const [topic, number] = [this.#name, this.#count + 1];
    await this.#producer.transaction(async (tx) => {
      await Promise.all(
        partitions.map((partition) => tx.send({ topic, partition, key: String(partition), value: String(number) })),
      );
      if (beforeCommit === undefined) tx.sendOffsets({ groupId: topic, offsets: [{ topic, partition: 0, offset: number }] });
      else beforeCommit();
    });
    this.#count = number;
  }

  /** The last transfer must have sent offsets. */
  async verify(): Promise<void> {
    const topic = this.#name;
    const expected = Array.from({ length: this.#count }, (_, index) => String(index + 1));
    expect((await this.#client.admin.fetchOffsets(topic)).get(topic)?.get(0)?.offset).toBe(this.#count);
    await expect.poll(() => [...this.#table.values()], { timeout: 20_000 }).toEqual(partitions.map(() => String(this.#count)));
    await expect.poll(() => this.#changes, { timeout: 20_000 }).toEqual(expected);
    for (const partition of partitions) {
      const values = [];
      for await (const { value } of read(this.#client, { topic, partition, valueDeserializer: text.deserialize }))
        values.push(value);
      expect(values).toEqual(expected);
    }
  }
}
