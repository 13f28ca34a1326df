// The state machine of one transactional ID, as pure functions.
//
//             add              end, timeout, fence              all markers written
//   Empty ───────► Ongoing ──────────────────────► PrepareCommit ──────────────────► CompleteCommit ─┐
//     ▲               ▲                            PrepareAbort                      CompleteAbort   │
//     │               └─────────────────────────────── add ──────────────────────────────────────────┤
//     └─────────────────────────────────────────────── init ─────────────────────────────────────────┘
//
// Kafka's states PrepareEpochFence and Dead are never stored. Here they are the function `fence` and a tombstone.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { TransactionRequest } from '../../../model/transactions.js';
import {
  hasPartition,
  identityOf,
  isCurrent,
  isIdle,
  isPredecessor,
  isPrepared,
  none,
  noPartitions,
  producerEpochMax,
  sizeOfPartitions,
  type Transaction,
  withPartitions,
} from './transaction.js';

export interface RuleContext {
  readonly wallMs: number;
  /** An unused producer ID, if an earlier outcome of this request asked for one. */
  readonly freshProducerId: number | undefined;
  /** Limit on `sizeOfPartitions`. */
  readonly partitionsSizeMax: number;
  /**
   * The first producer ID issued since the cluster was rebuilt after a lost quorum, or 0. The rebuild may have lost the latest
   * epochs of lower IDs, which partitions still know. So `init` replaces such an ID instead of raising its epoch.
   */
  readonly producerIdsStart: number;
}

/** The coordinator's decision about a request. `next` is the state to store, if it changes. */
export type Outcome<T> =
  | { readonly kind: 'respond'; readonly response: Result<T, Failure>; readonly next?: Transaction }
  /** Apply the request again once the markers are written. */
  | { readonly kind: 'wait'; readonly next?: Transaction }
  /** Apply the request again with a fresh producer ID. */
  | { readonly kind: 'allocate' };

const wait = { kind: 'wait' } as const;
const allocate = { kind: 'allocate' } as const;
const fenced = reject({ error: 'producer-fenced' });
const unknownProducer = reject({ error: 'invalid-producer-id-mapping' });

function reject(failure: Failure): Outcome<never> {
  return { kind: 'respond', response: failed(failure) };
}

function respond<T>(value: T, next?: Transaction): Outcome<T> {
  return { kind: 'respond', response: ok(value), ...(next === undefined ? {} : { next }) };
}

/** Stores `next`, and tells the producer its identity in that state. */
function grant(next: Transaction): Outcome<ProducerIdentity> {
  return respond(identityOf(next), next);
}

/** The rejection for a producer that is not the current one. */
function rejectOtherProducer(transaction: Transaction | undefined, { producerId }: ProducerIdentity): Outcome<never> {
  if (transaction === undefined || producerId === none) return unknownProducer;
  const known = [transaction.producerId, transaction.previousProducerId, transaction.nextProducerId];
  return known.includes(producerId) ? fenced : unknownProducer;
}

export function init(
  transaction: Transaction | undefined,
  { timeoutMs, current }: TransactionRequest<'init'>,
  { wallMs, freshProducerId, producerIdsStart }: RuleContext,
): Outcome<ProducerIdentity> {
  const empty = {
    state: 'Empty',
    timeoutMs,
    partitions: noPartitions,
    startedMs: none,
    updatedMs: wallMs,
    transactionVersion: 0,
    nextProducerId: none,
    lastProducerEpoch: current?.producerEpoch ?? none,
  } as const;
  const replace = (previousProducerId: number) =>
    freshProducerId === undefined
      ? allocate
      : grant({ ...empty, producerId: freshProducerId, producerEpoch: 0, previousProducerId });
  if (transaction === undefined) return replace(current?.producerId ?? none);
  const isRetry = current !== undefined && isPredecessor(transaction, current);
  if (current !== undefined && !isRetry && !isCurrent(transaction, current)) return fenced;
  if (isPrepared(transaction)) return wait;
  if (transaction.state === 'Ongoing') return { kind: 'wait', next: fence(transaction, wallMs, current !== undefined) };
  const producerEpoch = transaction.producerEpoch + (isRetry ? 0 : 1);
  if (producerEpoch > producerEpochMax || transaction.producerId < producerIdsStart) return replace(transaction.producerId);
  return grant({ ...transaction, ...empty, producerEpoch });
}

export function add(
  transaction: Transaction | undefined,
  request: TransactionRequest<'add'>,
  { wallMs, partitionsSizeMax }: RuleContext,
): Outcome<undefined> {
  if (transaction === undefined || !isCurrent(transaction, request)) return rejectOtherProducer(transaction, request);
  if (isPrepared(transaction)) return wait;
  const partitions = withPartitions(transaction.partitions, request.partitions);
  const size = sizeOfPartitions(partitions);
  if (size > partitionsSizeMax && size > sizeOfPartitions(transaction.partitions)) {
    const message = `the transaction's list of partitions would take ${size} bytes, and the coordinator has room for ${partitionsSizeMax}`;
    return reject({ error: 'policy-violation', message });
  }
  return respond(undefined, {
    ...transaction,
    state: 'Ongoing',
    partitions,
    startedMs: transaction.state === 'Ongoing' ? transaction.startedMs : wallMs,
    updatedMs: wallMs,
    transactionVersion: request.transactionVersion,
    lastProducerEpoch: none,
  });
}

