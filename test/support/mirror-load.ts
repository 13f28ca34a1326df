import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '@millrace/client';
import { expect, onTestFinished } from 'vitest';
import type { Driver } from './driver.mjs';
import { eventually } from './mirror.js';

interface Write {
  readonly topic: string;
  readonly partition: number;
  readonly key: string;
  readonly value: string;
}

/** Runs one transaction. It may reject unless that has committed. */
type Transact = (writes: readonly Write[], isCommit: boolean) => Promise<unknown>;

const pauseMs = 30;
const transactionsMax = 20_000;

/** Writes unique values to three partitions until it is stopped, in transactions of which every fourth aborts. */
export class Load {
  /** The values whose commit was acknowledged. */
  readonly committed: string[] = [];
  readonly #running: Promise<void>;
  #isStopping = false;
  #isAbandoned = false;

  constructor(topic: string, transact: Transact) {
    this.#running = this.#run(topic, transact);
    onTestFinished(() => {
      this.#isAbandoned = true;
    });
  }

  advances(): Promise<void> {
    const before = this.committed.length;
    return eventually(() => expect(this.committed.length).toBeGreaterThan(before + 100));
  }

  /** Ends after the next commit, so that no transaction stays open. */
  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#running;
  }

  async #run(topic: string, transact: Transact): Promise<void> {
    for (let number = 0; number < transactionsMax && !this.#isAbandoned; number++) {
      const isCommit = number % 4 !== 3;
      const writes = Array.from({ length: 30 }, (_, index) => ({
        topic,
        partition: index % 3,
        key: `${index}`,
        value: `${isCommit ? '' : 'aborted '}${number}.${index}`,
      }));
      const [{ status }] = await Promise.allSettled([transact(writes, isCommit), sleep(pauseMs)]);
      if (!isCommit || status === 'rejected') continue;
      this.committed.push(...writes.map(({ value }) => value));
      if (this.#isStopping) return;
    }
  }
}

export function sdkTransactions(client: Client): Transact {
  const producer = client.producer({ transactionalId: 'load', compression: 'lz4' });
  return (writes, isCommit) =>
    producer.transaction(async (tx) => {
      await Promise.all(writes.map((write) => tx.send(write)));
      if (!isCommit) throw new Error('aborted on purpose');
    });
}

/** For a driver of transactions/transactors.mjs. After a failure, it starts a new producer. */
export function driverTransactions(driver: Driver): Transact {
  let isUsable = false;
  return async (writes, isCommit) => {
    if (!isUsable) await driver.call('init', { id: 'load', timeoutMs: 60_000 });
    isUsable = false;
    await driver.call('begin');
    await driver.call('send', { writes });
    await driver.call(isCommit ? 'commit' : 'abort');
    isUsable = true;
  };
}
