import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation } from '@millrace/protocol/offset';
import { matchAll, type RecordFilter } from '@millrace/protocol/record-filter';
import type { Deadlines } from '../deadlines.js';
import { type FollowerReads, isAtFollower } from '../follower-reads.js';
import type { Frame } from '../frame.js';
import type { Leaders } from '../leaders.js';
import { runningQueue } from '../requests/queue.js';
import type { RoutedPartition, Routing } from '../routing.js';
import type { Tails } from '../tails.js';
import type { Flow, SendBudget } from './backpressure.js';
import { Feed, type FeedPorts, type ReaderFeed } from './feed.js';
import { FilteredFeed } from './filtered/feed.js';
import { FilteredFeeds, type FilteredFeedsOptions } from './filtered/feeds.js';
import { filterSize } from './filtered/selection.js';
import type { Push, SubscriberEvent, SubscriptionsPorts } from './ports.js';
import { ReadScheduler } from './read-scheduler.js';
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
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly tails: Tails;
  readonly sendBudget: SendBudget;
  readonly deadlines: Deadlines;
  readonly feeds: FeedPorts;
  readonly filtered: FilteredFeedsOptions;
  /** Milliseconds since the Unix epoch. */
  readonly wallMs: () => number;
  readonly limits: SubscriptionLimits;
  readonly countCaughtUp: (size: number) => void;
}

/** The memory that a selection adds for each partition. */
const audienceSize = 256;

/** All subscriptions on this gateway, and the feeds that serve them. */
export class Subscriptions implements SubscriptionsPorts {
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly sendBudget: SendBudget;
  readonly readScheduler: ReadScheduler;
  readonly deadlines: Deadlines;
  readonly limits: SubscriptionLimits;
  readonly filtered: FilteredFeeds;
  readonly #options: SubscriptionsOptions;
  readonly #feeds = new Map<string, ReaderFeed>();
  readonly #byChannel = new Map<number, Feed>();
  readonly #byTopic = new Map<string, Set<Subscription>>();
  #channels = 0;
  #count = 0;

  constructor(options: SubscriptionsOptions) {
    this.#options = options;
    this.leaders = options.leaders;
    this.followerReads = options.followerReads;
    this.sendBudget = options.sendBudget;
    this.deadlines = options.deadlines;
    this.limits = options.limits;
    this.readScheduler = new ReadScheduler(options.sendBudget, options.limits.readsMax);
    this.filtered = new FilteredFeeds(options.filtered, {
      clock: options.leaders.clock,
      deadlines: options.deadlines,
      pushSizeMax: options.feeds.frameSizeMax,
      countPublished: options.feeds.countPublished,
      release: (feed) => this.release(feed),
    });
  }

  get count(): number {
    return this.#count;
  }

  get feeds(): Iterable<ReaderFeed> {
    return this.#feeds.values();
  }

