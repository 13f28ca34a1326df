// A visitor is an untrusted client with a limited token, typically a web page. It gets small limits, which its token can change.

export interface VisitorLimits {
  /** Bytes in one batch of records, uncompressed. A request may be slightly larger. Default: 64 KiB. */
  readonly maxBatchSize: number;
  /** Connections of the token's subject to one node. Default: 16. */
  readonly maxConnections: number;
  /** Subscriptions and tables on one connection. Default: 128. */
  readonly maxSubscriptions: number;
  /** Bytes per second that it may write through one node. Default: 64 KiB. */
  readonly producerByteRate: number;
  /** Records per second that it may write through one node. Default: 20. */
  readonly producerRecordRate: number;
  /** Bytes per second that it may read from one node. Default: 1 MiB. */
  readonly consumerByteRate: number;
  /** Its share of one thread's time on each node, in percent. Default: 1. */
  readonly requestPercentage: number;
}

export const defaultVisitorLimits: VisitorLimits = {
  maxBatchSize: 64 << 10,
  maxConnections: 16,
  maxSubscriptions: 128,
  producerByteRate: 64 << 10,
  producerRecordRate: 20,
  consumerByteRate: 1 << 20,
  requestPercentage: 1,
};

/** A visitor may write the records of this much time at once. */
export const recordBurstMs = 10_000;

export const visitorLimitNames = Object.keys(defaultVisitorLimits) as readonly (keyof VisitorLimits)[];
