// What the members of a share group and the broker agree on.

/** `gap` says that an acquired offset has no record, and `renew` restarts the lock timeout. */
export const acknowledgeTypes = ['gap', 'accept', 'release', 'reject', 'renew'] as const;
export type AcknowledgeType = (typeof acknowledgeTypes)[number];

/** Limits on one call. They keep its request and its response within one message between nodes. */
export const shareLimits = {
  groupIdLengthMax: 8_000,
  memberIdLengthMax: 128,
  partitionsMax: 10_000,
  acknowledgementsMax: 10_000,
  recordsMax: 5_000,
  sizeMax: 1 << 20,
  waitMsMax: 30_000,
  delayMsMax: 86_400_000,
  errorLengthMax: 1_000,
} as const;
