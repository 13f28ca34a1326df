// Secured nodes on which clients with extreme limits use every kind of read and write, beside an honest client.

import { connect, defineTopic, type Client as Sdk, type TokenOptions, text } from '@millrace/client';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { batchOf } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { expect } from 'vitest';
import type { Client } from '../gateway/client.js';
import { currentMetricsOf, totalOf } from '../metrics.js';
import type { RunningNode } from '../node-process.mjs';
import { ThreadWatch } from '../thread-watch.js';
import { aclOf } from './kafka-acls.js';
import { password } from './secured-node.js';
import { dial, errorNamesIn, userAuth } from './web-clients.js';

export type Message = Draft<ClientMessage>;

export const extremes = [1, 2, 2 ** 31, 2 ** 32, Number.MAX_SAFE_INTEGER];
export const siteOptions = ['--latest-values-memory', '256KiB'];
/** The rows of each state topic. Only `large` does not fit the view. */
const rowsCounts = { small: 12, large: 900, written: 12 };
const readTopics = [...Object.keys(rowsCounts), 'events'];
export const grants = { historyTopics: readTopics, writeTopics: ['written', 'events'] };

const partitionsCount = 3;
const key = Buffer.from('row-1');
const partition = partitionOfKey(key, partitionsCount);
const [subscriptionId, credit, start] = [1, 8 << 20, { beginning: {} }];
const filter = { keys: { prefixes: [Buffer.from('row-')] } };

/** The messages of one connection. `isComplete` says whether the data that follows their responses has arrived. */
export interface Use {
  readonly messages: readonly Message[];
  readonly isComplete?: (client: Client) => boolean;
}

function readsOf(topic: 'small' | 'large'): Readonly<Record<string, Use>> {
  const hasRecords = ({ records }: Client) => records.length >= rowsCounts[topic];
  const isSynced = ({ messages }: Client) => messages.some((message) => message.body === 'rows' && message.rows.isSynced);
  const table = (options: object) => ({
    messages: [{ openTable: { subscriptionId, topic, credit, ...options } }],
    isComplete: isSynced,
  });
  const subscription = (options: object) => ({
    messages: [{ subscribe: { subscriptionId, topic, credit, start, ...options } }],
    isComplete: hasRecords,
  });
  return {
    [`a table of ${topic}`]: table({}),
    [`the last rows of ${topic}`]: table({ last: 5 }),
    [`a subscription to ${topic}`]: subscription({}),
    [`a filtered subscription to ${topic}`]: subscription({ filter }),
    [`the history of ${topic}`]: { messages: [{ history: { topic, limit: 50 } }] },
    [`a lookup in ${topic}`]: { messages: [{ getRecord: { topic, key } }] },
  };
}

const batch = () => batchOf([{ key, value: Buffer.from('1'), timestamp: Date.now() }]);
const produce = { produce: { timeoutMs: 30_000, entries: [{ topic: 'written', partition, batch: batch() }] } };

/** What a visitor may do. Native code handles the second produce. */
export const uses: Readonly<Record<string, Use>> = {
  ...readsOf('small'),
  ...readsOf('large'),
  'a fetch': { messages: [{ fetch: { topic: 'large', partition } }] },
  'two produces': { messages: [produce, produce] },
  'a turn': { messages: [{ getRecord: { topic: 'written', key, turnMs: 10 } }, { writeRecord: { topic: 'written', key } }] },
};

export class LimitSite {
  readonly nodes: readonly RunningNode[];
  readonly admin: Sdk;
  /** May read the topics of `grants`, and do everything with `written`, `events` and the names that start with `own-`. */
  readonly user: Sdk;
  readonly watch: ThreadWatch;
  readonly #clients: Client[] = [];
  #count = 0;

