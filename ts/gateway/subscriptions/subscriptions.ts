import type { Batches, Failure, Isolation, PartitionOffsets } from '../../model/ports.js';
import { failed, type Result } from '../../model/result.js';
import type { Deadlines } from '../deadlines.js';
import { type FollowerReads, isAtFollower } from '../follower-reads.js';
import type { Frame } from '../frame.js';
import type { Leaders } from '../leaders.js';
import { runningQueue } from '../requests/queue.js';
import type { RoutedPartition, Routing } from '../routing.js';
import type { Tails } from '../tails.js';
import type { Flow, SendBudget } from './backpressure.js';
import { Feed, type FeedPorts } from './feed.js';
import type { SubscriberEvent, SubscriptionsPorts } from './ports.js';
import { ReadScheduler } from './read-scheduler.js';
import {
  coversAllPartitions,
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
  readonly limits: SubscriptionLimits;
  readonly countCaughtUp: (size: number) => void;
}

/** All subscriptions on this gateway, and the feeds that serve them. */
export class Subscriptions implements SubscriptionsPorts {
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly sendBudget: SendBudget;
  readonly readScheduler: ReadScheduler;
  readonly deadlines: Deadlines;
  readonly limits: SubscriptionLimits;
  readonly #options: SubscriptionsOptions;
  readonly #feeds = new Map<string, Feed>();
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
  }

  get count(): number {
    return this.#count;
  }

  get feeds(): Iterable<Feed> {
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

  frame(routed: RoutedPartition, batches: Batches, ends: PartitionOffsets): Frame {
    return this.#options.feeds.frame(routed, batches, ends);
  }

  countCaughtUp(size: number): void {
    this.#options.countCaughtUp(size);
  }

  acquire(routed: RoutedPartition, isolation: Isolation): Feed {
    const key = keyOf(routed, isolation);
    const existing = this.#feeds.get(key);
    if (existing !== undefined) return existing;
    // Channel numbers are never reused, so a publish cannot reach the subscribers of another feed.
    const feed = new Feed(routed, isolation, ++this.#channels, this.#options.feeds);
    this.#feeds.set(key, feed);
    this.#byChannel.set(feed.channel, feed);
    this.#options.tails.follow(routed, feed);
    return feed;
  }

  release(feed: Feed): void {
    if (feed.membersCount > 0 || feed.isClosed) return;
    feed.isClosed = true;
    this.#feeds.delete(keyOf(feed.routed, feed.isolation));
    this.#byChannel.delete(feed.channel);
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

  add(subscription: Subscription): void {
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

function keyOf({ topic, route }: RoutedPartition, isolation: Isolation): string {
  return `${topic.topicId}/${route.shard}/${route.handle}/${isolation}`;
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
  // An array is enough, because there is usually one subscription and never many.
  #subscriptions = none;

  constructor(all: Subscriptions, flow: Flow, subscriber: Subscriber) {
    this.flow = flow;
    this.#all = all;
    this.#subscriber = subscriber;
  }

  get routing(): Routing {
    return this.#all.leaders.routing;
  }

  get ports(): SubscriptionsPorts {
    return this.#all;
  }

  get creditMax(): number {
    return this.#all.limits.creditMax;
  }

  emit(event: SubscriberEvent): void {
    this.#subscriber.onEvent(event);
  }

  onSubscriptionClosed(subscription: Subscription): void {
    this.#forget(subscription);
  }

  subscribe(request: SubscribeRequest, done: (result: Result<Subscribed, Failure>) => void): void {
    const topic = this.routing.topic(request.topic);
    if (topic === undefined) {
      done(failed({ error: 'unknown-topic' }));
      return;
    }
    const partitionsCount = partitionsToRead(request, topic).length;
    const rejection = this.#validate(request, partitionsCount);
    const reserved = rejection === undefined ? runningQueue()?.reserveSubscribed(partitionsCount) : failed(rejection);
    if (reserved?.ok === false) {
      done(reserved);
      return;
    }
    const subscription = new Subscription(request, topic, this);
    subscription.release = reserved?.value;
    this.#subscriptions = [...this.#subscriptions, subscription];
    this.#all.add(subscription);
    subscription.open(request, topic, done);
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
   * Ends each subscription for whose topic `denialOf` returns an error. Leaving a feed recalls it from native code, so no later
   * batch reaches this connection.
   */
  revoke(denialOf: (topic: string) => Failure | undefined): void {
    for (const subscription of this.#subscriptions) {
      const denial = denialOf(subscription.name);
      if (denial !== undefined) subscription.fail(denial);
    }
  }

  /** Credit for a subscription that has already ended is ignored. */
  addCredit(id: number, size: number): void {
    this.#find(id)?.addCredit(size);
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
    const wanted = new Set(request.partitions.map(({ partition }) => partition));
    const overlaps = subscriptions.some(
      (each) =>
        each.name === request.topic &&
        (coversAllPartitions(request) || each.partitions.some(({ partition }) => wanted.has(partition))),
    );
    return overlaps
      ? { error: 'invalid-request', message: 'this connection is already subscribed to one of the requested partitions' }
      : undefined;
  }
}
