import { topicIdOf } from '../../../model/ids.js';
import type { Clock } from '../../../model/ports.js';
import type { Push, SubscribeResponse, SubscriptionEvent } from '../../../wire/proto/generated/messages.js';
import { type Channel, SplitSubscription, type Subscribe, type Subscriber, splitRequest } from './split-subscription.js';

export interface RouterPorts extends Omit<Subscriber, 'onEnded'> {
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
 * Places subscriptions on the connections to their partitions' leaders. A partition never moves within a subscription. The consumer
 * replaces the subscription instead and resumes at its positions, as it does after a reconnect.
 */
export class SubscriptionRouter {
  readonly #ports: RouterPorts;
  readonly #subscriber: Subscriber;
  /** Each subscription, with the time before which it is not rerouted while all its connections are open. */
  readonly #subscriptions = new Map<SplitSubscription, number>();

  constructor(ports: RouterPorts) {
    this.#ports = ports;
    this.#subscriber = { ...ports, onEnded: (subscription) => this.#subscriptions.delete(subscription) };
  }

  async subscribe(
    request: Subscribe,
    timeoutMs?: number,
    onReply?: (response: SubscribeResponse) => void,
  ): Promise<SubscribeResponse> {
    const { own, clock, channelFor } = this.#ports;
    const { topic = '' } = request;
    // A connection can subscribe to a partition only once.
    for (const earlier of [...this.#subscriptions.keys()]) if (earlier.topic === topic && earlier.isEnding) await earlier.end();
    const start = async (parts: ReadonlyMap<Channel, Subscribe>, keepMs: number) => {
      const subscription = new SplitSubscription(request, parts, this.#subscriber);
      this.#subscriptions.set(subscription, clock.monotonicMs() + keepMs);
      try {
        const response = await subscription.start(timeoutMs, onReply);
        this.#check(subscription);
        return response;
      } catch (error) {
        // On its own connection, the consumer unsubscribes by itself if the request may have taken effect.
        if (isWhole(parts)) this.#subscriptions.delete(subscription);
        else await subscription.abort();
        throw error;
      }
    };
    const isWhole = (parts: ReadonlyMap<Channel, Subscribe>) => parts.size === 1 && parts.has(own);
    const parts = splitRequest(request, own, (partition) => channelFor(topic, partition));
    // Whatever went wrong with the parts, the consumer sees only what its own node makes of the whole request.
    return isWhole(parts) ? start(parts, 0) : start(parts, 0).catch(() => start(new Map([[own, request]]), fallbackMs));
  }

  /** Returns undefined if the subscription is unknown. */
  unsubscribe(id: number | undefined): Promise<void> | undefined {
    return this.#find(id)?.end();
  }

  addCredit(id: number | undefined, size: number): void {
    this.#find(id)?.addCredit(size);
  }

  handlePush(channel: Channel, push: Push): void {
    const topicId = topicIdOf(push.topicId);
    for (const subscription of this.#subscriptions.keys()) {
      if (!subscription.handlePush(channel, topicId, push)) continue;
      this.#ports.noteLeaderEpoch(subscription.topic, push.partition, push.leaderEpoch);
      this.#check(subscription, [push.partition]);
      return;
    }
  }

  handleEvent(channel: Channel, event: SubscriptionEvent): void {
    this.#find(event.subscriptionId)?.handleEvent(channel, event);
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

  #find(id: number | undefined): SplitSubscription | undefined {
    for (const subscription of this.#subscriptions.keys()) if (subscription.id === id) return subscription;
    return undefined;
  }

  /** Reroutes a subscription if one of the partitions is not read on the best connection. */
  #check(subscription: SplitSubscription, partitions: Iterable<number> = subscription.partitions.keys()): void {
    const { clock, channelFor, isConnecting, onReroute } = this.#ports;
    if (!subscription.isActive) return;
    let isMisplaced = false;
    // Look up all partitions, because that also starts the connections to their leaders.
    for (const partition of partitions)
      if (channelFor(subscription.topic, partition) !== subscription.partitions.get(partition)) isMisplaced = true;
    // Waiting for the connections that are being opened saves a replacement for each of them.
    if (isMisplaced && !isConnecting() && clock.monotonicMs() >= (this.#subscriptions.get(subscription) ?? 0))
      onReroute(subscription.id);
  }
}
