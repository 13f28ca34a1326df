import { coordinatorDefaults } from '../groups/settings.js';

/** Limits and timings for the transaction coordinator of one partition. */
export interface TransactionSettings {
  /** `transaction.max.timeout.ms`. */
  readonly timeoutMsMax: number;
  /** `transactional.id.expiration.ms`. */
  readonly idExpiryMs: number;
  /** `transaction.remove.expired.transaction.cleanup.interval.ms`. */
  readonly sweepIntervalMs: number;
  /** Approximate memory limit in bytes. Above it no new ID is accepted, and above twice as much no transaction can grow. */
  readonly sizeMax: number;
  /**
   * Maximum size of one record, and of one append. It limits the partitions of a transaction, and is below any batch size limit.
   */
  readonly recordSizeMax: number;
  /** Maximum number of pending requests. Further requests get a retriable error. */
  readonly requestsMax: number;
  /** How long a request waits for the markers of the previous transaction before it gets `concurrent-transactions`. */
  readonly completionWaitMs: number;
  /** How long a response may wait for followers to store its record. */
  readonly replicationTimeoutMs: number;
  /** Delay before reloading the log after a failure. It doubles with each failure that follows soon after the last. */
  readonly reloadDelayMs: number;
  readonly reloadDelayMsMax: number;
}

export const transactionDefaults: TransactionSettings = {
  timeoutMsMax: 900_000,
  idExpiryMs: 604_800_000,
  sweepIntervalMs: 3_600_000,
  sizeMax: 256 << 20,
  recordSizeMax: 128 << 10,
  requestsMax: 50_000,
  completionWaitMs: 1_000,
  replicationTimeoutMs: coordinatorDefaults.replicationTimeoutMs,
  reloadDelayMs: coordinatorDefaults.reloadDelayMs,
  reloadDelayMsMax: coordinatorDefaults.reloadDelayMsMax,
};