/** Never waits: a write that arrives while its transaction is ending must not slip into the next one. */
export function verify(transaction: Transaction | undefined, request: TransactionRequest<'verify'>): Outcome<undefined> {
  if (transaction === undefined || !isCurrent(transaction, request)) return rejectOtherProducer(transaction, request);
  if (isPrepared(transaction)) return reject({ error: 'concurrent-transactions' });
  if (hasPartition(transaction.partitions, request)) return respond(undefined);
  return reject({ error: 'transaction-abortable', message: 'Partition was not added to the transaction' });
}

export function end(
  transaction: Transaction | undefined,
  request: TransactionRequest<'end'>,
  context: RuleContext,
): Outcome<ProducerIdentity> {
  if (transaction === undefined) return unknownProducer;
  if (request.transactionVersion === 2) return endWithNewEpoch(transaction, request, context);
  if (!isCurrent(transaction, request)) return rejectOtherProducer(transaction, request);
  if (transaction.state === 'Ongoing') return grant(prepare(transaction, request.isCommit, context.wallMs));
  return hasOutcome(transaction, request.isCommit) ? respond(identityOf(transaction)) : invalidState(transaction, request);
}

/** KIP-890: each transaction has its own epoch, so a request says which transaction it ends. */
function endWithNewEpoch(
  transaction: Transaction,
  request: TransactionRequest<'end'>,
  { wallMs, freshProducerId }: RuleContext,
): Outcome<ProducerIdentity> {
  if (isPredecessor(transaction, request) && transaction.state !== 'Empty')
    return endAgain(transaction, request, freshProducerId);
  if (!isCurrent(transaction, request)) return rejectOtherProducer(transaction, request);
  if (isPrepared(transaction)) return wait;
  // A producer cannot know whether a failed write started a transaction, so it may abort one that never began.
  if (isIdle(transaction) && request.isCommit) return invalidState(transaction, request);
  const nextProducerId = transaction.producerEpoch === producerEpochMax ? freshProducerId : none;
  if (nextProducerId === undefined) return allocate;
  const startedMs = isIdle(transaction) ? wallMs : transaction.startedMs;
  return grant({ ...withNextEpoch(prepare(transaction, request.isCommit, wallMs), true), nextProducerId, startedMs });
}

/** The transaction has already ended: this is a retry, or the transaction timed out. */
function endAgain(
  transaction: Transaction,
  request: TransactionRequest<'end'>,
  freshProducerId: number | undefined,
): Outcome<ProducerIdentity> {
  if (!hasOutcome(transaction, request.isCommit)) {
    if (!request.isCommit) return invalidState(transaction, request);
    return reject({ error: 'producer-fenced', message: 'the transaction was aborted, possibly because it timed out' });
  }
  if (identityOf(transaction).producerEpoch <= producerEpochMax) return respond(identityOf(transaction));
  // A timeout used the last epoch.
  if (isPrepared(transaction)) return wait;
  return freshProducerId === undefined ? allocate : grant(withProducerId(transaction, freshProducerId));
}

/** An operator's abort. */
export function abort(
  transaction: Transaction | undefined,
  { producer }: TransactionRequest<'abort'>,
  { wallMs }: RuleContext,
): Outcome<boolean> {
  if (transaction === undefined) return reject({ error: 'transactional-id-not-found' });
  if (transaction.state !== 'Ongoing' || (producer !== undefined && !isCurrent(transaction, producer))) return respond(false);
  return respond(true, fence(transaction, wallMs, false));
}

/**
 * Aborts the ongoing transaction under a new epoch, so that the markers also stop its producer's later writes. With `mayRecover`,
 * the old epoch is remembered, so that its producer can still obtain the new one instead of being fenced for good.
 */
export function fence(transaction: Transaction, wallMs: number, mayRecover: boolean): Transaction {
  return withNextEpoch(prepare(transaction, false, wallMs), mayRecover);
}

/** The state once every partition has its marker. */
export function complete(transaction: Transaction, wallMs: number): Transaction {
  const state = transaction.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort';
  const next: Transaction = { ...transaction, state, partitions: noPartitions, updatedMs: wallMs };
  return next.nextProducerId === none ? next : withProducerId(next, next.nextProducerId);
}

function prepare(transaction: Transaction, isCommit: boolean, wallMs: number): Transaction {
  return { ...transaction, state: isCommit ? 'PrepareCommit' : 'PrepareAbort', updatedMs: wallMs, transactionVersion: 0 };
}

function withNextEpoch(transaction: Transaction, mayRecover: boolean): Transaction {
  const { producerEpoch } = transaction;
  const lastProducerEpoch = mayRecover ? producerEpoch : none;
  return { ...transaction, producerEpoch: producerEpoch + 1, lastProducerEpoch, transactionVersion: 2 };
}

function withProducerId(transaction: Transaction, producerId: number): Transaction {
  return { ...transaction, producerId, producerEpoch: 0, previousProducerId: transaction.producerId, nextProducerId: none };
}

function hasOutcome({ state }: Transaction, isCommit: boolean): boolean {
  return isCommit
    ? state === 'PrepareCommit' || state === 'CompleteCommit'
    : state === 'PrepareAbort' || state === 'CompleteAbort';
}

function invalidState({ state }: Transaction, { isCommit }: TransactionRequest<'end'>): Outcome<never> {
  return reject({ error: 'no-transaction', message: `cannot ${isCommit ? 'commit' : 'abort'} a transaction in state ${state}` });
}
