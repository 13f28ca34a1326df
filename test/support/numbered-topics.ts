import { type Client, connect, text } from '@millrace/client';
import { expect, vi } from 'vitest';
import type { ProcessCluster } from './cluster-process.mjs';

const partitions = 3;

/** Topics with three replicas, whose partitions each hold the numbers from 0 on. Every call makes its own connection. */
export class NumberedTopics {
  readonly #cluster: ProcessCluster;
  readonly #names: readonly string[];
  #count = 0;

  private constructor(cluster: ProcessCluster, names: readonly string[]) {
    this.#cluster = cluster;
    this.#names = names;
  }

  static async create(cluster: ProcessCluster, configsByName: Record<string, Record<string, string>>): Promise<NumberedTopics> {
    const topics = new NumberedTopics(cluster, Object.keys(configsByName));
    await topics.#withClient(async ({ admin }) => {
      for (const [name, configs] of Object.entries(configsByName))
        await admin.createTopic(name, { partitions, replicationFactor: 3, configs });
    });
    return topics;
  }

  /** Appends `count` numbers to every partition, each in its own batch, and waits for their acknowledgements. */
  write(count: number): Promise<void> {
    return this.#withClient(async (client) => {
      const producer = client.producer({ lingerMs: 0 });
      const targets = this.#names.flatMap((topic) =>
        Array.from({ length: partitions }, (_, partition) => ({ topic, partition })),
      );
      for (const end = this.#count + count; this.#count < end; this.#count++)
        await Promise.all(targets.map((target) => producer.send({ ...target, value: String(this.#count) })));
      await producer.close();
    });
  }

  /** Waits until every partition has a leader, appends one more number, and checks that all numbers are there. */
  async expectComplete(): Promise<void> {
    await this.#withClient(({ admin }) =>
      vi.waitFor(
        async () => {
          for (const name of this.#names)
            expect((await admin.describeTopic(name)).partitions.filter(({ leaderId }) => leaderId < 0)).toEqual([]);
        },
        { timeout: 40_000, interval: 200 },
      ),
    );
    await this.write(1);
    const numbers = Array.from({ length: this.#count }, (_, number) => String(number));
    for (const name of this.#names) expect(await this.#read(name), name).toEqual(Array(partitions).fill(numbers));
  }

  #read(topic: string): Promise<readonly string[][]> {
    return this.#withClient(async (client) => {
      const read = Array.from({ length: partitions }, (): string[] => []);
      const records = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize });
      for await (const { partition, value } of records) {
        read[partition]?.push(value ?? '');
        if (read.every((values) => values.at(-1) === String(this.#count - 1))) break;
      }
      return read;
    });
  }

  async #withClient<T>(use: (client: Client) => Promise<T>): Promise<T> {
    const client = await connect(this.#cluster.gateways);
    return use(client).finally(() => client.destroy());
  }
}
