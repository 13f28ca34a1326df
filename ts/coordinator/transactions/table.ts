import { type Clock, expiryTimeOf } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { CoordinatorLog } from '../../model/groups/group-ports.js';
import type { DebugLog } from '../../model/ports.js';
import type { ListedTransaction, TransactionDescription, TransactionPartitions } from '../../model/transactions.js';
import { Appender, type AppendNumber } from '../log/appender.js';
import { complete, fence } from './machine/rules.js';
import { isIdle, isPrepared, listPartitions, sizeOfPartitions, type Transaction } from './machine/transaction.js';
import { MarkerDelivery } from './markers.js';
import type { TransactionCounters } from './metrics.js';
import { encodeRecord, type TransactionRecord } from './records.js';
import type { TransactionSettings } from './settings.js';

export interface TableOptions {
  readonly log: Pick<CoordinatorLog, 'append'>;
  /** The leader epoch of the coordinator's partition. Partitions reject markers of earlier ones. */
  readonly coordinatorEpoch: number;
  readonly partitions: TransactionPartitions;
  readonly clock: Clock;
  readonly settings: TransactionSettings;
  readonly counters: TransactionCounters;
  readonly logger: DebugLog;
  /** Called when all markers of the ID's transaction are written. */
  onCompleted(transactionalId: string): void;
  /** Called when an append fails. The table cannot be used any more. */
  onFailure(failure: Failure): void;
}

interface Entry {
  transaction: Transaction;
  /** The latest append for this ID. */
  appended: AppendNumber;
  /** Monotonic time of the last change, so that a jump of the wall clock expires nothing. */
  changedMs: number;
  /** Set while the transaction is ongoing. */
  cancelTimeout: (() => void) | undefined;
  /** Set while the transaction is prepared. */
  delivery: MarkerDelivery | undefined;
}

/** Approximate memory of an entry without its ID and partitions. */
const entrySize = 500;

/**
 * The transactional IDs of one partition, from one load of its log until the next. Stores each change, and does what follows
 * from a state without any request: it times out ongoing transactions, completes prepared ones and expires idle IDs.
 *
 * A change takes effect here at once. Nothing that depends on it, neither a response nor a marker, may leave the
 * coordinator before it is durable.
 */
export class TransactionTable {
  readonly #options: TableOptions;
  readonly #appender: Appender<TransactionRecord>;
  readonly #entries = new Map<string, Entry>();
  /** The entries that are not idle. */
  readonly #open = new Set<Entry>();
  #size = 0;
  #cancelSweep: (() => void) | undefined;

  constructor(options: TableOptions, loaded: ReadonlyMap<string, Transaction>) {
    const { log, settings, clock, onFailure } = options;
    this.#options = options;
    this.#appender = new Appender(log, encodeRecord, settings.recordSizeMax, onFailure);
    for (const [id, transaction] of loaded)
      this.#set(id, transaction, 0, Math.max(0, expiryTimeOf(clock) - transaction.updatedMs));
    this.#sweepLater();
  }

  /** Approximate memory of all entries, in bytes. */
  get size(): number {
    return this.#size;
  }

