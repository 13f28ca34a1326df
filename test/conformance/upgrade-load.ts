import { type Client, connect } from '@millrace/client';
import { expect, vi } from 'vitest';
import { Ledger } from '../e2e/cluster/ledger.js';
import { SdkLoad } from '../e2e/cluster/sdk-load.js';
import type { ProcessCluster } from '../support/cluster-process.mjs';
import type { Driver } from '../support/driver.mjs';
import { openJava } from './java.js';

export const patience = { timeout: 60_000, interval: 100 };
const topic = 'java';

/**
 * Continuous load on a cluster: SDK producers and subscribers (one pair that connects to leaders and one that does not),
 * transactions, and a Java producer with a Java group member that has a `client.rack`.
 */
export class UpgradeLoad {
  /** The node in the Java consumer's rack. It is not the preferred leader of that consumer's partition. */
  readonly nearNodeId: number;
  readonly #java: Driver;
  readonly #proxied: Client;
  readonly #sdkLoads: readonly SdkLoad[];
  readonly #ledger: Ledger;
  readonly #transferring: Promise<void>;
  readonly #failures: unknown[] = [];
  #transfersCount = 0;
  #isRunning = true;

  static async start(cluster: ProcessCluster, client: Client): Promise<UpgradeLoad> {
    await client.admin.createTopic('direct', { partitions: 3 });
    await client.admin.createTopic('proxied', { partitions: 3, configs: { durability: 'buffered' } });
    const { partitions } = await client.admin.createTopic(topic, { partitions: 1 });
    const nearNodeId = partitions[0]?.replicas[1] ?? 0;
    const java = await openJava('KafkaClient', cluster.kafkaAddresses.join(','));
    await java.call('begin', { topic });
    await java.call('join', { member: topic, group: topic, topic, rack: `rack-${nearNodeId}`, sessionMs: 45_000 });
    const proxied = await connect(cluster.gateways, { directConnections: false });
    return new UpgradeLoad(nearNodeId, java, [client, proxied], await Ledger.create(client, 'ledger'));
  }

  private constructor(nearNodeId: number, java: Driver, [direct, proxied]: readonly [Client, Client], ledger: Ledger) {
    this.nearNodeId = nearNodeId;
    this.#java = java;
    this.#proxied = proxied;
    this.#sdkLoads = [new SdkLoad(direct, 'direct', 3), new SdkLoad(proxied, 'proxied', 3)];
    this.#ledger = ledger;
    this.#transferring = this.#transfer().catch((error) => void this.#failures.push(error));
  }

  async #transfer(): Promise<void> {
    for (; this.#isRunning; this.#transfersCount++) await this.#ledger.transfer();
  }

  async #javaValues(): Promise<readonly string[]> {
    return (await this.#java.call<{ values: string[] }>('member', { member: topic })).values;
  }

  /** Resolves once every client has written and read more. Fails if any request has failed. */
  async progress(): Promise<void> {
    const [transfersCount, ackedCount] = [this.#transfersCount, await this.#java.call<number>('acked')];
    for (const load of this.#sdkLoads) await load.progress();
    await vi.waitUntil(() => this.#transfersCount > transfersCount + 1 || this.#failures.length > 0, patience);
    expect(this.#failures).toEqual([]);
    await expect.poll(async () => Number((await this.#javaValues()).at(-1)), patience).toBeGreaterThan(ackedCount);
  }

  stop(): void {
    this.#isRunning = false;
    for (const load of this.#sdkLoads) load.stop();
  }

  /** Stops the load, and checks that each consumer got exactly what was acknowledged, in order. */
  async finish(): Promise<void> {
    this.stop();
    await this.#transferring;
    expect(this.#failures).toEqual([]);
    const acks = await this.#java.call<readonly (readonly [number: number, offset: number])[]>('end');
    expect(acks).toEqual(acks.map((_, index) => [index, index]));
    await expect.poll(async () => (await this.#javaValues()).at(-1), patience).toBe(String(acks.length - 1));
    expect(await this.#javaValues()).toEqual(acks.map(([number]) => String(number)));
    for (const load of this.#sdkLoads) await load.finish();
    await this.#ledger.verify();
    await this.#proxied.close();
    process.stdout.write(`${acks.length} records from Java and ${this.#transfersCount} transactions\n`);
  }
}
