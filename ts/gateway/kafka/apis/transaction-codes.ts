import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { codeOf } from './handler.js';

/**
 * Returns the error code of a request to a transaction coordinator. `knowsFenced` says whether the request's version has
 * PRODUCER_FENCED. Older ones get INVALID_PRODUCER_EPOCH.
 */
export function transactionCodeOf(failure: Failure, knowsFenced: boolean): number {
  return failure.error === 'producer-fenced' && knowsFenced ? kafkaErrors.PRODUCER_FENCED.code : codeOf(failure);
}
