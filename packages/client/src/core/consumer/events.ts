import type { TopicPartition } from '@millrace/protocol/ids';
import type { MillraceError } from '../errors.js';

/** A partition's position has moved to `nextOffset` without a record. */
export interface Skip extends TopicPartition {
  readonly nextOffset: number;
  readonly highWatermark: number;
}

/** A change that affects a consumer. Events are delivered in order with the partition's records. */
export type ConsumerEvent =
  /** The records from `requestedOffset` up to `offset` were removed by retention or deletion. */
  | (TopicPartition & { readonly type: 'offset-out-of-range'; readonly requestedOffset: number; readonly offset: number })
  /**
   * The log was truncated below the consumer's position and has diverged. Records read at or after `offset` no longer
   * exist.
   */
  | (TopicPartition & { readonly type: 'truncated'; readonly requestedOffset: number; readonly offset: number })
  /** The topic was deleted and recreated. The following records are unrelated to the earlier ones. */
  | (TopicPartition & { readonly type: 'topic-recreated'; readonly topicId: string; readonly offset: number })
  /** The topic was deleted. No more records will arrive from it. */
  | (TopicPartition & { readonly type: 'topic-deleted' })
  | (TopicPartition & { readonly type: 'partition-added'; readonly offset: number })
  /** The topic was recreated without this partition. No more records will arrive from it. */
  | (TopicPartition & { readonly type: 'partition-removed' })
  /** The server stopped pushing this partition because of an error. The consumer resubscribes automatically. */
  | (TopicPartition & { readonly type: 'partition-failed'; readonly error: MillraceError });
