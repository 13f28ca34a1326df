// Clients that read a compacted topic by key. One producer counts upwards, so a value says how recent it is.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, json, MillraceError } from '@millrace/client';
import type { Random } from '../fault/crash/kill/random.mjs';
import { oneOf } from './plan.mjs';
import type { Report } from './report.js';

const topic = 'keyed';
const keys = Array.from({ length: 12 }, (_, index) => `${index % 3}/${index}`);
const options = { valueDeserializer: json.deserialize<number> };

export class KeyReaders {
  readonly #random: Random;
  readonly #report: Report;
  /** The key of each value that was sent, and each key's highest acknowledged value. */
  readonly #sent: string[] = [];
  readonly #acknowledged = new Map<string, number>();
  /** When each client began its last completed round of reads. */
  readonly #servedMs = new Map<string, number>();

  constructor(random: Random, report: Report) {
    [this.#random, this.#report] = [random, report];
  }

  async createTopic({ admin }: Client, replicationFactor: number): Promise<void> {
    await admin.createTopic(topic, {
      partitions: 2,
      replicationFactor,
      configs: { 'cleanup.policy': 'compact', 'segment.bytes': '4096' },
    });
  }

  async produce(client: Client, deliveryTimeoutMs: number, isProducing: () => boolean): Promise<void> {
    const producer = client.producer({ deliveryTimeoutMs, requestTimeoutMs: 4000 });
    for (; isProducing(); await sleep(200)) {
      const key = oneOf(this.#random, keys);
      const value = this.#sent.push(key) - 1;
      await producer.send({ topic, key, value: String(value) });
      this.#acknowledged.set(key, value);
    }
  }

  /** In each round it looks up a key, loads a new table, and lets a lasting table catch up. */
  async read(name: string, client: Client): Promise<never> {
    const lasting = client.table(topic, { ...options, intervalMs: 300 });
    for (this.#servedMs.set(name, -1); ; await sleep(1500)) {
      const [startedMs, floor, key] = [performance.now(), new Map(this.#acknowledged), oneOf(this.#random, keys)];
      const check = (reader: string, each: string, value: number | null | undefined) => {
        if ((value ?? -1) < (floor.get(each) ?? -1) || (typeof value === 'number' && this.#sent[value] !== each))
          this.#report.onViolation(
            'wrong-value',
            `${name}: ${reader} has ${value} for ${each}, after ${floor.get(each)} was acknowledged`,
          );
      };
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

  findWaiting(sinceMs: number): string | undefined {
    const waiting = [...this.#servedMs].find(([, startedMs]) => startedMs < sinceMs);
    return waiting && `the reads by key of ${waiting[0]} have not caught up`;
  }
}
