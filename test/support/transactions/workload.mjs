// One client that runs transactions until it is stopped. Each writes to a plain and a compacted topic, reads the plain topic,
// and commits a consumed offset. Most commit. The others abort, or are left open for a new producer or the timeout to abort.
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../fault/crash/kill/random.mjs';

/** @typedef {import('./history.mjs').Transaction} Transaction */
/** @typedef {import('./transactors.mjs').Write} Write */
/** @typedef {Pick<import('../driver.mjs').Driver, 'call' | 'kill' | 'hasExited'>} Transactor */

export const ledger = { topic: 'ledger', partitions: 3 };
export const table = { topic: 'table', partitions: 2 };
export const transactionTimeoutMs = 8000;
/** Node options with which compaction acts within seconds. */
export const eagerOptions = ['--log-cleaner-backoff-ms', '500'];

const pauseMs = 40;
/** Values of the compacted topic are padded with spaces, so that segments fill. */
const tableValueSize = 1000;
/** A key that is written once is deleted this many transactions later, by when it is in an older segment. */
const deletionDelay = 40;
const isLeftToTimeOut = (/** @type {number} */ number) => number % 500 === 30;

/**
 * @typedef {object} WorkloadScene
 * @property {import('./history.mjs').TransactionHistory} history
 * @property {(text: string) => void} log
 */

export class TransactionWorkload {
  #open;
  #scene;
  #random;
  /** @type {Transactor | undefined} */
  #transactor;
  #processesCount = 0;
  #abandonedIdsCount = 0;
  #transactionsCount = 0;
  /** @type {Transaction | undefined} */
  #last;
  #needsProducer = true;
  /** @type {'running' | 'stopping' | 'reading' | 'ended'} */
  #phase = 'running';
  #finished;
  /** Names the consumer. Each process starts a new one at the beginning. */
  reader = '';
  /** The last transaction that this client committed, and the last whose record it read. @type {Transaction | undefined} */
  lastCommitted;
  /** @type {Transaction | undefined} */
  lastRead;
  lastError = 'no error';

  /**
   * @param {string} name
   * @param {() => Promise<Transactor> | Transactor} open
   * @param {number} seed
   * @param {WorkloadScene} scene
   */
  constructor(name, open, seed, scene) {
    this.name = name;
    this.#open = open;
    this.#scene = scene;
    this.#random = new Random(seed);
    this.#finished = this.#run();
  }

  /** Whether the client has stopped and its last transaction has ended. It goes on reading. */
  get hasStopped() {
    return this.#phase === 'reading';
  }

  stop() {
    if (this.#phase === 'running') this.#phase = 'stopping';
  }

  /** Kills the client's process. A new one takes over its transactional id. */
  async crash() {
    await this.#transactor?.kill();
  }

  async end() {
    this.#phase = 'ended';
    await this.crash();
    await this.#finished;
    await this.crash();
  }

  async #run() {
    while (this.#phase !== 'ended') {
      await this.#step().catch((error) => {
        this.lastError = String(error).slice(0, 500);
        this.#scene.log(`${this.name} failed after ${this.#last?.id}: ${this.lastError}`);
        this.#needsProducer = true;
      });
      await sleep(pauseMs);
    }
  }

  async #step() {
    const transactor = await this.#runningTransactor();
    if (this.#needsProducer) {
      await transactor.call('init', { id: `${this.name}-${this.#abandonedIdsCount}`, timeoutMs: transactionTimeoutMs });
      await this.#fetchOffset(transactor);
      this.#needsProducer = false;
    }
    if (this.#phase === 'running') return this.#transact(transactor);
    if (this.#phase === 'stopping') this.#phase = 'reading';
    return this.#poll(transactor);
  }

  async #runningTransactor() {
    if (this.#transactor?.hasExited === false) return this.#transactor;
    const transactor = await this.#open();
    this.#transactor = transactor;
    this.#needsProducer = true;
    this.#processesCount += 1;
    this.reader = `${this.name}#${this.#processesCount}`;
    await transactor.call('assign', { ...ledger, isolation: 'read_committed' }).catch(async (error) => {
      await transactor.kill();
      throw error;
    });
    return transactor;
  }

  /** @param {Transactor} transactor */
  async #transact(transactor) {
    const { transaction, writes } = this.#plan(this.#transactionsCount++);
    this.#last = transaction;
    this.#scene.history.onBegin(transaction);
    try {
      await transactor.call('begin');
      // The second request continues the transaction in some partitions, and adds others.
      for (const half of [0, 1]) await transactor.call('send', { writes: writes.filter((_, index) => index % 2 === half) });
      await this.#poll(transactor, transaction);
      await this.#finish(transactor, transaction);
    } finally {
      this.#scene.log(`${transaction.id} is ${transaction.state}`);
    }
    if (!this.#needsProducer && this.#random.chance(0.2)) await this.#fetchOffset(transactor);
  }

  /** @param {Transactor} transactor @param {Transaction} transaction */
  async #finish(transactor, transaction) {
    if (isLeftToTimeOut(transaction.number)) {
      this.#abandonedIdsCount += 1;
      this.#needsProducer = true;
      return;
    }
    await transactor.call('sendOffset', { group: this.#group, topic: ledger.topic, offset: transaction.number });
    if (this.#random.chance(0.02)) {
      this.#needsProducer = true;
    } else if (this.#random.chance(0.25)) {
      transaction.state = 'aborted';
      await transactor.call('abort');
    } else {
      transaction.state = 'committing';
      await transactor.call('commit');
      transaction.state = 'committed';
      this.lastCommitted = transaction;
    }
  }

  /** @param {number} number */
  #plan(number) {
    const [random, client, id] = [this.#random, this.name, `${this.name}:${number}`];
    const values = Array.from({ length: random.between(2, 5) }, (_, index) => `${id}/${index}`);
    /** @type {[number, string | null][]} Negative keys change all the time. */
    const entries = [
      [-random.between(1, 6), random.chance(0.2) ? null : id],
      [-random.between(7, 12), id],
      number % 2 === 0 || number < deletionDelay ? [number, id] : [number - deletionDelay + 1, null],
    ];
    const keyOf = (/** @type {number} */ key) => `${client}.${key}`;
    /** @type {Write[]} */
    const writes = [
      ...values.map((value) => ({ topic: ledger.topic, partition: random.between(0, ledger.partitions - 1), key: null, value })),
      ...entries.map(([key, value]) => {
        const partition = Math.abs(key >> 1) % table.partitions;
        return { topic: table.topic, partition, key: keyOf(key), value: value?.padEnd(tableValueSize) ?? null };
      }),
    ];
    const changes = new Map(entries.map(([key, value]) => [keyOf(key), value]));
    /** @type {Transaction} */
    const transaction = { id, client, number, state: 'open', begunMs: performance.now(), values, changes };
    return { transaction, writes };
  }

  /** @param {Transactor} transactor @param {Transaction} [within] */
  async #poll(transactor, within) {
    const { history } = this.#scene;
    /** @type {import('./transactors.mjs').Polled[]} */
    const records = await transactor.call('poll');
    for (const record of records) {
      history.onRead(this.reader, record, within);
      this.lastRead = history.sourceOf(record.value);
    }
  }

  /** @param {Transactor} transactor */
  async #fetchOffset(transactor) {
    const offset = Number(await transactor.call('committed', { group: this.#group, topic: ledger.topic }));
    if (this.#last !== undefined) this.#scene.history.onOffsetFetched(this.#last, offset);
  }

  get #group() {
    return `${this.name}-transactions`;
  }
}
