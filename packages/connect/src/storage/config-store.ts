// The connectors of a group. Any worker may change them, and changes are serializable without a leader:
//
// 1. The writer takes the group's one transactional id for configurations, which fences any other writer.
// 2. It reads the topic to its end, decides, and commits.
// 3. If another writer has taken the id meanwhile, the commit fails and the change starts again.

import { type Client, ProducerFencedError, type Transaction, TransactionAbortedError } from '@millrace/client';
import { backoffMs, retry, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { RawConfig } from '../api/config.js';
import type { Authors, ConnectorSummary } from '../control/status.js';
import type { CompactedTopic } from './compacted-topic.js';

export interface StoredConnector extends Omit<ConnectorSummary, keyof Authors> {
  /**
   * Unverified: any client that may write to the configuration topic can forge it. Read it through `Owners`, which checks the
   * signature.
   */
  readonly ownership?: Ownership | undefined;
  /** The configuration as it was given. References to secrets are not resolved. */
  readonly rawConfig: RawConfig;
  /**
   * An external resource that no other connector may use, such as a replication slot. Its ID is hashed, because it may be made
   * from secrets.
   */
  readonly exclusiveResource?: { readonly setting: string; readonly idHash: string } | undefined;
  /**
   * The transactional ids of earlier generations that are not known to be fenced. A generation is the set of tasks that run one
   * version of the configuration.
   */
  readonly unfencedIds: readonly string[];
}

/** The principal that last saved a connector's settings on a secured cluster, with the workers' signature. */
export interface Ownership extends Required<Authors> {
  readonly voucher: string;
  readonly signature: string;
}

type Change<Result> = (current: StoredConnector | undefined, transaction: Transaction) => Result | Promise<Result>;

/** The timeout of a change's transaction. Readers wait this long if a writer dies before its commit. */
const transactionTimeoutMs = 15_000;
const conflictBackoff = { initialMs: 50, maxMs: 2_000 };

export class ConfigStore {
  readonly #client: Client;
  readonly #topic: CompactedTopic<StoredConnector>;
  readonly #writes = new Semaphore(1);

  constructor(client: Client, topic: CompactedTopic<StoredConnector>) {
    this.#client = client;
    this.#topic = topic;
  }

  get(name: string): StoredConnector | undefined {
    return this.#topic.table.get(name);
  }

  all(): readonly StoredConnector[] {
    return [...this.#topic.table.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  onChange(listener: () => void): void {
    this.#topic.table.on('change', listener);
  }

  readToEnd(signal: AbortSignal): Promise<void> {
    return this.#topic.readToEnd(signal);
  }

  /** Stores what `change` returns; undefined deletes the connector. `change` may run several times. */
  update<Result extends StoredConnector | undefined>(name: string, signal: AbortSignal, change: Change<Result>): Promise<Result> {
    const delayAfter = (error: unknown, failuresCount: number) => {
      const isConflict = error instanceof ProducerFencedError || (error instanceof TransactionAbortedError && error.retriable);
      return isConflict ? backoffMs(conflictBackoff, failuresCount) : undefined;
    };
    const updating = this.#writes.run(() => retry(systemClock, () => this.#tryUpdate(name, signal, change), delayAfter, signal));
    return unlessAborted(updating, signal);
  }

  /** Fences the transactional ids of a connector's earlier generations, so that their tasks can no longer commit. */
  async fenceEarlierGenerations({ name, unfencedIds }: StoredConnector, signal: AbortSignal): Promise<void> {
    if (unfencedIds.length === 0) return;
    await Promise.all(unfencedIds.map((id) => this.#fence(id, signal)));
    await this.update(name, signal, (current) => {
      if (!current?.unfencedIds.some((id) => unfencedIds.includes(id))) return current;
      return { ...current, unfencedIds: current.unfencedIds.filter((id) => !unfencedIds.includes(id)) };
    });
  }

  async #fence(transactionalId: string, signal: AbortSignal): Promise<void> {
    const producer = this.#client.producer({ transactionalId });
    await unlessAborted(producer.initTransactions(), signal).finally(() => producer.destroy());
  }

  async #tryUpdate<Result extends StoredConnector | undefined>(
    name: string,
    signal: AbortSignal,
    change: Change<Result>,
  ): Promise<Result> {
    const producer = this.#client.producer({ transactionalId: this.#topic.name, transactionTimeoutMs });
    try {
      await unlessAborted(producer.initTransactions(), signal);
      await this.readToEnd(signal);
      const result = await producer.transaction(async (transaction) => {
        const current = this.get(name);
        const next = await change(current, transaction);
        if (next !== current) await transaction.write(this.#topic.record(name, next ?? null));
        return next;
      });
      await this.readToEnd(signal);
      return result;
    } finally {
      producer.destroy();
    }
  }
}
