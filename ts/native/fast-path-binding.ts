import type { BindingWakeup } from './ring-binding.js';

/** What native/src/binding/fast_path.rs exports. */
export interface BindingFastPath {
  /** Returns an error message if a topic id is invalid. */
  setPolicies(policies: readonly TopicPolicy[]): string | null;
  removePolicy(topic: string): void;
  setAcceptsWrites(acceptsWrites: boolean): void;
  requireAuthentication(listener: number): void;
  setShardPaused(shard: number, isPaused: boolean): void;
  admit(connection: number): void;
  forceSlowPath(connection: number): void;
  watchPartition(partition: number, watchersCount: number): void;
  takeMessageRejection(): BindingMessageRejection | null;
  /** The count, the total size, and 1 if one of the messages has `requestId`. Null if there are none. */
  messagesInFlight(connection: number, requestId: number): readonly number[] | null;
  readonly messagesCount: number;
  delegateFeed(feed: DelegatedFeed): boolean;
  recallFeed(channel: number): FeedProgress | null;
  takeRejection(): BindingRejection | null;
  respondToRejected(connection: number, request: number, response: Uint8Array): void;
  stalled(stalledMs: number): number | null;
  stop(): void;
  counters(): FastPathCounters;
  watch(callback: () => void): BindingWakeup | string;
  watchMailbox(callback: () => void): BindingWakeup | string;
}

export interface BindingFastPathOptions {
  /** The shard of this thread. */
  readonly shard: number;
  /** The doorbell id of each shard's thread, indexed by shard. */
  readonly doorbells: readonly number[];
  /** Maximum record bytes in one Fetch response. */
  readonly responseSizeMax: number;
  /** Memory budget, shared by all fetches, for records that must be read from disk before they can be sent. */
  readonly readSizeMax: number;
  /** Whether file regions may be sent to sockets with zero-copy. */
  readonly sendsFiles: boolean;
  /** Memory budget for in-flight requests across all connections. */
  readonly requestSizeMax: number;
  /** Lower bound on the timeout of a Kafka Produce request. */
  readonly produceTimeoutMsMin: number;
  /** Kafka error codes for an unknown partition, an offset out of range, a corrupt batch and a failed disk, in that order. */
  readonly readErrorCodes: readonly number[];
  /** Upper bounds of the latency histogram's buckets, in seconds. */
  readonly bounds: readonly number[];
}

/** Per-connection limits for WebSocket clients. */
export interface MessageLimits {
  /** Maximum size of one message. */
  readonly sizeMax: number;
  /** Maximum number of in-flight requests. The next field limits their total size. */
  readonly requestsMax: number;
  readonly inFlightSizeMax: number;
  /** Maximum batch bytes in one push. */
  readonly pushSizeMax: number;
}

/** A partition whose new batches the fast path pushes to all subscribers of a channel. */
export interface DelegatedFeed {
  readonly channel: number;
  readonly topic: string;
  readonly partition: number;
  readonly handle: number;
  readonly next: number;
  /** Bytes of credit that every subscriber has been granted. */
  readonly credit: number;
  /** JavaScript is notified when the credit falls below this. */
  readonly creditMin: number;
}

/** Progress of a feed since it was delegated. */
export interface FeedProgress {
  readonly next: number;
  readonly highWatermark: number;
  readonly logStart: number;
  /** Batch bytes pushed, counted once regardless of the number of subscribers. */
  readonly size: number;
  readonly pushes: number;
  readonly deliveries: number;
}

/** What the fast path may do with requests for one topic. */
export interface TopicPolicy {
  readonly topic: string;
  readonly name: string;
  /** Absent if every batch for this topic needs slow-path validation. */
  readonly produce?: ProducePolicy;
  /**
   * Shard, handle and leader epoch of each partition, in partition order. A negative handle means that the partition is not
   * served.
   */
  readonly partitions: readonly number[];
}

export interface ProducePolicy {
  readonly batchSizeMax: number;
  /** How far timestamps may be ahead of the broker's clock. Infinity disables the check. */
  readonly timestampAfterMaxMs: number;
  readonly isLogAppendTime: boolean;
  /** The id of the compression codec that batches must use. Absent if any is allowed. */
  readonly compression?: number;
}

export interface BindingRejection {
  readonly connection: number;
  readonly request: number;
  /** The request's frame without its records. */
  readonly outline: Uint8Array;
  /** Six numbers per partition, as described in native/src/binding/fast_path.rs. */
  readonly outcomes: readonly number[];
}

/** A WebSocket message with a rejected or timed-out batch. */
export interface BindingMessageRejection {
  readonly connection: number;
  readonly requestId: number;
  /** Encoded like the outcomes of a Kafka request. */
  readonly outcomes: readonly number[];
}

/** Cumulative counters since the fast path was opened. */
export interface FastPathCounters {
  readonly requests: number;
  /** Number and total size of the WebSocket messages served. */
  readonly messages: number;
  readonly messagesSize: number;
  readonly copiedSize: number;
  /** Current number of delayed fetches. */
  readonly waiting: number;
  /** Produce latencies since the last call: the count in each bucket, followed by the sum of all latencies. */
  readonly times: readonly number[];
}
