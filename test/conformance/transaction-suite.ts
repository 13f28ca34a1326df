import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { type Driver, killDrivers } from '../support/driver.mjs';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { killAll } from '../support/node-process.mjs';
import { TransactionLoad } from '../support/transactions/load.mjs';
import type { Polled } from '../support/transactions/transactors.mjs';
import { crashNode, transactionCoordinatorOf, transactionOptions } from './transaction-cluster.js';

// The transactions of one client library, on three nodes. test/support/transactions/transactors.mjs lists the commands.

export interface TransactorUnderTest {
  open(cluster: KafkaCluster): Promise<Driver>;
  /** The error of a producer whose transactional id was taken over. */
  readonly fenced: RegExp;
  /** The library cannot wait for pending offsets, which the history checks rely on. */
  readonly lacksStableOffsets?: true;
}

const pollOptions = { timeout: 60_000, interval: 50 };
const longTimeoutMs = 120_000;

/** A client whose transactional id, group and topic have the same name. */
class Session {
  readonly driver: Driver;
  readonly #topic: string;
  #values: string[] = [];

  constructor(driver: Driver, topic: string) {
    this.driver = driver;
    this.#topic = topic;
  }

  async init(timeoutMs = longTimeoutMs): Promise<void> {
    await this.driver.call('init', { id: this.#topic, timeoutMs });
  }

  /** Leaves a transaction open, with one record and a consumed offset. */
  async write(value: string, offset: number): Promise<void> {
    await this.driver.call('begin');
    await this.send(value);
    await this.driver.call('sendOffset', { group: this.#topic, topic: this.#topic, offset });
  }

  async send(value: string): Promise<void> {
    await this.driver.call('send', { writes: [{ topic: this.#topic, partition: 0, key: null, value }] });
  }

  async assign(isolation: 'read_committed' | 'read_uncommitted'): Promise<void> {
    this.#values = [];
    await this.driver.call('assign', { topic: this.#topic, partitions: 1, isolation });
  }

  async read(): Promise<readonly string[]> {
    this.#values.push(...(await this.driver.call<Polled[]>('poll')).map(({ value }) => value));
    return this.#values;
  }

  async expectRead(...values: readonly string[]): Promise<void> {
    await expect.poll(() => this.read(), pollOptions).toEqual(values);
  }

  async expectOffset(offset: number): Promise<void> {
    await expect.poll(() => this.driver.call('committed', { group: this.#topic, topic: this.#topic }), pollOptions).toBe(offset);
  }
}

export function testTransactions(library: TransactorUnderTest): void {
  let cluster: KafkaCluster;
  let driver: Driver;

  removeDirectoriesAfterwards();
  afterAll(killDrivers);
  afterAll(killAll);
  beforeAll(async () => {
    cluster = await KafkaCluster.start(transactionOptions);
    driver = await library.open(cluster);
  });

  async function startSession(topic: string, replicas = [1, 2, 3]): Promise<Session> {
    await cluster.createTopic(topic, replicas);
    const session = new Session(driver, topic);
    await session.init();
    await session.assign('read_committed');
    return session;
  }

  test('anomaly 5: a committed reader gets neither aborted nor open records, and an uncommitted reader gets all', async () => {
    const session = await startSession('isolated');
    for (const [index, end] of ['commit', 'abort', 'commit'].entries()) {
      await session.write(`${end} ${index}`, index);
      await driver.call(end);
    }
    await session.expectOffset(2);
    await session.write('open', 3);
    await session.assign('read_uncommitted');
    await session.expectRead('commit 0', 'abort 1', 'commit 2', 'open');
    await session.assign('read_committed');
    await session.expectRead('commit 0', 'commit 2');
    await driver.call('abort');
    await session.expectOffset(2);
    await session.write('last', 4);
    await driver.call('commit');
    await session.expectRead('commit 0', 'commit 2', 'last');
  });

  test('anomaly 9: a new producer aborts the transaction of the old one, which is fenced', async () => {
    const zombie = await startSession('fenced');
    await zombie.write('zombie', 1);
    const successor = new Session(await library.open(cluster), 'fenced');
    await successor.init();
    await successor.write('successor', 2);
    await expect(driver.call('commit')).rejects.toThrow(library.fenced);
    await successor.driver.call('commit');
    await zombie.expectRead('successor');
    await zombie.expectOffset(2);
    await successor.driver.kill();
  });

  test('the transaction of a killed client is aborted after its timeout, which releases later records', async () => {
    const survivor = await startSession('timed-out');
    const doomed = new Session(await library.open(cluster), 'timed-out');
    await doomed.driver.call('init', { id: 'doomed', timeoutMs: 8000 });
    await doomed.write('doomed', 1);
    await doomed.driver.kill();
    await driver.call('begin');
    await survivor.send('later');
    await driver.call('commit');
    await survivor.expectRead('later');
    await survivor.expectOffset(-1);
  });

  test('anomaly 7: an open transaction commits after a kill -9 of its coordinator, which also leads its partition', async () => {
    const doomed = await transactionCoordinatorOf(cluster, 'moved');
    const session = await startSession('moved', [doomed, ...cluster.running.filter((nodeId) => nodeId !== doomed)]);
    await session.write('before', 1);
    await crashNode(cluster, doomed, async () => {
      await session.send('after');
      expect(await session.read()).toEqual([]);
      await driver.call('commit');
      await session.expectRead('before', 'after');
      await session.expectOffset(1);
    });
  });

  if (library.lacksStableOffsets) return;

  test('anomalies 5 to 7: two clients leave a valid history while they and every node are killed in turn', async () => {
    await driver.kill();
    const violations: string[] = [];
    const load = new TransactionLoad(
      (kind, text) => violations.push(`${kind}: ${text}`),
      () => undefined,
    );
    const progress = async () => {
      const sinceMs = performance.now();
      await expect.poll(() => load.findStuck(sinceMs), pollOptions).toBeUndefined();
    };
    const client = await connect(cluster.processes.gateways);
    try {
      await load.start(client, { first: () => library.open(cluster), second: () => library.open(cluster) }, 1);
      await progress();
      for (const nodeId of cluster.processes.nodeIds) {
        await crashNode(cluster, nodeId, progress);
        await load.crashClient(nodeId);
        await progress();
      }
      await expect.poll(() => load.history.countOf('committed'), pollOptions).toBeGreaterThan(100);
      await load.finish(client, cluster.processes.kafkaAddresses);
      // Each transaction writes up to three records to the compacted topic. The cleaner may not have had its turn yet.
      await expect.poll(() => load.readTable(client), pollOptions).toBeLessThan(2.5 * load.history.countOf('committed'));
    } finally {
      await Promise.all([load.end(), client.close()]);
    }
    expect(violations.slice(0, 10)).toEqual([]);
  }, 400_000);
}
