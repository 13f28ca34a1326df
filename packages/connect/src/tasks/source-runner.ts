// Runs a source task exactly once. Records and their offsets are committed in one transaction, and a task starts in this order:
//
// 1. It takes its transactional id. Earlier instances of the same task can no longer commit.
// 2. It reads the configurations to their end, and stops unless its generation is the current one. Without this, a worker that
//    was frozen before step 1 could take back an id that a later generation has fenced.
// 3. It fences the earlier generations, whose tasks may have divided the work differently.
// 4. It reads the offsets to their end. Nothing else can change those of its source partitions now.
//
// After any failure, including a commit with an unknown outcome, the task starts again at step 1.

import { setImmediate } from 'node:timers/promises';
import type { Transaction, TransactionalProducer } from '@millrace/client';
import { unlessAborted } from '@millrace/common/async';
import type { SourceBatch, SourceOffset } from '../api/source.js';
import type { SourceConfig } from '../config/connector-config.js';
import { offsetLookup, type StoredOffsets, sourcePartitionKey } from '../data/offsets.js';
import { transactionalIdOf } from '../storage/generations.js';
import { BatchQueue } from './batch-queue.js';
import type { Attempt, TaskRunner } from './context.js';
import { type EncodedBatch, SourceEncoder } from './source-encoder.js';

/** The idle time after which a source counts as caught up, and its transaction commits. */
const idleCommitMs = 10;
const batchSizeMin = 256;

interface TransactionContents {
  readonly offsets: Map<string, SourceOffset>;
  batchCount: number;
  recordCount: number;
  deadLetterCount: number;
}

export class SourceRunner implements TaskRunner {
  readonly #attempt: Attempt<SourceConfig>;
  readonly #producer: TransactionalProducer;
  /** The encoded batches that wait for the producer. The queue lets the source read and convert while a commit is in flight. */
  readonly #queue: BatchQueue<EncodedBatch>;
  readonly #commitListeners: ((offsets: readonly SourceOffset[]) => void)[] = [];
  #isInTransaction = false;
  #queuedBatchCount = 0;
  #committedBatchCount = 0;
  /**
   * How many batches must be committed before the task is RUNNING. A source calls `starting` when it begins a phase such as a
   * snapshot, which makes this infinite. Its next `heartbeat` ends the phase, and sets this to the number of batches queued so
   * far.
   */
  #startingBatchCount = 0;

