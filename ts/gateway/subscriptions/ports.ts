import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, PartitionOffsets } from '../../model/ports.js';
import type { Deadlines } from '../deadlines.js';
import type { FollowerReads } from '../follower-reads.js';
import type { Leaders } from '../leaders.js';
import type { Divergence } from '../operations/start.js';
import type { RoutedPartition } from '../routing.js';
import type { SendBudget } from './backpressure.js';
import type { ReaderFeed } from './feed.js';
import type { ReadScheduler } from './read-scheduler.js';

/** Dependencies shared by the readers of all subscriptions. */
export interface SubscriptionsPorts {
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly sendBudget: SendBudget;
  readonly readScheduler: ReadScheduler;
  readonly deadlines: Deadlines;
  readonly frameSizeMax: number;
  /** Returns a feed of the partition, opening it if necessary. A reader that attaches to the feed must `release` it. */
  acquire(routed: RoutedPartition, isolation: Isolation, isFiltered: boolean): ReaderFeed;
  release(feed: ReaderFeed): void;
  /** Counts bytes sent to a subscriber by a catch-up read. */
  countCaughtUp(size: number): void;
}

/** Batches for one subscription. They are valid only during the call that passes them. */
export interface Push {
  readonly routed: RoutedPartition;
  readonly batches: Batches;
  readonly ends: PartitionOffsets;
  /** Whether the batches stop short of the end of the partition. Known only for selected records. */
  readonly isBehind: boolean;
  /** How long the feed has been behind the end of the partition. */
  readonly lagMs?: number | undefined;
  /** Whether compaction may have removed records since the previous push's offset. See `ReaderFeed.compactedBelow`. */
  readonly isCompacted?: boolean;
}

/** A change that a subscriber must be notified of, apart from new batches. */
export interface SubscriberEvent {
  readonly subscriptionId: number;
  readonly topicId: TopicId;
  readonly partition: number;
  readonly detail:
    | Divergence
    | { readonly kind: 'topic-replaced'; readonly topicId: TopicId; readonly offset: Offset }
    | { readonly kind: 'added'; readonly offset: Offset }
    | { readonly kind: 'deleted' }
    | { readonly kind: 'failed'; readonly failure: Failure };
}
