// The servers of a web site, and the rows that its visitors see: 20 shared rows, and one of their own.

import { join } from 'node:path';
import type { Client, Producer } from '@millrace/client';
import { SignJWT } from 'jose';
import { Cluster, planNodes } from '../../harness/cluster.js';
import { startPublicCentrifugo } from '../../peers/centrifugo.js';
import { SecuredCluster } from '../../soak/cluster.js';

export interface CrowdStatus {
  /** Visitors with a table that is not live, or that are moving to another server. */
  readonly waitingCount: number;
  /** Visitors whose rows differ from those of the latest `expect`. */
  readonly wrongCount: number;
  /** The live visitors of each server. */
  readonly liveCounts: readonly number[];
  /** The visitors that have been stale since `mark`, by the server that they had then. */
  readonly staleCounts: readonly number[];
  /** When a visitor last became live on its server, in milliseconds since the Unix epoch. */
  readonly lastLiveMs: number;
  /** The longest time for which a visitor has been stale since `mark`. */
  readonly staleMaxMs: number;
  /** The longest stall of the visitors' own process since `mark`. */
  readonly delayMaxMs: number;
  /** Counts since `mark` of dials, key exchanges, and the reasons for stale tables and lost connections. */
  readonly events: Readonly<Record<string, number>>;
  /** Wrong rows and errors that end a table. */
  readonly problems: readonly string[];
}

export const sharedKeys = Array.from({ length: 20 }, (_, index) => `price/${index}`);
export const ownKeyOf = (name: string) => `${name}/0`;
export const namesOf = (count: number, prefix = 'v') => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const isShared = (key: string) => key.startsWith('price/');

const valueSize = 64;
/** Records in each partition before the visitors' rows. */
const historyCount = 5000;
const tokenLifetimeMs = 3_600_000;

/** Maps the items a few hundred at a time. */
async function inChunks<Item, Result>(items: readonly Item[], map: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < items.length; from += 200)
    results.push(...(await Promise.all(items.slice(from, from + 200).map(map))));
  return results;
}

export abstract class Site {
  abstract readonly system: 'millrace' | 'centrifugo';
  /** Visitors connect to the `gatewayPort` of these. */
  readonly servers: Cluster;
  readonly #versions = new Map<string, number>();
  #lastVersion = 0;

  protected constructor(servers: Cluster) {
    this.servers = servers;
  }

  abstract tokensOf(names: readonly string[]): Promise<string[]>;

  /** Sends the rows' current values to the servers. */
  protected abstract write(keys: readonly string[]): Promise<unknown>;

  /** Returns 0 if the row does not exist. */
  versionOf(key: string): number {
    return this.#versions.get(key) ?? 0;
  }

  change(keys: readonly string[]): Promise<unknown> {
    for (const key of keys) this.#versions.set(key, ++this.#lastVersion);
    return this.write(keys);
  }

  delete(keys: readonly string[]): Promise<unknown> {
    for (const key of keys) this.#versions.delete(key);
    return this.write(keys);
  }

  /** bench/native/src/visitors/page.rs parses this. */
  protected valueOfRow(key: string): string | null {
    return this.#versions.has(key) ? `${key} ${this.versionOf(key)} `.padEnd(valueSize, 'x') : null;
  }
}

/** Three nodes from `millrace init --secure` with default settings, and the compacted topics `prices` and `orders`. */
export class MillraceSite extends Site {
  readonly system = 'millrace';
  readonly cluster: SecuredCluster;
  readonly admin: Client;
  readonly producer: Producer;
  readonly #backend: Client;

  private constructor(cluster: SecuredCluster, admin: Client, backend: Client) {
    super(cluster.processes);
    this.cluster = cluster;
    this.admin = admin;
    this.#backend = backend;
    this.producer = backend.producer({ lingerMs: 0 });
  }

