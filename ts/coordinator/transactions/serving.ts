// Applies requests to the state machine, and decides when each response may be sent.
//
// A response waits until the state that it reflects is durable. A request may also have to wait before it is applied. Say a
// producer has committed, and adds a partition to its next transaction while the markers are still being written. The request is
// queued, and applied again once they are. After `completionWaitMs` it fails with `concurrent-transactions` instead.
//
// See rules 1, 3 and 5 in docs/internals/transactions.md.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { AddedPartition, TransactionCall } from '../../model/transactions.js';
import type { GuardedPorts } from '../log/loader.js';
import { RequestTimeouts } from '../log/request-timeouts.js';
import { abort, add, end, init, type Outcome, type RuleContext, verify } from './machine/rules.js';
import { isPrepared, type Transaction } from './machine/transaction.js';
import { type TableOptions, TransactionTable } from './table.js';

export interface ServingOptions extends Omit<TableOptions, 'onCompleted'>, Pick<GuardedPorts, 'guard'> {
  /** Whether another node can take over the partition. */
  readonly isReplicated: boolean;
  readonly allocateProducer: ClusterCommands['allocateProducer'];
  /** See `ClusterView.producerIdsStart`. */
  producerIdsStart?(): number | undefined;
  /** Sends a response. Everything that it reflects is durable. */
  onReply(requestId: number, response: Result<unknown, Failure>): void;
}

/** A call that the state machine decides. */
type RuleCall = Exclude<TransactionCall, { operation: 'list' | 'describe' }>;

/** A request that waits for the markers of its ID's transaction. */
interface Waiter {
  readonly id: string;
  onCompleted(): void;
  onTimeout(): void;
}

/** An upper bound for the bytes of a record, apart from its ID and partitions. */
const recordOverhead = 128;

/** Applies requests to the transactional IDs of one partition, from one load of its log until the next. */
export class Serving {
  readonly table: TransactionTable;
  readonly #options: ServingOptions;
  /** By request ID. */
  readonly #waiters = new Map<number, Waiter>();
  /** The waiting requests of each transactional ID, in order of arrival. */
  readonly #queues = new Map<string, Set<number>>();
  readonly #waitTimeouts: RequestTimeouts;

  constructor(options: ServingOptions, loaded: ReadonlyMap<string, Transaction>) {
    const { clock, settings } = options;
    this.#options = options;
    this.#waitTimeouts = new RequestTimeouts(clock, settings.completionWaitMs, (requestId) => this.#take(requestId)?.onTimeout());
    this.table = new TransactionTable({ ...options, onCompleted: (id) => this.#onCompleted(id) }, loaded);
  }

  request(requestId: number, call: TransactionCall): void {
    if (call.operation === 'list') {
      const { producerId } = call.request;
      const listed = this.table.list().filter((each) => producerId === undefined || each.producerId === producerId);
      this.#reply(requestId, undefined, ok(listed));
    } else if (call.operation === 'describe') {
      const id = call.request.transactionalId;
      const found = this.table.describe(id);
      this.#reply(requestId, id, found === undefined ? failed({ error: 'transactional-id-not-found' }) : ok(found));
    } else {
      const rejection = this.#rejectionFor(call);
      if (rejection === undefined) this.#apply(requestId, call);
      else this.#options.onReply(requestId, failed(rejection));
    }
  }

  close(): void {
    this.#waitTimeouts.close();
    this.table.close();
  }

  #rejectionFor({ operation, request }: RuleCall): Failure | undefined {
    if (operation === 'verify') return this.#checkPartitions([request]);
    if (this.table.isBacklogged(request.transactionalId))
      return { error: 'coordinator-load-in-progress', message: 'too many records of the coordinator are waiting to be stored' };
    if (operation === 'add') return this.#checkPartitions(request.partitions);
    if (operation !== 'init') return undefined;
    const { timeoutMsMax, sizeMax } = this.#options.settings;
    const { transactionalId, timeoutMs } = request;
    if (!Number.isInteger(timeoutMs) || timeoutMs <= 0 || timeoutMs > timeoutMsMax) {
      const message = `the transaction timeout of ${timeoutMs} ms is not between 1 and transaction.max.timeout.ms, ${timeoutMsMax}`;
      return { error: 'invalid-transaction-timeout', message };
    }
    if (this.table.size < sizeMax || this.table.get(transactionalId) !== undefined) return undefined;
    const message = 'the coordinator holds too many transactional IDs; reuse IDs, or lower transactional.id.expiration.ms';
    return { error: 'policy-violation', message };
  }

  /**
   * Rejects a partition that this thread's copy of the metadata does not have yet. When the transaction ends, it would be taken
   * for a deleted one, and would never get its marker.
   */
  #checkPartitions(partitions: readonly AddedPartition[]): Failure | undefined {
    const missing = partitions.find((each) => !this.#options.partitions.exists(each));
    return (
      missing && { error: 'unknown-partition', message: `the coordinator does not know ${missing.topic}-${missing.partition}` }
    );
  }

  #partitionsSizeMax(id: string): number {
    return this.#options.settings.recordSizeMax - recordOverhead - Buffer.byteLength(id);
  }

