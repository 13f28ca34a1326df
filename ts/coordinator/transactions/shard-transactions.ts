import { bindMetrics, type MetricsBuffer } from '@millrace/common/metrics/buffer';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { PacedQueue } from '../../model/paced-queue.js';
import { partitionOfCall, type TransactionCall, type TransactionCoordinator } from '../../model/transactions.js';
import { type LedPartition, type OpenLog, Terms } from '../log/terms.js';
import { type TransactionCounters, transactionMetrics } from './metrics.js';
import { type RuntimeOptions, TransactionRuntime } from './runtime.js';

export interface ShardTransactionsOptions
  extends Omit<RuntimeOptions, 'log' | 'partition' | 'coordinatorEpoch' | 'isReplicated' | 'counters'> {
  readonly openLog: OpenLog;
  readonly metricsBuffer: MetricsBuffer;
}

/** The coordinators of all `__transaction_state` partitions that one shard leads. Runs on the shard's thread. */
export class ShardTransactions implements TransactionCoordinator {
  readonly #options: ShardTransactionsOptions;
  readonly #counters: TransactionCounters;
  readonly #requests: PacedQueue;
  readonly #terms: Terms<TransactionRuntime>;

  constructor(options: ShardTransactionsOptions) {
    this.#options = options;
    this.#counters = bindMetrics(options.metricsBuffer, transactionMetrics);
    this.#requests = new PacedQueue(options.clock, options.settings.requestsMax);
    this.#terms = new Terms(options.openLog);
  }

  /** Sets the partitions that this shard leads. */
  lead(own: readonly LedPartition[], partitionsCount: number): void {
    const options = { ...this.#options, counters: this.#counters };
    this.#terms.lead(own, partitionsCount, ({ partition, leaderEpoch, replicas }, log) => {
      const isReplicated = replicas.length > 1;
      return new TransactionRuntime({ ...options, partition, coordinatorEpoch: leaderEpoch, isReplicated, log });
    });
  }

  send(call: TransactionCall, done: (response: Result<unknown, Failure>) => void): void {
    const key = call.operation === 'list' ? '' : call.request.transactionalId;
    if (!this.#requests.add(key, () => this.#send(call, done)))
      queueMicrotask(() => done(failed({ error: 'coordinator-not-available' })));
  }

  #send(...[call, done]: Parameters<TransactionCoordinator['send']>): void {
    const partition = partitionOfCall(call, this.#terms.partitionsCount);
    const runtime = this.#terms.runtimeOf(partition);
    if (runtime !== undefined) runtime.send(call, done);
    else queueMicrotask(() => done(failed({ error: this.#terms.errorFor(partition) })));
  }

  updateMetrics(): void {
    const { runtimes, unopenedCount } = this.#terms;
    const usages = runtimes.flatMap(({ usage }) => usage ?? []);
    const nowMs = this.#options.clock.wallMs();
    this.#counters.ids.set(usages.reduce((sum, { idsCount }) => sum + idsCount, 0));
    this.#counters.open.set(usages.reduce((sum, { openCount }) => sum + openCount, 0));
    this.#counters.oldest.set(Math.max(0, ...usages.map(({ oldestStartedMs }) => nowMs - oldestStartedMs)) / 1000);
    this.#counters.offline.set(unopenedCount + runtimes.length - usages.length);
  }

  close(): void {
    this.#terms.close();
    this.#requests.flush();
  }
}
