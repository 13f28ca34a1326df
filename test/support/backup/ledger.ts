// A transactional workload, and a checker for torn transactions.
//
// Each teller owns one partition of three topics, and a group. A transfer writes its number to all three partitions, and commits
// the offset after its debit for the group.

import { type Client, MillraceError, type TransactionalProducer } from '@millrace/client';
import { readRecords } from './engine.js';

const topicConfigs = {
  debits: {},
  credits: { 'message.timestamp.type': 'LogAppendTime' },
  balances: { 'cleanup.policy': 'compact' },
};

export const ledgerTopics = Object.keys(topicConfigs);

const abortEvery = 5;
const transfersMax = 20_000;
const deliberateAbort = new Error('aborted by the test');

export async function createLedger(client: Client, tellersCount: number): Promise<readonly Teller[]> {
  for (const [name, configs] of Object.entries(topicConfigs))
    await client.admin.createTopic(name, { partitions: tellersCount, configs });
  return Array.from({ length: tellersCount }, (_, partition) => new Teller(client, partition));
}

export class Teller {
  /** The transfers whose commit was acknowledged. */
  readonly committed: string[] = [];
  readonly #producer: TransactionalProducer;
  readonly #partition: number;
  #count = 0;

  constructor(client: Client, partition: number) {
    this.#producer = client.producer({ transactionalId: `teller-${partition}` });
    this.#partition = partition;
  }

  /** `beforeCommit` runs while the transaction is open. If it throws, the transaction aborts. */
  async transfer(beforeCommit?: () => Promise<unknown>): Promise<void> {
    const partition = this.#partition;
    const value = String(++this.#count);
    await this.#producer.transaction(async (tx) => {
      const [debit] = await Promise.all(ledgerTopics.map((topic) => tx.send({ topic, partition, key: 'account', value })));
      tx.sendOffsets({
        groupId: `teller-${partition}`,
        offsets: [{ topic: 'debits', partition, offset: (debit?.offset ?? 0) + 1 }],
      });
      await beforeCommit?.();
    });
    this.committed.push(value);
  }

  /** Transfers without pause, through failures of the cluster, and aborts some transactions. */
  async run(signal: AbortSignal): Promise<void> {
    for (let round = 1; round < transfersMax && !signal.aborted; round++) {
      await this.transfer(round % abortEvery === 0 ? () => Promise.reject(deliberateAbort) : undefined).catch((error) => {
        if (error !== deliberateAbort && !(error instanceof MillraceError)) throw error;
      });
    }
  }
}

/** Returns a teller's committed debits. Throws if its other partitions or its group offset disagree with them. */
export async function readLedger(client: Client, partition: number) {
  const [debits = [], credits = [], balances = []] = await Promise.all(
    ledgerTopics.map((topic) => readRecords(client, topic, partition)),
  );
  const offset = (await client.admin.fetchOffsets(`teller-${partition}`)).get('debits')?.get(partition)?.offset;
  const last = debits.at(-1);
  const isWhole =
    debits.map(({ value }) => value).join() === credits.map(({ value }) => value).join() &&
    balances.at(-1)?.value === last?.value &&
    offset === (last && last.offset + 1);
  if (isWhole) return debits;
  throw new Error(
    `torn transaction: ${JSON.stringify({ debit: last, credit: credits.at(-1), balance: balances.at(-1), offset })}`,
  );
}
