import type {
  BatchFailure,
  BatchMetadata,
  GroupConsumer,
  GroupOffset,
  Producer,
  ProducerRecord,
  TransactionalProducer,
} from '@millrace/client';
import type { Context } from './context.js';
import type { Topics } from './topics.js';

// The two ways in which `TaskRunner` can commit a cycle of work. `AtLeastOnce` writes with a plain producer, which the runner
// flushes through `barrier`, and then commits the input offsets, so a crash in between repeats output. `ExactlyOnce` puts the
// records and the offsets in one transaction, and needs no barrier.

export interface Output {
  write(record: ProducerRecord): unknown;
  /** Makes sure that the records written so far cannot be lost while later ones are kept. */
  barrier(): Promise<void> | undefined;
}

/** A processing guarantee: how an instance writes records and commits offsets. After any failure, it is closed and replaced. */
export interface Guarantee {
  /** Ends any transaction that an earlier producer of this instance left open. */
  prepare(): Promise<void>;
  /** Runs `work`, and commits its records and the offsets that it returns. It never settles before `work` has. */
  commit(work: (output: Output) => Promise<readonly GroupOffset[]>): Promise<void>;
  close(): Promise<void>;
}

export interface OutputListener {
  onDelivery(batch: BatchMetadata): void;
  /** Called for each batch that was not stored. */
  onError(failure: BatchFailure): void;
  /** The commit will fail, so `work` should stop. */
  onFailed(error: unknown): void;
}

/**
 * The producer's buffer has no real limit, because tasks cannot wait for space. The task runner bounds it by committing
 * early.
 */
const maxBufferedBytes = 2 ** 31 - 1;

function producerOptions({ batchSizeMax }: Topics) {
  return { maxBufferedBytes, maxBatchSize: Math.max(256, Math.min(256 * 1024, batchSizeMax)) };
}

export const instanceNameOf = (applicationId: string, instanceId: string) => `${applicationId}-${instanceId}`;

export function createGuarantee(context: Context, consumer: GroupConsumer, listener: OutputListener): Guarantee {
  return new (context.settings.guarantee === 'exactly-once' ? ExactlyOnce : AtLeastOnce)(context, consumer, listener);
}

class AtLeastOnce implements Guarantee {
  readonly #consumer: GroupConsumer;
  readonly #producer: Producer;
  #isClosed = false;

  constructor({ client, topics }: Context, consumer: GroupConsumer, { onDelivery, onError, onFailed }: OutputListener) {
    this.#consumer = consumer;
    this.#producer = client.producer({
      ...producerOptions(topics),
      onDelivery,
      onError: (failure) => {
        if (this.#isClosed) return;
        onError(failure);
        onFailed(failure.error);
      },
    });
  }

  prepare(): Promise<void> {
    return Promise.resolve();
  }

  async commit(work: (output: Output) => Promise<readonly GroupOffset[]>): Promise<void> {
    const producer = this.#producer;
    const offsets = await work({ write: (record) => producer.write(record), barrier: () => producer.flush() });
    await this.#consumer.commit(offsets);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#producer.destroy();
    return Promise.resolve();
  }
}

class ExactlyOnce implements Guarantee {
  readonly #consumer: GroupConsumer;
  readonly #producer: TransactionalProducer;
  readonly #listener: OutputListener;

  constructor({ client, settings, directory, topics }: Context, consumer: GroupConsumer, listener: OutputListener) {
    this.#consumer = consumer;
    this.#listener = listener;
    this.#producer = client.producer({
      ...producerOptions(topics),
      transactionalId: instanceNameOf(settings.applicationId, directory.instanceId),
      transactionTimeoutMs: settings.transactionTimeoutMs,
      onDelivery: listener.onDelivery,
      onError: listener.onError,
    });
  }

  prepare(): Promise<void> {
    return this.#producer.initTransactions();
  }

  async commit(work: (output: Output) => Promise<readonly GroupOffset[]>): Promise<void> {
    let working: Promise<readonly GroupOffset[]> | undefined;
    try {
      await this.#producer.transaction(async (tx) => {
        tx.signal.addEventListener('abort', () => this.#listener.onFailed(tx.signal.reason));
        working = work({ write: tx.write, barrier: () => undefined });
        tx.sendOffsets({ consumer: this.#consumer, offsets: await working });
      });
    } finally {
      await working?.catch(() => undefined);
    }
  }

  close(): Promise<void> {
    return this.#producer.close();
  }
}
