import { coordinatorDefaults } from '../groups/settings.js';

/** Limits and timings for the transaction coordinator of one partition. */
export type TransactionSettings = Readonly<typeof transactionDefaults>;

export const transactionDefaults = {
  /** `transaction.max.timeout.ms`. */
  timeoutMsMax: 900_000,
  /** `transactional.id.expiration.ms`. */
  idExpiryMs: 604_800_000,
  /** `transaction.remove.expired.transaction.cleanup.interval.ms`. */
  sweepIntervalMs: 3_600_000,
  /** Approximate memory limit in bytes. Above it no new ID is accepted, and above twice as much no transaction can grow. */
  sizeMax: 256 << 20,
  /**
   * Maximum size of one record, and of one append. It limits the partitions of a transaction, and is below any batch size limit.
   */
  recordSizeMax: 128 << 10,
  /** Maximum number of pending requests. Further requests get a retriable error. */
  requestsMax: 50_000,
  /** How long a request waits for the markers of the previous transaction before it gets `concurrent-transactions`. */
  completionWaitMs: 1_000,
  /** How long a response may wait for followers to store its record. */
  replicationTimeoutMs: coordinatorDefaults.replicationTimeoutMs,
  /** Delay before reloading the log after a failure. It doubles with each failure that follows soon after the last. */
  reloadDelayMs: coordinatorDefaults.reloadDelayMs,
  reloadDelayMsMax: coordinatorDefaults.reloadDelayMsMax,
};