  get usage(): { readonly idsCount: number; readonly openCount: number; readonly oldestStartedMs: number } {
    let oldestStartedMs = Number.POSITIVE_INFINITY;
    for (const { transaction } of this.#open) oldestStartedMs = Math.min(oldestStartedMs, transaction.startedMs);
    return { idsCount: this.#entries.size, openCount: this.#open.size, oldestStartedMs };
  }

  get(id: string): Transaction | undefined {
    return this.#entries.get(id)?.transaction;
  }

  /** See `Appender.isBacklogged`. */
  isBacklogged(id: string): boolean {
    return this.#appender.isBacklogged(this.#entries.get(id)?.appended ?? 0);
  }

  describe(id: string): TransactionDescription | undefined {
    const entry = this.#entries.get(id);
    if (entry === undefined) return undefined;
    const { transaction, delivery } = entry;
    return { ...listed(id, transaction), partitions: delivery?.missing ?? listPartitions(transaction.partitions) };
  }

  list(): readonly ListedTransaction[] {
    return Array.from(this.#entries, ([id, { transaction }]) => listed(id, transaction));
  }

  put(id: string, transaction: Transaction): void {
    this.#set(id, transaction, this.#append(id, transaction), 0);
  }

  /** Stores the ID's state again, or its absence. The append succeeds only if this node is still the coordinator. */
  rewrite(id: string): void {
    const entry = this.#entries.get(id);
    const appended = this.#append(id, entry?.transaction);
    if (entry !== undefined) entry.appended = appended;
  }

  /** Calls back once the present state of the ID, or of all IDs, is durable. Never calls back after a failure. */
  whenDurable(id: string | undefined, callback: () => void): void {
    const entry = id === undefined ? undefined : this.#entries.get(id);
    this.#appender.after(entry?.appended ?? this.#appender.appended, callback);
  }

  close(): void {
    this.#appender.close();
    this.#cancelSweep?.();
    for (const { cancelTimeout, delivery } of this.#open) {
      cancelTimeout?.();
      delivery?.cancel();
    }
  }

  #append(transactionalId: string, transaction: Transaction | undefined): AppendNumber {
    return this.#appender.append([{ transactionalId, transaction }], this.#options.clock.wallMs());
  }

  #set(id: string, transaction: Transaction, appended: AppendNumber, ageMs: number): void {
    const changedMs = this.#options.clock.monotonicMs() - ageMs;
    const known = this.#entries.get(id);
    this.#size += sizeOf(id, transaction) - (known === undefined ? 0 : sizeOf(id, known.transaction));
    const entry = Object.assign(known ?? { cancelTimeout: undefined, delivery: undefined }, { transaction, appended, changedMs });
    this.#entries.set(id, entry);
    if (isIdle(transaction)) this.#open.delete(entry);
    else this.#open.add(entry);
    if (transaction.state === 'Ongoing') {
      entry.cancelTimeout ??= this.#timeOutLater(id, entry);
      return;
    }
    entry.cancelTimeout?.();
    entry.cancelTimeout = undefined;
    if (isPrepared(transaction)) this.#deliverMarkers(id, entry);
  }

  #timeOutLater(id: string, entry: Entry): () => void {
    const { clock, counters, logger } = this.#options;
    const { startedMs, timeoutMs } = entry.transaction;
    // The start may come from the clock of an earlier coordinator, which can be ahead of this one.
    const leftMs = Math.min(timeoutMs, Math.max(0, startedMs + timeoutMs - expiryTimeOf(clock)));
    return clock.after(leftMs, () => {
      counters.timeouts.add();
      logger.info({ transactionalId: id, timeoutMs }, 'aborting a transaction that has exceeded its timeout');
      this.put(id, fence(entry.transaction, clock.wallMs(), true));
    });
  }

  #deliverMarkers(id: string, entry: Entry): void {
    const { coordinatorEpoch, partitions, clock, counters, onCompleted } = this.#options;
    const { producerId, producerEpoch, transactionVersion, state, updatedMs } = entry.transaction;
    const isCommit = state === 'PrepareCommit';
    const marker = { producerId, producerEpoch, coordinatorEpoch, isCommit, transactionVersion, decidedMs: updatedMs };
    const ports = { partitions, clock, onRetry: () => counters.markerRetries.add() };
    const delivery = new MarkerDelivery(marker, listPartitions(entry.transaction.partitions), ports, () => {
      entry.delivery = undefined;
      (isCommit ? counters.commits : counters.aborts).add();
      this.put(id, complete(entry.transaction, clock.wallMs()));
      onCompleted(id);
    });
    entry.delivery = delivery;
    this.#appender.after(entry.appended, () => delivery.start());
  }

  #sweepLater(): void {
    const { clock, settings } = this.#options;
    this.#cancelSweep = clock.after(settings.sweepIntervalMs, () => {
      const changedMsMax = clock.monotonicMs() - settings.idExpiryMs;
      for (const [id, { transaction, changedMs }] of this.#entries) {
        if (!isIdle(transaction) || changedMs > changedMsMax) continue;
        this.#entries.delete(id);
        this.#size -= sizeOf(id, transaction);
        this.#append(id, undefined);
      }
      this.#sweepLater();
    });
  }
}

function sizeOf(id: string, { partitions }: Transaction): number {
  return entrySize + 2 * id.length + 8 * sizeOfPartitions(partitions);
}

function listed(transactionalId: string, transaction: Transaction): ListedTransaction {
  const { producerId, producerEpoch, state, timeoutMs, startedMs } = transaction;
  return { transactionalId, producerId, producerEpoch, state, timeoutMs, startedMs };
}
