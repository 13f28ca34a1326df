// Load on the metadata and on retention. Topics are created and deleted, and one topic loses its old segments, so that a node
// returns from a fault to topics and log starts that have changed without it.
import { setTimeout as sleep } from 'node:timers/promises';

/** @typedef {Awaited<ReturnType<typeof import('./built.mjs').sdk.connect>>} Client */

const intervalMs = 1000;
const topicsMax = 4;
const trimmed = { topic: 'trimmed', configs: { 'retention.bytes': '1', 'segment.bytes': '100000' }, value: 'x'.repeat(60_000) };

export class Churn {
  /** The topics that may exist, oldest first. @type {string[]} */
  #topics = [];
  /** Topics whose creation and only record were acknowledged, and that were never asked to be deleted. @type {Set<string>} */
  #written = new Set();
  /** Topics whose creation and deletion were acknowledged. @type {Set<string>} */
  #deleted = new Set();
  #isStopped = false;
  #running = Promise.resolve();

  /** @param {Client} client Closed when the churn stops. @param {number} replicationFactor */
  async start(client, replicationFactor) {
    await client.admin.createTopic(trimmed.topic, { partitions: 1, replicationFactor, configs: trimmed.configs });
    this.#running = this.#run(client, replicationFactor);
  }

  stop() {
    this.#isStopped = true;
    return this.#running;
  }

  /**
   * Describes the acknowledged changes that did not last.
   * @param {readonly ReadonlyMap<string, unknown>[]} stored The partitions that have records on each node.
   */
  findUndone(stored) {
    const isStored = (/** @type {string} */ topic) => stored.some((partitions) => partitions.has(`${topic}-0`));
    return [
      ...[...this.#written].filter((topic) => !isStored(topic)).map((topic) => `the record in ${topic} is gone`),
      ...[...this.#deleted].filter(isStored).map((topic) => `${topic} was deleted and is still stored`),
    ];
  }

  /** Requests fail during faults, which leaves their outcome unknown. @param {Client} client @param {number} replicationFactor */
  async #run(client, replicationFactor) {
    const producer = client.producer();
    for (let number = 0; !this.#isStopped; number += 1) {
      const topic = `brief${number}`;
      const create = async () => {
        this.#topics.push(topic);
        await client.admin.createTopic(topic, { partitions: 2, replicationFactor });
        await producer.send({ topic, partition: 0, value: topic });
        this.#written.add(topic);
      };
      const write = () => producer.send({ topic: trimmed.topic, value: trimmed.value });
      await Promise.allSettled([create(), this.#deleteOldest(client), write(), sleep(intervalMs)]);
    }
    await client.destroy();
  }

  /** @param {Client} client */
  async #deleteOldest(client) {
    const topic = this.#topics.length > topicsMax ? this.#topics.shift() : undefined;
    if (topic === undefined) return;
    const wasWritten = this.#written.delete(topic);
    await client.admin.deleteTopic(topic);
    if (wasWritten) this.#deleted.add(topic);
  }
}