  /** The nodes must have been started with `siteOptions`. */
  static async start(nodes: readonly RunningNode[]): Promise<LimitSite> {
    const watch = await ThreadWatch.start(nodes);
    const gateways = nodes.map(({ gateway }) => gateway).join();
    const admin = await connect(gateways, { auth: userAuth('admin') });
    const layout = { partitions: partitionsCount, replicationFactor: Math.min(2, nodes.length) };
    await admin.admin.createTopic('events', layout);
    for (const [name, count] of Object.entries(rowsCounts)) {
      const [topic, producer] = [defineTopic(name, { kind: 'state', ...layout }), admin.producer()];
      await Promise.all(
        Array.from({ length: count }, (_, row) => producer.send({ topic, key: `row-${row}`, value: 'x'.repeat(600) })),
      );
      await producer.close();
    }
    const principal = 'User:alice';
    await admin.admin.createAcls([
      ...readTopics.map((name) => aclOf('topic', name, grants.writeTopics.includes(name) ? 'all' : 'read', { principal })),
      ...(['topic', 'group', 'transactional-id'] as const).map((type) =>
        aclOf(type, 'own-', 'all', { principal, patternType: 'prefixed' }),
      ),
    ]);
    return new LimitSite(nodes, admin, await connect(gateways, { auth: userAuth('alice') }), watch);
  }

  private constructor(nodes: readonly RunningNode[], admin: Sdk, user: Sdk, watch: ThreadWatch) {
    this.nodes = nodes;
    this.admin = admin;
    this.user = user;
    this.watch = watch;
  }

  /** A name that no other subject, client or group has. */
  newName(): string {
    return `own-${this.#count++}`;
  }

  nextNode(): RunningNode {
    return this.nodes[this.#count++ % this.nodes.length] as RunningNode;
  }

  async tokenOf(options: TokenOptions, issuer = this.user): Promise<string> {
    return (await issuer.admin.issueToken(options)).token;
  }

  /**
   * Sends the messages on a new connection with its own client ID, each after the response to the previous one. Returns the names
   * of the errors. The connection stays open until `expectUnharmed`.
   */
  async run(token: string, { messages, isComplete = () => true }: Use): Promise<readonly string[]> {
    const client = await dial(this.nextNode().gateway);
    this.#clients.push(client);
    const hello: Message = { hello: { version: 1, client: this.newName(), credentials: { token } } };
    const isClosed = client.until(() => client.closed !== undefined);
    for (const message of [hello, ...messages])
      await ('credit' in message ? client.send(message) : Promise.race([client.request(message), isClosed]));
    const errors = () => [...errorNamesIn(client.messages), ...(client.closed ? [`closed: ${client.closed.reason}`] : [])];
    await client.until(() => errors().length > 0 || isComplete(client));
    return errors();
  }

  /** Checks that the nodes come to rest and serve an honest client, while the other connections are open. Then closes those. */
  async expectUnharmed(): Promise<void> {
    try {
      await this.watch.untilQuiet();
      await this.watch.during(this.#serveHonest());
      expect(errorNamesIn(this.#clients.map(({ messages }) => messages))).not.toContain('internal');
      // Node prints a warning, which is not JSON, if a timer overflows.
      const lines = this.nodes.flatMap(({ log }) => log);
      expect(lines.filter((line) => !line.startsWith('{') || /"level":"?(error|fatal|50|60)/.test(line))).toEqual([]);
    } finally {
      for (const client of this.#clients.splice(0)) client.close();
    }
  }

  async #serveHonest(): Promise<void> {
    const token = await this.tokenOf({ ...grants, subject: this.newName() }, this.admin);
    const client = await connect(this.nextNode().gateway, { auth: { token } });
    try {
      const table = client.table('large', { valueDeserializer: text.deserialize });
      await table.ready();
      expect([...table]).toHaveLength(rowsCounts.large);
      await client.update(defineTopic<number>('written', { kind: 'state' }), 'honest', (count = 0) => count + 1);
    } finally {
      await client.destroy();
    }
  }

  /** Sums a metric of the gateways over all nodes. */
  async total(name: string, label?: string): Promise<number> {
    const all = await Promise.all(this.nodes.map(({ url }) => currentMetricsOf(url, `admin:${password}`)));
    return all.reduce((sum, metrics) => sum + totalOf(`millrace_gateway_${name}`, metrics, label), 0);
  }

  async close(): Promise<void> {
    this.watch.close();
    await Promise.all([this.admin.destroy(), this.user.destroy()]);
  }
}