  /** Recalls all delegated feeds, so that what native code published for them appears in the metrics. */
  recallFeeds(): void {
    for (const feed of this.#feeds.values()) void feed.ends;
  }

  onRecallRequested(channel: number): void {
    this.#byChannel.get(channel)?.onRecallRequested();
  }

  get frameSizeMax(): number {
    return this.#options.feeds.frameSizeMax;
  }

  frame({ id: subscriptionId, isTagged, selection }: Subscription, push: Push): Frame {
    const { routed, batches, ends, isBehind, lagMs = 0, isCompacted = false } = push;
    const tag =
      selection?.isLatest === true
        ? { subscriptionId, isBehind, lagMs, isCompacted, sentAtMs: this.#options.wallMs() }
        : { subscriptionId };
    return this.#options.feeds.frame(routed, batches, ends, isTagged ? tag : undefined);
  }

  countCaughtUp(size: number): void {
    this.#options.countCaughtUp(size);
  }

  acquire(routed: RoutedPartition, isolation: Isolation, isFiltered: boolean): ReaderFeed {
    const key = feedKey(routed, isolation, isFiltered);
    const existing = this.#feeds.get(key);
    if (existing !== undefined) return existing;
    // Channel numbers are never reused, so a publish cannot reach the subscribers of another feed.
    const feed = isFiltered
      ? new FilteredFeed(routed, isolation, this.filtered)
      : new Feed(routed, isolation, ++this.#channels, this.#options.feeds);
    this.#feeds.set(key, feed);
    if (feed instanceof Feed) this.#byChannel.set(feed.channel, feed);
    this.#options.tails.follow(routed, feed);
    return feed;
  }

  release(feed: ReaderFeed): void {
    if (feed.isInUse || feed.isClosed) return;
    feed.close();
    this.#feeds.delete(feedKey(feed.routed, feed.isolation, feed instanceof FilteredFeed));
    if (feed instanceof Feed) this.#byChannel.delete(feed.channel);
    this.#options.tails.unfollow(feed.routed, feed);
  }

  /** Called when topics were created, changed or deleted in the cluster view. */
  onTopicsChanged(changed: Iterable<string>): void {
    const names = new Set(changed);
    if (names.size > 0) this.moveFeeds(names);
    for (const name of names) {
      for (const subscription of [...(this.#byTopic.get(name) ?? [])]) subscription.onTopicChanged();
    }
  }

  /**
   * Ends the feeds that no longer read from the nearest replica: of these topics, or of all. Their readers continue on a new
   * feed, as after a change of leader.
   */
  moveFeeds(names?: ReadonlySet<string>): void {
    for (const feed of [...this.#feeds.values()]) {
      const { topic, route } = feed.routed;
      if (feed.isClosed || names?.has(topic.name) === false) continue;
      const hasFollower = this.followerReads.findForSubscribers(topic.name, route.partition) !== undefined;
      if (hasFollower !== isAtFollower(feed.routed)) feed.onOpened(failed({ error: 'not-leader' }));
    }
  }

  /** Starts a subscription, and charges its memory to the client. `onCreated` is called before `done`, unless it is rejected at once. */
  subscribe(
    request: SubscribeRequest,
    owner: SubscriptionOwner,
    onCreated: (subscription: Subscription) => void,
    done: (result: Result<Subscribed, Failure>) => void,
  ): void {
    const topic = this.leaders.routing.topic(request.topic);
    if (topic === undefined) {
      done(failed({ error: 'unknown-topic' }));
      return;
    }
    const partitionsCount = partitionsToRead(request, topic).length;
    const extraSize = request.selection === undefined ? 0 : filterSize(request.selection.filter) + partitionsCount * audienceSize;
    const reserved = runningQueue()?.reserveSubscribed(partitionsCount, extraSize);
    if (reserved?.ok === false) {
      done(reserved);
      return;
    }
    const subscription = new Subscription(request, topic, owner);
    subscription.release = reserved?.value;
    onCreated(subscription);
    this.#add(subscription);
    subscription.open(request, topic, done);
  }

  #add(subscription: Subscription): void {
    const ofTopic = this.#byTopic.get(subscription.name);
    if (ofTopic === undefined) this.#byTopic.set(subscription.name, new Set([subscription]));
    else ofTopic.add(subscription);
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

function feedKey({ topic, route }: RoutedPartition, isolation: Isolation, isFiltered: boolean): string {
  return `${topic.topicId}/${route.shard}/${route.handle}/${isolation}/${isFiltered}`;
}

/** Receives the events of a connection's subscriptions. */
export interface Subscriber {
  onEvent(event: SubscriberEvent): void;
}

const none: readonly Subscription[] = [];

/** The subscriptions of one connection. */
export class ConnectionSubscriptions implements SubscriptionOwner {
  readonly flow: Flow;
  readonly #all: Subscriptions;
  readonly #subscriber: Subscriber;
  // An array is enough, because there is usually one subscription, and an idle connection should be small.
  #subscriptions = none;

  constructor(all: Subscriptions, flow: Flow, subscriber: Subscriber) {
    this.flow = flow;
    this.#all = all;
    this.#subscriber = subscriber;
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
  }

  emit(event: SubscriberEvent): void {
    this.#subscriber.onEvent(event);
  }

  onSubscriptionClosed(subscription: Subscription): void {
    this.#forget(subscription);
  }

  subscribe(request: SubscribeRequest, done: (result: Result<Subscribed, Failure>) => void): void {
    const topic = this.routing.topic(request.topic);
    const rejection = topic && this.#validate(request, partitionsToRead(request, topic).length);
    const onCreated = (subscription: Subscription) => {
      this.#subscriptions = [...this.#subscriptions, subscription];
    };
    if (rejection === undefined) this.#all.subscribe(request, this, onCreated, done);
    else done(failed(rejection));
  }

  nameOf(id: number): string | undefined {
    return this.#find(id)?.name;
  }

  /** Returns false if there is no subscription with this id. */
  unsubscribe(id: number): boolean {
    const subscription = this.#find(id);
    if (subscription === undefined) return false;
    subscription.close();
    this.#forget(subscription);
    return true;
  }

  /**
   * Ends each subscription for which `denialOf` returns an error. Leaving a feed recalls it from native code, so no later
   * batch reaches this connection.
   */
  revoke(denialOf: (topic: string, filter: RecordFilter) => Failure | undefined): void {
    for (const subscription of this.#subscriptions) {
      const denial = denialOf(subscription.name, subscription.selection?.filter ?? matchAll);
      if (denial !== undefined) subscription.fail(denial);
    }
  }

  /** Credit for a subscription that has already ended is ignored. */
  addCredit(id: number, size: number): void {
    this.#find(id)?.addCredit(size);
  }

  flush(id: number): void {
    this.#find(id)?.flush();
  }

  /** Called when the socket becomes writable again. */
  onWritable(): void {
    for (const subscription of this.#subscriptions) subscription.advance();
  }

  close(): void {
    for (const subscription of this.#subscriptions) {
      subscription.close();
      this.#forget(subscription);
    }
  }

  #find(id: number): Subscription | undefined {
    return this.#subscriptions.find((each) => each.id === id);
  }

  #forget(subscription: Subscription): void {
    this.#subscriptions = this.#subscriptions.filter((each) => each !== subscription);
    this.#all.remove(subscription);
  }

  #validate(request: SubscribeRequest, partitions: number): Failure | undefined {
    const subscriptions = this.#subscriptions;
    const { subscriptionsMax, partitionsMax } = this.#all.limits;
    if (request.id === 0) return { error: 'invalid-request', message: 'the subscription id must be greater than 0' };
    if (this.#find(request.id) !== undefined)
      return { error: 'invalid-request', message: `subscription ${request.id} already exists` };
    const partitionCount = subscriptions.reduce((sum, each) => sum + each.partitions.length, 0);
    if (subscriptions.length >= subscriptionsMax)
      return { error: 'limit-exceeded', message: `a connection may have at most ${subscriptionsMax} subscriptions` };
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
