import { kafkaErrors } from '../../../wire/kafka/error-codes.js';

export interface EpochCheck {
  /** The leader epoch that the client sent. Negative if it sent none. */
  readonly requested: number;
  readonly current: number;
}

/**
 * Returns the error code for a leader epoch mismatch, or 0 if there is none. A client with an older epoch must refresh its
 * metadata. A client with a newer one must retry.
 */
export function epochErrorCode({ requested, current }: EpochCheck): number {
  if (requested < 0 || requested === current) return 0;
  return requested < current ? kafkaErrors.FENCED_LEADER_EPOCH.code : kafkaErrors.UNKNOWN_LEADER_EPOCH.code;
}
