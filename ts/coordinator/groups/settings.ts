import { groupDefaults } from './machine/settings.js';

/** Limits and timings for the coordinator of one partition. */
export type CoordinatorSettings = Readonly<typeof coordinatorDefaults>;

export const coordinatorDefaults = {
  group: groupDefaults,
  /** A commit or join that would create more groups than this is rejected. */
  groupsMax: 100_000,
  /**
   * Approximate memory limit for all groups, in bytes. Above it, no new group is accepted and existing groups can grow only
   * a little (serving.ts).
   */
  sizeMax: 256 << 20,
  /** Maximum number of pending requests. Every member in a rebalance has one. Further requests get a retriable error. */
  requestsMax: 50_000,
  /**
   * Maximum size of one append. A single record may exceed it: a group's metadata record can be slightly larger than
   * `groupSizeMax`.
   */
  appendSizeMax: 256 << 10,
  /** How long a response may wait for followers to store its records, like Kafka's `offsets.commit.timeout.ms`. */
  replicationTimeoutMs: 5_000,
  /** Delay before reloading the log after a failure. It doubles with each failure that follows soon after the last. */
  reloadDelayMs: 1_000,
  reloadDelayMsMax: 60_000,
  /** `offsets.retention.check.interval.ms`. */
  sweepIntervalMs: 600_000,
};
