// Several transactional clients on one cluster, and the checks that their history needs from that cluster.

import * as lowLevel from '@millrace/client/low-level';
import { loadBuilt } from '../built.mjs';
import { TransactionHistory } from './history.mjs';
import { ledger, TransactionWorkload, table, transactionTimeoutMs } from './workload.mjs';

/** @type {typeof import('../../../bench/load/cluster/admin.js')} */
const { findUnstablePartition } = await loadBuilt('bench/load/cluster/admin.js');
/** @type {typeof import('../../../bench/load/cluster/until.js')} */
const { until } = await loadBuilt('bench/load/cluster/until.js');

/** @typedef {import('@millrace/client').Client} Client */
/** @typedef {import('./workload.mjs').Transactor} Transactor */

const tableConfigs = {
  'cleanup.policy': 'compact',
  'segment.bytes': '50000',
  'min.cleanable.dirty.ratio': '0.01',
  'delete.retention.ms': '3000',
};
const settleSecondsMax = transactionTimeoutMs / 1000 + 30;

export class TransactionLoad {
  /** @type {TransactionWorkload[]} */
  #workloads = [];
  #onViolation;
  #log;
  /** The final read. @type {import('./history.mjs').Logs} */
  #logs = [];

  /** @param {import('./history.mjs').OnViolation} onViolation @param {(text: string) => void} log */
  constructor(onViolation, log) {
    this.#onViolation = onViolation;
    this.#log = log;
    this.history = new TransactionHistory(onViolation);
  }

  /**
   * @param {Client} client
   * @param {Readonly<Record<string, () => Promise<Transactor> | Transactor>>} clients
   * @param {number} seed
   */
  async start(client, clients, seed) {
    await client.admin.createTopic(ledger.topic, { partitions: ledger.partitions, configs: { 'segment.bytes': '20000' } });
    await client.admin.createTopic(table.topic, { partitions: table.partitions, configs: tableConfigs });
    const scene = { history: this.history, log: this.#log };
    this.#workloads = Object.entries(clients).map(
      ([name, open], index) => new TransactionWorkload(name, open, seed + index, scene),
    );
  }

  /** Kills the process of one client. @param {number} choice */
  async crashClient(choice) {
    await this.#workloads[choice % this.#workloads.length]?.crash();
  }

  /** Describes a client that has not both committed and read a transaction that began after a time. @param {number} timeMs */
  findStuck(timeMs) {
    for (const { name, lastCommitted, lastRead, lastError } of this.#workloads) {
      if ((lastCommitted?.begunMs ?? -1) < timeMs)
        return `${name} has committed nothing since ${lastCommitted?.id} (${lastError})`;
      if ((lastRead?.begunMs ?? -1) < timeMs) return `${name} has read nothing committed since ${lastRead?.id}`;
    }
    return undefined;
  }

  /**
   * Stops the clients, waits until no transaction is open, and checks the history against what a new client reads.
   * @param {Client} client @param {readonly string[]} kafkaAddresses Those of all nodes.
   */
  async finish(client, kafkaAddresses) {
    for (const workload of this.#workloads) workload.stop();
    await this.#await('stuck', () => {
      const late = this.#workloads.find(({ hasStopped }) => !hasStopped);
      return late && `${late.name} has not ended its last transaction (${late.lastError})`;
    });
    await this.#await('hanging-transaction', async () =>
      (await Promise.all(kafkaAddresses.map(findUnstablePartition))).find((found) => found !== undefined),
    );
    const logs = (await readCommitted(client, ledger)).map((records) => records.map(([, value]) => value ?? ''));
    this.#logs = logs;
    await this.#await('stuck', () => this.#workloads.map(({ reader }) => this.history.findUnread(reader, logs)).find(Boolean));
    await this.end();
    this.history.checkLogs(logs);
    await this.readTable(client);
  }

  /**
   * Reads and checks the compacted topic once the load has ended. Returns the number of committed records.
   * @param {Client} client
   */
  async readTable(client) {
    const records = (await readCommitted(client, table)).flat();
    this.checkTable('the final read', records);
    return records.length;
  }

  /**
   * Checks committed records of the compacted topic, after `finish`.
   * @param {string} where @param {readonly (readonly [string, string | null])[]} records
   */
  checkTable(where, records) {
    this.history.checkTable(where, new Map(records.map(([key, value]) => [key, value?.trimEnd() ?? null])), this.#logs);
  }

  async end() {
    await Promise.all(this.#workloads.splice(0).map((workload) => workload.end()));
  }

  /** @param {string} kind @param {() => Promise<string | undefined> | string | undefined} findObstacle */
  async #await(kind, findObstacle) {
    const obstacle = await until(settleSecondsMax, findObstacle);
    if (obstacle !== undefined) this.#onViolation(kind, `after ${settleSecondsMax} s, ${obstacle}`);
  }
}

/** Returns the keys and values of each partition. @param {Client} client @param {typeof ledger} target */
async function readCommitted(client, { topic, partitions }) {
  const text = (/** @type {Uint8Array | null} */ bytes) => (bytes === null ? null : Buffer.from(bytes).toString());
  const read = async (/** @type {unknown} */ _, /** @type {number} */ partition) => {
    /** @type {[string, string | null][]} */
    const records = [];
    for await (const { key, value } of lowLevel.read(client, { topic, partition, from: 'beginning' }))
      records.push([text(key) ?? '', text(value)]);
    return records;
  };
  return Promise.all(Array.from({ length: partitions }, read));
}
