// A `buffered` topic that really loses its page cache when all nodes lose power. This is the only loss that the campaign
// excuses: the last records before such a power cut.
import { setTimeout as sleep } from 'node:timers/promises';
import { read } from '@millrace/client/low-level';

/** @typedef {{ value: string, ackedMs: number }} Acked */

const topic = 'volatile';
const intervalMs = 100;
/** A checkpoint syncs the topic every 10 s. The rest is for a busy machine. */
const lossMsMax = 30_000;

export class VolatileTopic {
  /** @type {Acked[]} */
  #acks = [];
  /** @type {number[]} */
  #cutsMs = [];
  #isStopped = false;
  #running = Promise.resolve();

  /** @param {import('./churn.mjs').Client} client Closed when the writer stops. @param {number} replicationFactor */
  async start(client, replicationFactor) {
    await client.admin.createTopic(topic, { partitions: 1, replicationFactor, configs: { durability: 'buffered' } });
    this.#running = this.#run(client);
  }

  /** Call this while all nodes are down. */
  onPowerCutOfAll() {
    this.#cutsMs.push(performance.now());
  }

  /** @param {number} timeMs */
  findStuck(timeMs) {
    const isServed = this.#acks.length === 0 || (this.#acks.at(-1)?.ackedMs ?? 0) >= timeMs;
    return isServed ? undefined : `${topic} has acknowledged nothing since ${this.#acks.at(-1)?.value}`;
  }

  stop() {
    this.#isStopped = true;
    return this.#running;
  }

  /** Reads the topic and checks it. @param {import('./churn.mjs').Client} client @param {import('./report.mjs').Report} report */
  async check(client, report) {
    const acks = [...this.#acks];
    if (acks.length === 0) return;
    const stored = new Set();
    for await (const { value } of read(client, { topic, partition: 0, from: 'beginning' }))
      stored.add(Buffer.from(value ?? []).toString());
    for (const loss of findUnexcusedLosses(acks, stored, this.#cutsMs)) report.onViolation('lost-write', `${topic}: ${loss}`);
    const lostCount = acks.filter(({ value }) => !stored.has(value)).length;
    report.print(`${topic} lost ${lostCount} of ${acks.length} records in ${this.#cutsMs.length} power cuts of all nodes`);
  }

  /** A producer may fail when its last records are gone, so a new one takes over. @param {import('./churn.mjs').Client} client */
  async #run(client) {
    let producer = client.producer();
    for (let number = 0; !this.#isStopped; number += 1) {
      const value = String(number);
      try {
        await producer.send({ topic, partition: 0, value });
        this.#acks.push({ value, ackedMs: performance.now() });
      } catch {
        producer = client.producer();
      }
      await sleep(intervalMs);
    }
    await client.destroy();
  }
}

/**
 * Describes each lost record that was not among the last ones before a power cut of all nodes.
 * @param {readonly Acked[]} acks In order, each sent after the previous one.
 * @param {ReadonlySet<string>} stored @param {readonly number[]} cutsMs
 */
export function findUnexcusedLosses(acks, stored, cutsMs) {
  return acks.flatMap(({ value, ackedMs }, index) => {
    if (stored.has(value)) return [];
    const cutMs = cutsMs.find((ms) => ms >= ackedMs) ?? Number.POSITIVE_INFINITY;
    if (cutMs - ackedMs > lossMsMax) return [`${value} is gone, although no power cut of all nodes followed it closely`];
    const next = acks[index + 1];
    return next !== undefined && next.ackedMs <= cutMs && stored.has(next.value)
      ? [`${value} is gone, but not ${next.value}`]
      : [];
  });
}
