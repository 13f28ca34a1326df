import { type GroupSettings, groupDefaults } from './machine/settings.js';

/** Limits and timings for the coordinator of one partition. */
export interface CoordinatorSettings {
  readonly group: GroupSettings;
  /** A commit or join that would create more groups than this is rejected. */
  readonly groupsMax: number;
  /**
   * Approximate memory limit for all groups, in bytes. Above it, no new group is accepted and existing groups can grow only
   * a little (serving.ts).
   */
  readonly sizeMax: number;
  /** Maximum number of pending requests. Every member in a rebalance has one. Further requests get a retriable error. */
  readonly requestsMax: number;
  /**
   * Maximum size of one append. A single record may exceed it: a group's metadata record can be slightly larger than
   * `groupSizeMax`.
   */
  readonly appendSizeMax: number;
  /** How long a response may wait for followers to store its records, like Kafka's `offsets.commit.timeout.ms`. */
  readonly replicationTimeoutMs: number;
  /** Delay before reloading the log after a failure. It doubles with each failure that follows soon after the last. */
  readonly reloadDelayMs: number;
  readonly reloadDelayMsMax: number;
  /** `offsets.retention.check.interval.ms`. */
  readonly sweepIntervalMs: number;
}

export const coordinatorDefaults: CoordinatorSettings = {
  group: groupDefaults,
  groupsMax: 100_000,
  sizeMax: 256 << 20,
  requestsMax: 50_000,
  appendSizeMax: 256 << 10,
  replicationTimeoutMs: 5_000,
  reloadDelayMs: 1_000,
  reloadDelayMsMax: 60_000,
  sweepIntervalMs: 600_000,
};
