// Clients that read a compacted topic by key. One producer counts upwards, so a value says how recent it is. In half of
// the seeds it is a state topic.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, json, MillraceError, type Table } from '@millrace/client';
import type { Random } from '../fault/crash/kill/random.mjs';
import { openCheckedStream, openCheckedTable, type Write } from './live-tables.js';
import type { SimulatedNode } from './nodes.js';
import { oneOf } from './plan.mjs';
import type { Report } from './report.js';
import { patienceMs } from './workload.js';

const topic = 'keyed';
const keys = Array.from({ length: 12 }, (_, index) => `${index % 3}/${index}`);
const options = { valueDeserializer: json.deserialize<number> };

export class KeyReaders {
  readonly #random: Random;
  readonly #report: Report;
  /** The key of each value that was sent, and each key's highest acknowledged value. */
  readonly #sent: string[] = [];
  readonly #acknowledged = new Map<string, number>();
  /** The acknowledged writes of each key, oldest first. */
  readonly #writes = new Map(keys.map((key) => [key, [] as Write[]]));
  /** When each client began its last completed round of reads. */
  readonly #servedMs = new Map<string, number>();
  /** When the reader of each single node began its last completed lookup, and its last loaded table. */
  readonly #nodeServedMs = new Map<SimulatedNode, { lookup: number; table: number }>();
  #lastAcknowledgedKey = keys[0] as string;

  constructor(random: Random, report: Report) {
    [this.#random, this.#report] = [random, report];
  }

  async createTopic({ admin }: Client, replicationFactor: number, isStateTopic: boolean): Promise<void> {
    await admin.createTopic(topic, {
      partitions: 2,
      replicationFactor,
      configs: { 'cleanup.policy': 'compact', 'segment.bytes': '4096', ...(isStateTopic && { 'key.partitioner': 'murmur2' }) },
    });
  }

  async produce(client: Client, deliveryTimeoutMs: number, isProducing: () => boolean): Promise<void> {
    const producer = client.producer({ deliveryTimeoutMs, requestTimeoutMs: 4000 });
    const waiting = new Set<string>();
    const onFailure = (error: unknown) => this.#report.onViolation('client-error', `the writer of ${topic}: ${error}`);
    const write = async (key: string) => {
      const [value, sentWallMs] = [this.#sent.push(key) - 1, Date.now()];
      waiting.add(key);
      await producer.send({ topic, key, value: String(value) });
      waiting.delete(key);
      this.#acknowledged.set(key, value);
      this.#writes.get(key)?.push({ value, ackedMs: performance.now(), sentWallMs });
      this.#lastAcknowledgedKey = key;
    };
    // A write that waits does not hold up the other keys, so that a table has something to miss while one partition is unavailable.
    for (; isProducing(); await sleep(200)) {
      const key = oneOf(this.#random, keys);
      if (!waiting.has(key)) write(key).catch(onFailure);
    }
  }

  /** In each round it looks up a key, loads a new table, and lets a lasting table catch up. */
  async read(name: string, client: Client): Promise<never> {
    const lasting = this.#openLastingTable(name, client, 300);
    for (this.#servedMs.set(name, -1); ; await sleep(1500)) {
      const [startedMs, floor, key] = [performance.now(), new Map(this.#acknowledged), oneOf(this.#random, keys)];
      const check = (reader: string, each: string, value: number | null | undefined) =>
        this.#check(`${name}: ${reader}`, each, value, floor.get(each));
      try {
        check('a lookup', key, (await client.get(topic, key, options))?.value);
      } catch (error) {
        if (error instanceof MillraceError && error.retriable) continue;
        throw error;
      }
      const prefix = key.slice(0, 2);
      const table = client.table(topic, { ...options, filter: { keyPrefixes: [prefix] } });
      await table.ready();
      for (const each of keys) if (each.startsWith(prefix)) check('a new table', each, table.get(each));
      await table.close();
      while ([...floor].some(([each, value]) => (lasting.get(each) ?? -1) < value)) await sleep(100);
      for (const each of keys) check('the lasting table', each, lasting.get(each));
      this.#servedMs.set(name, startedMs);
    }
  }

  /**
   * Reads the most recently written key through one node's address alone. A read may fail or hang, but must not be stale. Reads
   * overlap, so that one that hangs does not hide the seconds in which a cut-off leader still responds.
   */
  async readFrom(node: SimulatedNode, login: object): Promise<never> {
    const [name, servedMs, timeoutMs] = [`the reader of ${node.address('gateway')}`, { lookup: -1, table: -1 }, 4000];
    this.#nodeServedMs.set(node, servedMs);
    const client = await connect(node.address('gateway'), {
      connectTimeoutMs: patienceMs,
      requestTimeoutMs: timeoutMs,
      directConnections: false,
      ...login,
    });
    this.#openLastingTable(name, client, 0);
    const checked = { name, intervalMs: 0, writes: this.#writes, report: this.#report };
    openCheckedStream(client, { topic, limit: 60, isWhole: false }, ({ key, value }) => [String(key), Number(value)], checked);
    const readers = {
      lookup: async (key: string) => (await client.get(topic, key, options))?.value,
      async table(key: string) {
        const table = client.table(topic, { ...options, filter: { keys: [key] }, signal: AbortSignal.timeout(timeoutMs) });
        return table
          .ready()
          .then(() => table.get(key))
          .finally(() => table.close());
      },
    };
    for (let round = 0; ; await sleep(800)) {
      const kind = round++ % 3 === 0 ? 'table' : 'lookup';
      const [startedMs, key] = [performance.now(), this.#lastAcknowledgedKey];
      const floor = this.#acknowledged.get(key);
      const onValue = (value: number | null | undefined) => {
        this.#check(`${name}: a ${kind}`, key, value, floor);
        servedMs[kind] = Math.max(servedMs[kind], startedMs);
      };
      readers[kind](key).then(onValue, () => undefined);
    }
  }

  #openLastingTable(name: string, client: Client, intervalMs: number): Table<string, number> {
    const open = () => client.table(topic, { ...options, intervalMs });
    return openCheckedTable(open, { name, intervalMs, writes: this.#writes, report: this.#report });
  }

  /** `floor` is the key's highest value that was acknowledged before the read began. */
  #check(reader: string, key: string, value: number | null | undefined, floor: number | undefined): void {
    if ((value ?? -1) < (floor ?? -1) || (typeof value === 'number' && this.#sent[value] !== key))
      this.#report.onViolation('wrong-value', `${reader} has ${value} for ${key}, after ${floor} was acknowledged`);
  }

  findWaiting(sinceMs: number, healthyNodes: readonly SimulatedNode[]): string | undefined {
    for (const [node, { lookup, table }] of this.#nodeServedMs)
      if (healthyNodes.includes(node) && Math.min(lookup, table) < sinceMs)
        return `no recent read by key through node ${node.id}`;
    const waiting = [...this.#servedMs].find(([, startedMs]) => startedMs < sinceMs);
    return waiting && `the reads by key of ${waiting[0]} have not caught up`;
  }
}
