// The types that the parts of a WebSocket subscription share, in one file so that those parts need not import each other.
//
// A subscription has one *reader* for each partition (reader.ts), which steers a *cursor* in native code. The cursor pushes
// batches from the partition's *feed* (feed.ts) while the subscription has *credit*: bytes that the client has asked for. A
// *table* is a subscription to the latest record of each key.

import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { Batches, PartitionOffsets } from '../../model/ports.js';
import type { FollowerReads } from '../partitions/follower-reads.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Divergence } from '../partitions/start.js';
import type { Deadlines } from '../requests/deadlines.js';
import type { SendBudget } from './backpressure.js';
import type { Cursors } from './cursors.js';
import type { Feed } from './feed.js';
import type { ReadScheduler } from './read-scheduler.js';
import type { Selection } from './selection.js';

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

export interface Push {
  /** They are valid only during the call that passes them. */
  readonly batches: Batches;
  readonly routed: RoutedPartition;
  readonly ends: Pick<PartitionOffsets, 'highWatermark'>;
}

/** A subscription or a table, as its connection sees it. */
export interface OpenSubscription {
  /** The id that the client has chosen. */
  readonly id: number;
  /** The name of its topic. */
  readonly name: string;
  readonly selection: Selection | undefined;
  readonly isTagged: boolean;
  /** See `Action.isCurrentOnly`. */
  readonly isCurrentOnly?: boolean;
  /** Its id in native code, which keeps its credit. */
  readonly nativeId: number;
  /** The partitions in which it has cursors. A table has none. */
  readonly partitions: readonly { readonly partition: number }[];
  /** Called when the connection is writable again. */
  advance?(): void;
  flush?(): void;
  /** Ends it, and tells the client. */
  fail(failure: Failure): void;
  close(): void;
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
