import { setTimeout } from 'node:timers/promises';
import { type Client, connect, text } from '@millrace/client';
import { expect } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory } from '../../support/directory.js';

export const partitions = [0, 1, 2, 3, 4, 5];
/** Bounds the load if a test hangs. */
const roundsMax = 20_000;

export const poll = <T>(value: () => T) => expect.poll(value, { interval: 10, timeout: 40_000 });

/** Starts three nodes. */
export async function startCluster(): Promise<ProcessCluster> {
  return ProcessCluster.start(await newDirectory());
}

/** One producer and one subscriber of a topic on each of nodes 1 and 2, which are never stopped, and REST writes to node 1. */
export class ProxiedLoad {
  readonly clients: readonly Client[];
  readonly #topic: string;
  /** The acknowledged values of each partition, by offset. */
  readonly #acknowledged = partitions.map((): string[] => []);
  readonly #received: string[][][] = [];
  readonly #problems: unknown[] = [];
  readonly #producing: Promise<void>[] = [];
  #isRunning = true;

  static async start(cluster: ProcessCluster, topic: string): Promise<ProxiedLoad> {
    const clients = await Promise.all(
      [1, 2].map((nodeId) => connect(cluster.addressesOf(nodeId).gateway, { directConnections: false })),
    );
    const load = new ProxiedLoad(clients, topic);
    await clients[0]?.admin.createTopic(topic, { partitions: partitions.length, replicationFactor: 3 });
    await poll(async () => (await clients[1]?.admin.listTopics([topic]))?.length).toBe(1);
    for (const client of clients) await load.#subscribe(client);
    for (const [index, client] of clients.entries()) load.#producing.push(load.#produce(client, index));
    const url = `http://${cluster.addressesOf(1).gateway}/api/v1/topics/${topic}/records`;
    load.#producing.push(load.#post(url, clients.length).catch((error) => void load.#problems.push(error)));
    return load;
  }

  constructor(clients: readonly Client[], topic: string) {
    this.clients = clients;
    this.#topic = topic;
  }

  async describe() {
    return (await (this.clients[0] as Client).admin.describeTopic(this.#topic)).partitions;
  }

  /** Waits until every subscriber has received more records of every partition. */
  async untilProgress(): Promise<void> {
    const wanted = this.#acknowledged.map(({ length }) => length + 20);
    const isReached = () => this.#received.every((logs) => logs.every(({ length }, at) => length >= (wanted[at] as number)));
    await poll(() => this.#problems.length > 0 || isReached()).toBe(true);
    expect(this.#problems).toEqual([]);
  }

  /** Stops the load, and checks that each subscriber got exactly the acknowledged records, in each producer's order. */
  async stopAndCheck(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#producing);
    const lengthsOf = (logs: readonly string[][]) => logs.map(({ length }) => length);
    for (const logs of this.#received) await poll(() => lengthsOf(logs)).toEqual(lengthsOf(this.#acknowledged));
    await Promise.all(this.clients.map((client) => client.close()));
    expect(this.#problems).toEqual([]);
    for (const logs of this.#received) expect(logs).toEqual(this.#acknowledged);
    for (const log of this.#acknowledged) {
      for (const producer of this.#producing.keys()) {
        const numbers = log.filter((value) => value.startsWith(`${producer} `)).map((value) => Number(value.slice(2)));
        expect(numbers).toEqual(numbers.map((_, index) => index));
      }
    }
  }

  async #subscribe(client: Client): Promise<void> {
    const logs = partitions.map((): string[] => []);
    this.#received.push(logs);
    const onEvent = (event: unknown) => void this.#problems.push(event);
    const consumer = client.consumer({ topics: [this.#topic], from: 'end', valueDeserializer: text.deserialize, onEvent });
    await consumer.ready();
    const read = async () => {
      for await (const { partition, value } of consumer) logs[partition]?.push(String(value));
    };
    read().catch(onEvent);
  }

  async #produce(client: Client, number: number): Promise<void> {
    const producer = client.producer();
    const sends: Promise<unknown>[] = [];
    for (let round = 0; this.#isRunning && round < roundsMax; round++) {
      const value = `${number} ${round}`;
      for (const [partition, log] of this.#acknowledged.entries()) {
        const sent = producer.send({ topic: this.#topic, partition, value }).then(({ offset }) => {
          log[offset ?? -1] = value;
        });
        sends.push(sent.catch((error) => this.#problems.push(error)));
      }
      await setTimeout(10);
    }
    await Promise.all(sends);
  }

  /** Posts without a pause, so that a request is nearly always in flight when a leader changes. */
  async #post(url: string, number: number): Promise<void> {
    for (let round = 0; this.#isRunning && round < roundsMax; round++) {
      const value = `${number} ${round}`;
      const body = JSON.stringify({ records: partitions.map((partition) => ({ partition, value })) });
      const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
      const { results } = (await response.json()) as { results: readonly { offset?: number }[] };
      for (const [partition, log] of this.#acknowledged.entries()) {
        const offset = results[partition]?.offset;
        if (offset === undefined) this.#problems.push(results[partition]);
        else log[offset] = value;
      }
    }
  }
}
