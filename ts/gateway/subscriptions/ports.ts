import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { PartitionOffsets } from '../../model/ports.js';
import type { FollowerReads } from '../partitions/follower-reads.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Divergence } from '../partitions/start.js';
import type { Deadlines } from '../requests/deadlines.js';
import type { SendBudget } from './backpressure.js';
import type { Cursors } from './cursors.js';
import type { Feed, PushContent } from './feed.js';
import type { ReadScheduler } from './read-scheduler.js';

/** Dependencies shared by the readers of all subscriptions. */
export interface SubscriptionsPorts {
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly sendBudget: SendBudget;
  readonly readScheduler: ReadScheduler;
  readonly deadlines: Deadlines;
  readonly cursors: Cursors;
  /** This node's replica if it is in sync, and otherwise the leader. */
  findReplica(topic: string, partition: number): Result<RoutedPartition, Failure>;
  /** Returns a feed of the partition, opening it if necessary. A reader that attaches to the feed must `release` it. */
  acquire(routed: RoutedPartition, isolation: Isolation, isFiltered: boolean): Feed;
  release(feed: Feed): void;
  /** Counts bytes sent to a subscriber by a catch-up read. */
  countCaughtUp(size: number): void;
}

export interface Push extends PushContent {
  readonly routed: RoutedPartition;
  readonly ends: Pick<PartitionOffsets, 'highWatermark'>;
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
