// The two registries of WebSocket subscriptions.
//
// `Subscriptions` exists once for each gateway thread. It tells subscriptions when their topic changes, and owns the *feeds*. A
// feed gets one partition's new batches once for all subscribers (feed.ts), from this node's replica if that is in sync, and
// otherwise from the leader.
//
// `ConnectionSubscriptions` exists once for each connection, and is what the message handlers call. It finds a subscription by
// the id that the client chose, and enforces the connection's limits. It also holds the connection's *tables*, which are
// subscriptions to the latest record of each key. *Credit* is the number of bytes that the client is ready to receive.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation } from '@millrace/protocol/offset';
import { matchAll, type RecordFilter } from '@millrace/protocol/record-filter';
import type { RecordProcessor } from '../../model/ports.js';
import { type FollowerReads, isAtFollower } from '../partitions/follower-reads.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import type { Tails } from '../partitions/tails.js';
import type { Deadlines } from '../requests/deadlines.js';
import { runningQueue } from '../requests/queue.js';
import { type Frame, frameOf } from '../sockets/frame.js';
import type { Flow, SendBudget } from './backpressure.js';
import type { Cursors } from './cursors.js';
import { Feed, type FeedPorts, feedName } from './feed.js';
import { FilteredFeed } from './filtered-feed.js';
import type { Framer } from './framer.js';
import { Outlet } from './outlet.js';
import type { OpenSubscription, Push, SubscriberEvent, SubscriptionsPorts } from './ports.js';
import { ReadScheduler } from './read-scheduler.js';
import { Scanner } from './scanner.js';
import { filterSize } from './selection.js';
import {
  coversAllPartitions,
  isTagged,
  partitionsToRead,
  type Subscribed,
  type SubscribeRequest,
  Subscription,
  type SubscriptionOwner,
} from './subscription.js';

export interface SubscriptionLimits {
  /** Maximum subscriptions per connection. */
  readonly subscriptionsMax: number;
  /** Maximum partitions across all subscriptions of one connection. */
  readonly partitionsMax: number;
  readonly creditMax: number;
  readonly readsMax: number;
}

export interface SubscriptionsOptions {
  readonly cursors: Cursors;
  readonly pushSizeMax: number;
  /** Runs the work that serves all subscribers of a partition. */
  readonly stepQueue: FeedPorts['stepQueue'];
  readonly sendBudget: SendBudget;
  readonly deadlines: Deadlines;
  /** The shard of this thread. */
  readonly shard: number;
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly tails: Tails;
  readonly keyReads: FeedPorts['keyReads'];
  readonly records: RecordProcessor;
  /** Builds a push message that TypeScript sends. The frame is valid only during the current call. */
  readonly frame: Framer['push'];
  readonly limits: SubscriptionLimits;
  readonly countCaughtUp: (size: number) => void;
  readonly countScanned: (size: number) => void;
}

/**
 * The bytes that a subscription takes in addition for each partition if it has a `selection`, which filters or samples records.
 */
const audienceSize = 256;

const moved: Failure = { error: 'not-leader' };

/** All subscriptions on this gateway, and the feeds that serve them. */
export class Subscriptions implements SubscriptionsPorts {
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly sendBudget: SendBudget;
  readonly readScheduler: ReadScheduler;
  readonly deadlines: Deadlines;
  readonly limits: SubscriptionLimits;
  readonly cursors: Cursors;
  readonly feedPorts: FeedPorts;
  readonly #options: SubscriptionsOptions;
  readonly #feeds = new Map<string, Feed>();
  readonly #byTopic = new Map<string, Set<Subscription>>();
  #count = 0;

  constructor(options: SubscriptionsOptions) {
    this.#options = options;
    this.leaders = options.leaders;
    this.followerReads = options.followerReads;
    this.sendBudget = options.sendBudget;
    this.deadlines = options.deadlines;
    this.limits = options.limits;
    this.readScheduler = new ReadScheduler(options.sendBudget, options.limits.readsMax);
    const { clock } = options.leaders;
    this.cursors = options.cursors;
    const scanner = new Scanner(options.records);
    this.feedPorts = {
      ...options,
      clock,
      scanner,
      followerFeeds: new Set(),
      findReplica: (topic, partition) => this.findReplica(topic, partition),
      release: (feed) => this.release(feed),
    };
  }

  get count(): number {
    return this.#count;
  }

  get feeds(): Iterable<Feed> {
    return this.#feeds.values();
  }

  frame({ id, isTagged }: Subscription, { routed, batches, ends }: Push): Frame {
    return this.#options.frame(routed, batches, ends, isTagged ? id : 0);
  }

  countCaughtUp(size: number): void {
    this.#options.countCaughtUp(size);
  }

  /** Counts the bytes of records that a search has decoded. Native code counts those of filters. */
  countScanned(size: number): void {
    this.#options.countScanned(size);
  }

  findReplica(topic: string, partition: number): Result<RoutedPartition, Failure> {
    const follower = this.followerReads.findForSubscribers(topic, partition);
    return follower === undefined ? this.leaders.find(topic, partition) : ok(follower);
  }

