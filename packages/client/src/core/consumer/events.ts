import type { MillraceError } from '../errors.js';

interface PartitionEvent {
  readonly topic: string;
  readonly partition: number;
}

/** A partition's position has moved to `nextOffset` without a record. */
export interface Skip extends PartitionEvent {
  readonly nextOffset: number;
  readonly highWatermark: number;
}

/** A change that affects a consumer. Events are delivered in order with the partition's records. */
export type ConsumerEvent =
  /** The records from `requestedOffset` up to `offset` were removed by retention or deletion. */
  | (PartitionEvent & { readonly type: 'offset-out-of-range'; readonly requestedOffset: number; readonly offset: number })
  /**
   * The log was truncated below the consumer's position and has diverged. Records read at or after `offset` no longer
   * exist.
   */
  | (PartitionEvent & { readonly type: 'truncated'; readonly requestedOffset: number; readonly offset: number })
  /** The topic was deleted and recreated. The following records are unrelated to the earlier ones. */
  | (PartitionEvent & { readonly type: 'topic-recreated'; readonly topicId: string; readonly offset: number })
  /** The topic was deleted. No more records will arrive from it. */
  | (PartitionEvent & { readonly type: 'topic-deleted' })
  | (PartitionEvent & { readonly type: 'partition-added'; readonly offset: number })
  /** The topic was recreated without this partition. No more records will arrive from it. */
  | (PartitionEvent & { readonly type: 'partition-removed' })
  /** The server stopped pushing this partition because of an error. The consumer resubscribes automatically. */
  | (PartitionEvent & { readonly type: 'partition-failed'; readonly error: MillraceError });
