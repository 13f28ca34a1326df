import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import type { AclOperation, ResourceType } from '@millrace/protocol/security/acl';
import { expect, vi } from 'vitest';
import { Ledger } from '../e2e/cluster/ledger.js';
import { SdkLoad } from '../e2e/cluster/sdk-load.js';
import type { Driver } from '../support/driver.mjs';
import type { initSecureCluster } from '../support/security/init.js';
import { valuesOf } from '../support/stored-state.js';
import { openJava } from './java.js';

export const patience = { timeout: 120_000, interval: 100 };
export const transactionTimeoutMs = 3_600_000;
const topic = 'java';
const auth = { username: 'app', password: 'correct horse' };

/** The SDK clients, by the topic that each uses. */
type Clients = Readonly<Record<'direct' | 'proxied' | 'transactional', Client>>;

export type SecureCluster = Awaited<ReturnType<typeof initSecureCluster>>;

/**
 * Continuous load on a secured cluster, from a user who has only the ACLs that it needs: SDK producers and subscribers (a pair
 * that connects to leaders, one that does not, and one whose client also runs transactions), and a Java
 * producer with a Java group member that has a `client.rack`. One further transaction stays open throughout.
 */
export class UpgradeLoad {
  /** The node in the Java consumer's rack. It is not the preferred leader of that consumer's partition. */
  readonly nearNodeId: number;
  readonly #java: Driver;
  readonly #clients: Clients;
  readonly #sdkLoads: readonly SdkLoad[];
  readonly #ledger: Ledger;
  readonly #transferring: Promise<void>;
  readonly #commitOpen: () => Promise<void>;
  readonly #failures: unknown[] = [];
  #transfersCount = 0;
  #isRunning = true;

  static async start(cluster: SecureCluster, { admin }: Client): Promise<UpgradeLoad> {
    await admin.createUser(auth.username, auth.password);
    const grant = (resourceType: ResourceType, names: readonly string[], ...operations: readonly AclOperation[]) =>
      names.flatMap((resourceName) =>
        operations.map((operation) => ({ principal: 'User:app', resourceType, resourceName, operation })),
      );
    await admin.createAcls([
      ...grant('topic', ['direct', 'proxied', 'transactional', 'open', 'ledger', topic], 'read', 'write'),
      ...grant('topic', ['ledger'], 'create', 'describe-configs'),
      ...grant('group', ['ledger', topic], 'read'),
      ...grant('transactional-id', ['ledger', 'open'], 'write'),
    ]);
    for (const name of ['direct', 'transactional', 'open']) await admin.createTopic(name, { partitions: 3 });
    await admin.createTopic('proxied', { partitions: 3, configs: { durability: 'buffered' } });
    const { partitions } = await admin.createTopic(topic, { partitions: 1 });
    const nearNodeId = partitions[0]?.replicas[1] ?? 0;
    const kafka = cluster.nodeIds.map(cluster.kafkaOf).join(',');
    const java = await openJava('KafkaClient', kafka, auth.username, auth.password, join(cluster.directoryOf(1), 'ca.pem'));
    await java.call('begin', { topic });
    await java.call('join', { member: topic, group: topic, topic, rack: `rack-${nearNodeId}`, sessionMs: 45_000 });
    const [gateways, login] = [cluster.nodeIds.map(cluster.gatewayOf), { ...cluster.login, auth }];
    const clients = {
      direct: await connect(gateways, login),
      proxied: await connect(gateways, { ...login, directConnections: false }),
      transactional: await connect(gateways, login),
    };
    return new UpgradeLoad(
      nearNodeId,
      java,
      clients,
      await Ledger.create(clients.transactional, 'ledger'),
      await openTransaction(clients.direct),
    );
  }

  private constructor(nearNodeId: number, java: Driver, clients: Clients, ledger: Ledger, commitOpen: () => Promise<void>) {
    this.nearNodeId = nearNodeId;
    this.#java = java;
    this.#clients = clients;
    this.#sdkLoads = Object.entries(clients).map(([name, client]) => new SdkLoad(client, name, 3));
    this.#commitOpen = commitOpen;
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
    const acks = await this.#java.call<(readonly [number: number, offset: number])[]>('end');
    // A stored batch that is retried is acknowledged after later ones.
    acks.sort(([a], [b]) => a - b);
    expect(acks).toEqual(acks.map((_, index) => [index, index]));
    await expect.poll(async () => (await this.#javaValues()).at(-1), patience).toBe(String(acks.length - 1));
    expect(await this.#javaValues()).toEqual(acks.map(([number]) => String(number)));
    expect(await this.#java.call('committed', { group: topic, topic, partition: 0 })).toBe(acks.length);
    for (const load of this.#sdkLoads) await load.finish();
    await this.#ledger.verify();
    await this.#commitOpen();
    for (const client of Object.values(this.#clients)) await client.close();
    process.stdout.write(`${acks.length} records from Java and ${this.#transfersCount} transactions\n`);
  }
}

/** Writes to three partitions in a transaction. Returns a function that checks that the records are hidden, and commits them. */
async function openTransaction(client: Client): Promise<() => Promise<void>> {
  const partitions = [0, 1, 2];
  const read = () => Promise.all(partitions.map((partition) => valuesOf(client, 'open', partition)));
  const producer = client.producer({ transactionalId: 'open', transactionTimeoutMs });
  return new Promise((onWritten, onFailure) => {
    const committed = producer.transaction(async (tx) => {
      await Promise.all(partitions.map((partition) => tx.send({ topic: 'open', partition, value: 'value' })));
      await new Promise<void>((commit) =>
        onWritten(async () => {
          expect(await read()).toEqual([[], [], []]);
          commit();
          await committed;
          await expect.poll(read, patience).toEqual([['value'], ['value'], ['value']]);
        }),
      );
    });
    committed.catch(onFailure);
  });
}