  acquire(routed: RoutedPartition, isolation: Isolation, isFiltered: boolean): Feed {
    const name = feedName(routed, isolation, isFiltered);
    const existing = this.#feeds.get(name);
    if (existing?.routed.route.handle === routed.route.handle) return existing;
    // A handle is the integer by which calls name a partition. One on another node gets a new handle when that node registers
    // with the controller again, and a feed with the old one can no longer read.
    existing?.fail(moved);
    const feed = new (isFiltered ? FilteredFeed : Feed)(name, routed, isolation, this.feedPorts);
    this.follow(feed);
    return feed;
  }

  /** Opens a new feed, and keeps it at the nearest replica. */
  follow(feed: Feed): void {
    this.#feeds.set(feed.name, feed);
    this.#options.tails.follow(feed.routed, feed);
  }

  release(feed: Feed): void {
    if (feed.isInUse || feed.isClosed) return;
    this.#feeds.delete(feed.name);
    feed.close();
  }

  /** Called when topics were created, changed or deleted in the cluster view. */
  onTopicsChanged(changed: Iterable<string>): void {
    const names = new Set(changed);
    if (names.size > 0) this.moveFeeds(names);
    for (const name of names) {
      for (const subscription of [...(this.#byTopic.get(name) ?? [])]) subscription.onTopicChanged();
    }
  }

  /** Moves the feeds that no longer read the nearest replica in its current epoch: of these topics, or of all. */
  moveFeeds(names?: ReadonlySet<string>): void {
    for (const feed of [...this.#feeds.values()]) {
      const { topic, route } = feed.routed;
      if (feed.isClosed || names?.has(topic.name) === false) continue;
      const hasFollower = this.followerReads.findForSubscribers(topic.name, route.partition) !== undefined;
      if (hasFollower !== isAtFollower(feed.routed) || (feed.isNative && !this.leaders.isCurrent(feed.routed))) feed.onMoved();
    }
  }

  add(subscription: Subscription): void {
    this.#byTopic.getOrInsertComputed(subscription.name, () => new Set()).add(subscription);
    this.#count += 1;
  }

  remove(subscription: Subscription): void {
    const ofTopic = this.#byTopic.get(subscription.name);
    if (ofTopic?.delete(subscription) !== true) return;
    this.#count -= 1;
    subscription.release?.();
    if (ofTopic.size === 0) this.#byTopic.delete(subscription.name);
  }
}

/** Receives the events of a connection's subscriptions. */
export interface Subscriber {
  /** Can lower the node's limit. */
  readonly subscriptionsMax?: number;
  onEvent(event: SubscriberEvent): void;
}

const none: readonly OpenSubscription[] = [];

/** The subscriptions of one connection. */
export class ConnectionSubscriptions implements SubscriptionOwner {
  readonly flow: Flow;
  readonly #all: Subscriptions;
  readonly #subscriber: Subscriber;
  // An array is enough, because there is usually one subscription, and an idle connection should be small.
  #subscriptions = none;
  /**
   * The ids of tables that are not open yet, with the credit that the client has sent meanwhile. Their topic was unknown, and
   * they wait for this node's metadata to be brought up to date before that is reported.
   */
  #reserved: Map<number, { credit: number }> | undefined;
  #outlet: Outlet | undefined;

  constructor(all: Subscriptions, flow: Flow, subscriber: Subscriber) {
    this.flow = flow;
    this.#all = all;
    this.#subscriber = subscriber;
  }

  get isEmpty(): boolean {
    return this.#subscriptions.length === 0;
  }

  get outlet(): Outlet {
    this.#outlet ??= new Outlet(this.#all.cursors, this.flow, this.flow.socket.nativeNumber);
    return this.#outlet;
  }

  get routing(): Routing {
    return this.#all.leaders.routing;
  }

  get ports(): Subscriptions {
    return this.#all;
  }

  get creditMax(): number {
    return this.#all.limits.creditMax;
  }

  push(subscription: Subscription, push: Push): void {
    this.#all.sendBudget.send(this.flow, this.#all.frame(subscription, push));
    this.#outlet?.onSent();
  }

  emit(event: SubscriberEvent): void {
    this.#subscriber.onEvent(event);
  }

  onSubscriptionClosed(subscription: OpenSubscription): void {
    this.#subscriptions = this.#subscriptions.filter((each) => each !== subscription);
    if (subscription instanceof Subscription) this.#all.remove(subscription);
  }

  /** Starts a subscription, and charges its memory to the client. */
  subscribe(request: SubscribeRequest, done: (result: Result<Subscribed, Failure>) => void): void {
    const topic = this.routing.topic(request.topic);
    if (topic === undefined) return void done(failed({ error: 'unknown-topic' }));
    const partitionsCount = partitionsToRead(request, topic).length;
    const rejection = this.checkId(request.id) ?? this.#validate(request, partitionsCount);
    if (rejection !== undefined) return void done(failed(rejection));
    const extraSize = request.selection === undefined ? 0 : filterSize(request.selection.filter) + partitionsCount * audienceSize;
    const reserved = runningQueue()?.reserveSubscribed(partitionsCount, extraSize);
    if (reserved?.ok === false) return void done(reserved);
    const subscription = new Subscription(request, topic, this);
    subscription.release = reserved?.value;
    this.add(subscription);
    this.#all.add(subscription);
    subscription.open(request, topic, done);
  }

  /** Its id must have passed `checkId`. */
  add(subscription: OpenSubscription): void {
    this.#subscriptions = [...this.#subscriptions, subscription];
  }

  /**
   * Holds an id that has passed `checkId`. The returned function frees it, and returns the credit that it has received, or
   * `undefined` if the client has unsubscribed or left meanwhile.
   */
  reserveId(id: number): () => number | undefined {
    const reservation = { credit: 0 };
    this.#reserved ??= new Map();
    this.#reserved.set(id, reservation);
    return () => (this.#reserved?.get(id) === reservation && this.#reserved.delete(id) ? reservation.credit : undefined);
  }

  /** Sends an encoded ServerMessage. */
  send(message: Uint8Array): void {
    this.#all.sendBudget.send(this.flow, frameOf(message));
    this.#outlet?.onSent();
  }

  /** Returns false if there is no subscription with this id. */
  unsubscribe(id: number): boolean {
    const subscription = this.find(id);
    if (subscription === undefined) return this.#reserved?.delete(id) ?? false;
    subscription.close();
    this.onSubscriptionClosed(subscription);
    return true;
  }

  /**
   * Ends each subscription for which `denialOf` returns an error. That closes its cursors, so no later
   * batch reaches this connection.
   */
  revoke(denialOf: (topic: string, filter: RecordFilter, isCurrentOnly: boolean) => Failure | undefined): void {
    for (const subscription of this.#subscriptions) {
      const { name, selection, isCurrentOnly = false } = subscription;
      const denial = denialOf(name, selection?.filter ?? matchAll, isCurrentOnly);
      if (denial !== undefined) subscription.fail(denial);
    }
  }

  /** Credit for a subscription that has already ended is ignored. */
  addCredit(id: number, size: number): void {
    const subscription = this.find(id);
    if (subscription !== undefined) this.#all.cursors.change().addCredit(subscription.nativeId, size);
    const reservation = this.#reserved?.get(id);
    if (reservation !== undefined) reservation.credit += size;
  }

  flush(id: number): void {
    this.find(id)?.flush?.();
  }

  /** Called when the socket becomes writable again. */
  onWritable(): void {
    this.#outlet?.resume();
    for (const subscription of this.#subscriptions) subscription.advance?.();
    // The queued reads from the log resume last. One can complete at once and fill the socket's buffer again, and the
    // subscriptions above would then get no chance to push.
    this.#all.readScheduler.resume(this.flow);
  }

  close(): void {
    for (const subscription of this.#subscriptions) {
      subscription.close();
      this.onSubscriptionClosed(subscription);
    }
    this.#reserved = undefined;
    this.#outlet?.close();
    this.#outlet = undefined;
  }

  find(id: number): OpenSubscription | undefined {
    return this.#subscriptions.find((each) => each.id === id);
  }

  /** Returns why the connection cannot have another subscription or table with this id. */
  checkId(id: number): Failure | undefined {
    const subscriptionsMax = Math.min(this.#all.limits.subscriptionsMax, this.#subscriber.subscriptionsMax ?? Infinity);
    if (id === 0) return { error: 'invalid-request', message: 'the subscription id must be greater than 0' };
    if (this.find(id) !== undefined || this.#reserved?.has(id))
      return { error: 'invalid-request', message: `subscription ${id} already exists` };
    if (this.#subscriptions.length < subscriptionsMax) return undefined;
    return {
      error: 'limit-exceeded',
      message: `a connection may have at most ${subscriptionsMax} subscriptions; see subscriptions-max, or limits.maxSubscriptions of a visitor's token`,
    };
  }

  #validate(request: SubscribeRequest, partitions: number): Failure | undefined {
    const subscriptions = this.#subscriptions;
    const { partitionsMax } = this.#all.limits;
    const partitionCount = subscriptions.reduce((sum, each) => sum + each.partitions.length, 0);
    if (partitionCount + partitions > partitionsMax || (request.excluded?.length ?? 0) > partitionsMax) {
      return { error: 'limit-exceeded', message: `a connection may subscribe to at most ${partitionsMax} partitions in total` };
    }
    if (isTagged(request)) return undefined;
    const wanted = new Set(request.partitions.map(({ partition }) => partition));
    const overlaps = subscriptions.some(
      (each) =>
        !each.isTagged &&
        each.name === request.topic &&
        (coversAllPartitions(request) || each.partitions.some(({ partition }) => wanted.has(partition))),
    );
    return overlaps
      ? {
          error: 'invalid-request',
          message: 'this connection is already subscribed to one of the requested partitions; set tag_pushes',
        }
      : undefined;
  }
}
