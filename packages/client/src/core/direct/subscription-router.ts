import type { Clock } from '@millrace/common/clock';
import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { Credit, Push, SubscribeResponse, SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type Channel, SplitSubscription, type Subscribe, type Subscriber, splitRequest } from './split-subscription.js';

// Lets a consumer read each partition straight from its leader, although it knows only one connection. `DirectConnection` passes
// the consumer's subscribe, unsubscribe and credit (flow control) messages here. The router splits each subscription into parts,
// one for each connection (split-subscription.ts), and passes the parts' pushes (messages with records) back.
//
// A tagged push carries its subscription's id. An untagged one has the id 0, and is routed by its topic id.

export interface RouterPorts extends Pick<Subscriber, 'onPush' | 'onEvent'> {
  readonly clock: Clock;
  /** The client's own connection, whose node serves every partition. */
  readonly own: Channel;
  channelFor(topic: string, partition: number): Channel;
  noteLeaderEpoch(topic: string, partition: number, leaderEpoch: number): void;
  /** Whether a connection to a leader is being opened. */
  isConnecting(): boolean;
  /** Asks the consumer to replace a subscription. */
  onReroute(subscriptionId: number): void;
}

/** How long a subscription stays on the client's own connection after a leader has failed to start its part. */
const fallbackMs = 5_000;

/**
 * Places subscriptions on the connections to their partitions' leaders. A partition never moves within a subscription. The
 * consumer replaces the subscription instead and resumes at its positions, as it does after a reconnect.
 */
export class SubscriptionRouter {
  readonly #ports: RouterPorts;
  readonly #subscriber: Subscriber;
  /** Each subscription, with the time before which it is not rerouted while all its connections are open. */
  readonly #subscriptions = new Map<SplitSubscription, number>();
  readonly #byId = new Map<number | undefined, SplitSubscription>();
  readonly #untagged = new Map<TopicId | undefined, SplitSubscription>();

  constructor(ports: RouterPorts) {
    this.#ports = ports;
    this.#subscriber = {
      ...ports,
      onTopicId: (subscription, topicId) => subscription.isTagged || this.#untagged.set(topicId, subscription),
      onEnded: (subscription) => this.#remove(subscription),
    };
  }

  async subscribe(
    request: Subscribe,
    timeoutMs?: number,
    onReply?: (response: SubscribeResponse) => void,
  ): Promise<SubscribeResponse> {
    const { own, clock, channelFor } = this.#ports;
    const { topic = '' } = request;
    // A connection can have only one untagged subscription to a partition, so wait for those to this topic that are still ending.
    for (const earlier of request.tagPushes ? [] : [...this.#subscriptions.keys()])
      if (earlier.topic === topic && earlier.isEnding) await earlier.end();
    const start = async (parts: ReadonlyMap<Channel, Subscribe>, keepMs: number) => {
      const subscription = new SplitSubscription(request, parts, this.#subscriber);
      this.#subscriptions.set(subscription, clock.monotonicMs() + keepMs);
      this.#byId.set(subscription.id, subscription);
      try {
        const response = await subscription.start(timeoutMs, onReply);
        this.#check(subscription);
        return response;
      } catch (error) {
        // A request that was not split went only to the client's own connection. If it may have taken effect there, the consumer
        // unsubscribes by itself. The consumer does not know about other connections, so parts on those are ended here.
        if (isWhole(parts)) this.#remove(subscription);
        else await subscription.abort();
        throw error;
      }
    };
    const isWhole = (parts: ReadonlyMap<Channel, Subscribe>) => parts.size === 1 && parts.has(own);
    const parts = splitRequest(request, own, (partition) => channelFor(topic, partition));
    // If any part fails, the whole request is repeated on the client's own connection. The consumer sees only that result.
    return isWhole(parts) ? start(parts, 0) : start(parts, 0).catch(() => start(new Map([[own, request]]), fallbackMs));
  }

  /** Returns undefined if the subscription is unknown. */
  unsubscribe(id: number | undefined): Promise<void> | undefined {
    return this.#byId.get(id)?.end();
  }

  /** Returns false if the subscription was not made through this router. The caller then sends the credit unchanged. */
  addCredit({ subscriptionId, size = 0, flush }: Draft<Credit>): boolean {
    const subscription = this.#byId.get(subscriptionId);
    subscription?.addCredit(size);
    if (flush) subscription?.flush();
    return subscription !== undefined;
  }

  handlePush(channel: Channel, push: Push): void {
    const topicId = topicIdOf(push.topicId);
    const subscription = push.subscriptionId === 0 ? this.#untagged.get(topicId) : this.#byId.get(push.subscriptionId);
    if (!subscription?.handlePush(channel, topicId, push)) return;
    this.#ports.noteLeaderEpoch(subscription.topic, push.partition, push.leaderEpoch);
    this.#check(subscription, [push.partition]);
  }

  handleEvent(channel: Channel, event: SubscriptionEvent): void {
    this.#byId.get(event.subscriptionId)?.handleEvent(channel, event);
  }

  /** Called when a lookup of some partition may give another connection than before. */
  handleRoutesChanged(): void {
    for (const subscription of [...this.#subscriptions.keys()]) this.#check(subscription);
  }

  handleConnectionLost(channel: Channel): void {
    for (const subscription of [...this.#subscriptions.keys()]) {
      // The consumer forgets all its subscriptions when its own connection is lost.
      if (channel === this.#ports.own) void subscription.abort();
      else if (!subscription.uses(channel)) this.#check(subscription);
      else if (subscription.isActive) this.#ports.onReroute(subscription.id);
      else void subscription.abort();
    }
  }

  #remove(subscription: SplitSubscription): void {
    this.#subscriptions.delete(subscription);
    if (this.#byId.get(subscription.id) === subscription) this.#byId.delete(subscription.id);
    if (subscription.isTagged) return;
    for (const [topicId, holder] of this.#untagged) if (holder === subscription) this.#untagged.delete(topicId);
  }

  /** Reroutes a subscription if one of the partitions is not read on the best connection. */
  #check(subscription: SplitSubscription, partitions: Iterable<number> = subscription.partitions.keys()): void {
    const { clock, channelFor, isConnecting, onReroute } = this.#ports;
    const keepUntilMs = this.#subscriptions.get(subscription) ?? 0;
    if (!subscription.isActive) return;
    let isMisplaced = false;
    // Look up all partitions, because that also starts the connections to their leaders.
    for (const partition of partitions)
      if (channelFor(subscription.topic, partition) !== subscription.partitions.get(partition)) isMisplaced = true;
    // Wait until no connection is being opened. If three open one after another, the subscription is then replaced only once.
    if (isMisplaced && !isConnecting() && clock.monotonicMs() >= keepUntilMs) onReroute(subscription.id);
  }
}