  static async start(directory: string, partitions: number, broker: string[] = [], checkout?: string): Promise<MillraceSite> {
    const cluster = await SecuredCluster.start(directory, { v8: [], broker }, checkout);
    // The processes of the SDK's visitors and of the attackers inherit this.
    process.env['NODE_EXTRA_CA_CERTS'] = cluster.caFile;
    const admin = await cluster.connect('admin');
    await admin.admin.createUser('writer', cluster.password);
    await admin.admin.createAcls([{ principal: 'User:writer', resourceType: 'topic', resourceName: '*', operation: 'all' }]);
    const site = new MillraceSite(cluster, admin, await cluster.connect('writer'));
    for (const topic of ['prices', 'orders']) {
      await admin.admin.createTopic(topic, { partitions, replicationFactor: 3, configs: { 'cleanup.policy': 'compact' } });
      for (let partition = 0; partition < partitions; partition++) await site.#writeHistory(topic, partition);
    }
    return site;
  }

  /** Twenty keys do not reach every partition, so each gets a key of its own, which ends with a tombstone. */
  #writeHistory(topic: string, partition: number): Promise<unknown> {
    const values = [...Array<string>(historyCount - 1).fill('x'.repeat(valueSize)), null];
    return Promise.all(values.map((value) => this.producer.send({ topic, partition, key: `retired/${partition}`, value })));
  }

  tokensOf(names: readonly string[]): Promise<string[]> {
    return inChunks(names, async (subject) => {
      const readTopics = ['prices', 'archive', { topic: 'orders', keyPrefixes: [`${subject}/`] }];
      return (await this.#backend.admin.issueToken({ subject, readTopics, lifetimeMs: tokenLifetimeMs })).token;
    });
  }

  protected write(keys: readonly string[]): Promise<unknown> {
    const send = (key: string) =>
      this.producer.send({ topic: isShared(key) ? 'prices' : 'orders', key, value: this.valueOfRow(key) });
    return Promise.all(keys.map(send));
  }

  async end(): Promise<void> {
    for (const client of [this.admin, this.#backend]) client.destroy();
    await this.servers.kill();
  }
}

/** Three unconnected servers. Each gets every publication, so that a visitor can use any of them. */
export class CentrifugoSite extends Site {
  readonly system = 'centrifugo';
  static readonly #secret = 'a secret that signs the tokens of a benchmark';

  /** `pemFile` has a certificate and its key. */
  static async start(program: string, directory: string, pemFile: string): Promise<CentrifugoSite> {
    const nodes = await planNodes();
    const launchers = nodes.map(({ nodeId, gatewayPort: port, peerPort: apiPort }) => {
      const settings = { port, apiPort, pemFile, secret: CentrifugoSite.#secret };
      return () => startPublicCentrifugo(program, join(directory, `centrifugo-${nodeId}`), settings);
    });
    return new CentrifugoSite(await Cluster.start(nodes, launchers));
  }

  tokensOf(names: readonly string[]): Promise<string[]> {
    const exp = Math.floor((Date.now() + tokenLifetimeMs) / 1000);
    const key = Buffer.from(CentrifugoSite.#secret);
    return inChunks(names, (sub) => new SignJWT({ sub, exp }).setProtectedHeader({ alg: 'HS256' }).sign(key));
  }

  protected async write(keys: readonly string[]): Promise<void> {
    const publish = (channel: string, rows: readonly string[]) => {
      const text = rows.flatMap((key) => this.valueOfRow(key) ?? []).join('\n');
      return { publish: { channel: `cache:${channel}`, b64data: btoa(text) } };
    };
    const commands = keys.filter((key) => !isShared(key)).map((key) => publish(`orders#${key.split('/')[0]}`, [key]));
    if (keys.some(isShared)) commands.push(publish('prices', sharedKeys));
    // Small requests keep the servers' memory as it would be without them.
    for (const { peerPort } of this.servers.nodes)
      for (let from = 0; from < commands.length; from += 200) {
        const body = JSON.stringify({ commands: commands.slice(from, from + 200) });
        const response = await fetch(`http://127.0.0.1:${peerPort}/api/batch`, { method: 'POST', body });
        const text = await response.text();
        if (!response.ok || text.includes('"error"')) throw new Error(`Centrifugo rejected a publication: ${text.slice(0, 200)}`);
      }
  }
}
