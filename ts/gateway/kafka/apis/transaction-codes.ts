import type { Failure } from '../../../model/errors.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { codeOf } from './handler.js';

/**
 * Returns the error code of a request to a transaction coordinator. `knowsFenced` says whether the request's version has
 * PRODUCER_FENCED. Older ones get INVALID_PRODUCER_EPOCH.
 */
export function transactionCodeOf(failure: Failure, knowsFenced: boolean): number {
  return failure.error === 'producer-fenced' && knowsFenced ? kafkaErrors.PRODUCER_FENCED.code : codeOf(failure);
}