  constructor(attempt: Attempt<SourceConfig>) {
    const { worker, stored, context, config } = attempt;
    this.#attempt = attempt;
    this.#queue = new BatchQueue(context.signal);
    this.#producer = worker.client.producer({
      transactionalId: transactionalIdOf(worker.group, stored, context.taskId),
      compression: config.source['producer.override.compression.type'],
      maxBatchSize: Math.max(batchSizeMin, attempt.batching.sizeMax),
      maxBufferedBytes: 4 * 1024 * 1024,
    });
  }

  async run(): Promise<void> {
    const { fail } = this.#attempt;
    const offsets = await this.#fenceAndReadOffsets();
    const writing = this.#write().catch(fail);
    // The batches before a failure of the source are still committed.
    const [reading] = await Promise.allSettled([this.#read(offsets).finally(() => this.#queue.close()), writing]);
    if (reading.status === 'rejected') throw reading.reason;
  }

  destroy(): void {
    this.#producer.destroy();
  }

  async #fenceAndReadOffsets(): Promise<StoredOffsets> {
    const { worker, stored, context } = this.#attempt;
    const { signal } = context;
    await unlessAborted(this.#producer.initTransactions(), signal);
    await worker.configs.readToEnd(signal);
    const current = worker.configs.get(stored.name);
    if (current?.generation !== stored.generation) throw new Error('the connector was changed while this task was starting');
    await worker.configs.fenceEarlierGenerations(current, signal);
    return worker.offsets.read(stored.name, signal);
  }

  async #read(offsets: StoredOffsets): Promise<void> {
    const { config, context, health } = this.#attempt;
    const encoder = new SourceEncoder(this.#attempt);
    // While a transaction is open, only its commit is progress: a healthy source must not hide a stuck commit.
    const heartbeat = (activity?: string) => {
      this.#startingBatchCount = Math.min(this.#startingBatchCount, this.#queuedBatchCount);
      this.#reportCapturing();
      if (!this.#isInTransaction) context.heartbeat(activity);
      else if (activity !== undefined) health.setActivity(config.secrets.redact(activity));
    };
    const starting = (activity: string) => {
      if (context.signal.aborted) return;
      this.#startingBatchCount = Number.POSITIVE_INFINITY;
      health.setActivity(config.secrets.redact(activity));
      health.notCapturing();
    };
    const onCommit = (listener: (offsets: readonly SourceOffset[]) => void) => void this.#commitListeners.push(listener);
    for await (const batch of config.connector.read({ ...context, ...offsetLookup(offsets), heartbeat, starting, onCommit })) {
      await this.#enqueue(batch, encoder);
      await this.#queue.waitForSpace();
      // A source that never waits for I/O would otherwise block heartbeats and the other tasks.
      await setImmediate();
      if (context.signal.aborted) return;
    }
  }

  #reportCapturing(): void {
    const { context, health } = this.#attempt;
    if (this.#committedBatchCount >= this.#startingBatchCount && !context.signal.aborted) health.capturing();
  }

  /**
   * Encodes and queues a batch. On an error it fails the task instead of throwing, because a throw would wait for the source's
   * cleanup, which may itself wait for the signal to abort.
   */
  async #enqueue(batch: SourceBatch, encoder: SourceEncoder): Promise<void> {
    const { context, health, fail } = this.#attempt;
    try {
      this.#queue.add(await unlessAborted(encoder.encode(batch), context.signal));
      this.#queuedBatchCount++;
      if (batch.records.length > 0) health.hasFailedBatch = false;
    } catch (error) {
      if (!context.signal.aborted) health.hasFailedBatch = true;
      fail(error);
    }
  }

  async #write(): Promise<void> {
    const { health, context } = this.#attempt;
    while (await this.#queue.waitForBatches()) {
      this.#isInTransaction = true;
      const { offsets, batchCount, recordCount, deadLetterCount } = await this.#producer.transaction((transaction) =>
        this.#fill(transaction),
      );
      this.#isInTransaction = false;
      if (context.signal.aborted) continue;
      this.#committedBatchCount += batchCount;
      this.#reportCapturing();
      health.progressed(recordCount, deadLetterCount);
      for (const listener of this.#commitListeners) listener([...offsets.values()]);
    }
  }

  async #fill(transaction: Transaction): Promise<TransactionContents> {
    const { worker, stored, config, permissions } = this.#attempt;
    const contents: TransactionContents = { offsets: new Map(), batchCount: 0, recordCount: 0, deadLetterCount: 0 };
    const commitAtMs = performance.now() + config.source['transaction.boundary.interval.ms'];
    do {
      const batches = this.#queue.takeAll();
      await permissions.confirm();
      for (const batch of batches) await writeBatch(transaction, batch, contents);
    } while (performance.now() < commitAtMs && (await this.#queue.waitForBatches(idleCommitMs)));
    await worker.offsets.write(transaction, stored.name, contents.offsets.values());
    return contents;
  }
}

async function writeBatch(transaction: Transaction, batch: EncodedBatch, contents: TransactionContents): Promise<void> {
  for (const record of batch.records) {
    const backPressure = transaction.write(record);
    if (backPressure !== undefined) await backPressure;
  }
  for (const offset of batch.offsets) contents.offsets.set(sourcePartitionKey(offset.partition), offset);
  contents.batchCount++;
  contents.recordCount += batch.records.length - batch.deadLetterCount;
  contents.deadLetterCount += batch.deadLetterCount;
}