  #apply(requestId: number, call: RuleCall, freshProducerId?: number): void {
    const { clock, settings } = this.#options;
    const id = call.request.transactionalId;
    // Above `sizeMax`, new IDs are rejected. Above twice that, no transaction may add a partition either.
    const partitionsSizeMax = this.table.size > 2 * settings.sizeMax ? 0 : this.#partitionsSizeMax(id);
    const producerIdsStart = this.#options.producerIdsStart?.() ?? 0;
    const context = { wallMs: clock.wallMs(), freshProducerId, partitionsSizeMax, producerIdsStart };
    const outcome = decide(this.table.get(id), call, context);
    if (outcome.kind === 'allocate') {
      const { allocateProducer, guard } = this.#options;
      void allocateProducer().then((allocated) => guard(() => this.#onAllocated(requestId, call, allocated)));
      return;
    }
    if (outcome.next !== undefined) this.table.put(id, outcome.next);
    if (outcome.kind === 'respond') this.#respond(requestId, call, outcome);
    else {
      const onTimeout = () => this.#options.onReply(requestId, failed({ error: 'concurrent-transactions' }));
      this.#wait(requestId, { id, onCompleted: () => this.#apply(requestId, call, freshProducerId), onTimeout });
    }
  }

  #onAllocated(requestId: number, call: RuleCall, allocated: Awaited<ReturnType<ServingOptions['allocateProducer']>>): void {
    // Other requests may have filled the table meanwhile.
    const rejection: Failure | undefined = allocated.ok
      ? this.#rejectionFor(call)
      : { error: 'coordinator-load-in-progress', message: `could not allocate a producer ID: ${allocated.error.error}` };
    if (rejection !== undefined) this.#options.onReply(requestId, failed(rejection));
    else if (allocated.ok) this.#apply(requestId, call, allocated.value.producerId);
  }

  /**
   * A deposed coordinator does not know it yet, and its state may be several transactions old. It would acknowledge a commit
   * that it takes for a retry, or fence a healthy producer. So a response that changes nothing still waits for an append.
   * A successful verification is too frequent for that, and carries the coordinator epoch for the partition to check.
   */
  #respond(requestId: number, call: RuleCall, { response, next }: Extract<Outcome<unknown>, { kind: 'respond' }>): void {
    const { isReplicated, coordinatorEpoch, onReply } = this.#options;
    const id = call.request.transactionalId;
    if (call.operation === 'verify' && response.ok) {
      this.#reply(requestId, id, ok({ coordinatorEpoch }));
      return;
    }
    if (next === undefined && isReplicated) this.table.rewrite(id);
    const waitsForMarkers = call.operation === 'abort' || (call.operation === 'end' && call.request.waitsForMarkers === true);
    const reply = () => onReply(requestId, response);
    this.table.whenDurable(id, () => {
      const transaction = this.table.get(id);
      if (!waitsForMarkers || !response.ok || transaction === undefined || !isPrepared(transaction)) reply();
      else this.#wait(requestId, { id, onCompleted: reply, onTimeout: reply });
    });
  }

  #reply(requestId: number, id: string | undefined, response: Result<unknown, Failure>): void {
    this.table.whenDurable(id, () => this.#options.onReply(requestId, response));
  }

  #wait(requestId: number, waiter: Waiter): void {
    this.#waiters.set(requestId, waiter);
    this.#queues.set(waiter.id, (this.#queues.get(waiter.id) ?? new Set<number>()).add(requestId));
    this.#waitTimeouts.add(requestId);
  }

  #take(requestId: number): Waiter | undefined {
    const waiter = this.#waiters.get(requestId);
    if (waiter === undefined) return undefined;
    this.#waiters.delete(requestId);
    this.#waitTimeouts.remove(requestId);
    const queue = this.#queues.get(waiter.id);
    queue?.delete(requestId);
    if (queue?.size === 0) this.#queues.delete(waiter.id);
    return waiter;
  }

  #onCompleted(id: string): void {
    for (const requestId of [...(this.#queues.get(id) ?? [])]) this.#take(requestId)?.onCompleted();
  }
}

function decide(transaction: Transaction | undefined, { operation, request }: RuleCall, context: RuleContext): Outcome<unknown> {
  switch (operation) {
    case 'init':
      return init(transaction, request, context);
    case 'add':
      return add(transaction, request, context);
    case 'verify':
      return verify(transaction, request);
    case 'end':
      return end(transaction, request, context);
    case 'abort':
      return abort(transaction, request, context);
  }
}
