import {
  type ErrorCode,
  type MillraceError,
  TransactionAbortedError,
  TransactionOutcomeUnknownError,
  toMillraceError,
} from '../errors.js';

/** It is retriable unless the same transaction would fail again, as it would with a record that is too large. */
export function transactionAborted(cause: unknown): TransactionAbortedError {
  const { reason, retriable, code } = toMillraceError(cause);
  const isTransient = retriable || transientInTransaction.includes(code);
  return Object.assign(
    new TransactionAbortedError('transaction-aborted', `the transaction was aborted: ${reason}`, isTransient),
    { cause },
  );
}

/**
 * Errors that are final for a batch, but do not affect the next transaction. A producer that really is fenced learns it when it
 * aborts.
 */
const transientInTransaction: readonly ErrorCode[] = [
  'delivery-uncertain',
  'out-of-order-sequence',
  'unknown-producer',
  'producer-fenced',
  'no-transaction',
  'invalid-producer-id-mapping',
  'transaction-abortable',
];

export function outcomeUnknown(cause: MillraceError): TransactionOutcomeUnknownError {
  const message = `the transaction may or may not have been committed: ${cause.reason}`;
  const hint = 'do not simply repeat it; resume from the committed offsets';
  return Object.assign(new TransactionOutcomeUnknownError('transaction-outcome-unknown', message, false, hint), { cause });
}
