// Makes subscriptions on several nodes look like one. A client with direct connections reads each partition from its leader,
// while its consumers know only one connection. The router (subscription-router.ts) uses this file to translate between the two.
//
// Say a consumer subscribes to partitions 0 to 2, node A leads 0 and 2, and node B leads 1. The subscription then has two
// *parts*, one on each connection. The consumer gets one combined response, and then the *pushes* (messages with records) of
// both. Its *credit*, the number of bytes that the nodes may still send, is divided among the parts (credit-pool.ts).

import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { Push, SubscribeRequest, SubscribeResponse, SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Connection } from '../connection/connection.js';
import { connectionLost, ProtocolError } from '../errors.js';
import { CreditPool } from './credit-pool.js';

/** The connection methods that a subscription uses. */
export type Channel = Pick<Connection, 'request' | 'post'>;

/** A subscribe request as the consumer sends it. */
export type Subscribe = Draft<SubscribeRequest>;

/** Receives the messages of all parts, as if they came from one subscription. */
export interface Subscriber {
  onPush(push: Push): void;
  onEvent(event: SubscriptionEvent): void;
  /** Reports the topic's id, and its later ids if it is recreated. */
  onTopicId(subscription: SplitSubscription, topicId: TopicId | undefined): void;
  onEnded(subscription: SplitSubscription): void;
}

/** The subscription on one connection. All parts use the consumer's subscription id. */
interface Part {
  readonly index: number;
  readonly channel: Channel;
  readonly request: Subscribe;
  /** Set by the subscribe response. Earlier messages on the connection belong to a previous subscription. */
  response: SubscribeResponse | undefined;
  /** The topic's id, and its later ids if it is recreated. */
  readonly topicIds: Set<TopicId | undefined>;
}

/** Divides a request among connections. Partitions that it does not list, including future ones, are read on `own`. */
export function splitRequest(
  request: Subscribe,
  own: Channel,
  channelFor: (partition: number) => Channel,
): Map<Channel, Subscribe> {
  const listed = Map.groupBy(request.partitions ?? [], ({ partition }) => channelFor(partition ?? 0));
  const excludedPartitions = [...listed].flatMap(([channel, starts]) =>
    channel === own ? [] : starts.map(({ partition = 0 }) => partition),
  );
  if (excludedPartitions.length === 0) return new Map([[own, request]]);
  const parts = new Map<Channel, Subscribe>();
  for (const [channel, partitions] of listed) parts.set(channel, { ...request, partitions, includeNewPartitions: false });
  if (request.includeNewPartitions) parts.set(own, { ...request, partitions: listed.get(own) ?? [], excludedPartitions });
  return parts;
}

/** One subscription of a consumer, made of a subscription on each connection that serves some of its partitions. */
export class SplitSubscription {
  readonly id: number;
  readonly topic: string;
  /** Whether its pushes carry the subscription's id. The router finds the subscription of an untagged push by its topic id. */
  readonly isTagged: boolean;
  /** The connection on which each partition is read. Complete once the subscription has started. */
  readonly partitions = new Map<number, Channel>();
  readonly #parts = new Map<Channel, Part>();
  readonly #subscriber: Subscriber;
  readonly #credit: CreditPool;
  readonly #initialCredit: readonly number[];
  /** Deliveries that wait for the other parts' responses. The parts' initial credit bounds them. */
  #early: (() => void)[] | undefined = [];
  /** Set once nothing more may be delivered. */
  #isMuted = false;
  #ending: Promise<void> | undefined;

  constructor(request: Subscribe, parts: ReadonlyMap<Channel, Subscribe>, subscriber: Subscriber) {
    this.id = request.subscriptionId ?? 0;
    this.topic = request.topic ?? '';
    this.isTagged = request.tagPushes ?? false;
    this.#subscriber = subscriber;
    for (const [channel, part] of parts)
      this.#parts.set(channel, { index: this.#parts.size, channel, request: part, response: undefined, topicIds: new Set() });
    this.#credit = new CreditPool(parts.size);
    this.#initialCredit = this.#credit.add(request.credit ?? 0);
  }

  /** Whether the consumer has the subscribe response, and the subscription is not ending. */
  get isActive(): boolean {
    return this.#early === undefined && !this.isEnding;
  }

  get isEnding(): boolean {
    return this.#ending !== undefined;
  }

  /** Subscribes on every connection. `onReply` gets the combined response before any push or event is delivered. */
  start(timeoutMs: number | undefined, onReply?: (response: SubscribeResponse) => void): Promise<SubscribeResponse> {
    return new Promise((resolve, reject) => {
      for (const part of this.#parts.values()) {
        const onPartReply = (response: SubscribeResponse) => {
          part.response = response;
          this.#addTopicId(part, response.topicId);
          for (const { partition } of response.partitions) this.partitions.set(partition, part.channel);
          const responses = [...this.#parts.values()].flatMap((each) => each.response ?? []);
          if (responses.length < this.#parts.size) return;
          if (this.#isMuted) return reject(connectionLost('a connection of the subscription was lost'));
          if (responses.some(({ topicId }) => !part.topicIds.has(topicIdOf(topicId))))
            return reject(new ProtocolError('unexpected-reply', 'the nodes disagree about the topic id'));
          const partitions = responses.flatMap((each) => each.partitions).sort((a, b) => a.partition - b.partition);
          const combined = { subscriptionId: this.id, topicId: response.topicId, partitions };
          const early = this.#early ?? [];
          this.#early = undefined;
          onReply?.(combined);
          for (const deliver of early) this.#deliver(deliver);
          resolve(combined);
        };
        const subscribe = { ...part.request, credit: this.#initialCredit[part.index] };
        part.channel.request({ subscribe }, 'subscribe', timeoutMs, onPartReply).catch(reject);
      }
    });
  }

  uses(channel: Channel): boolean {
    return this.#parts.has(channel);
  }

  addCredit(size: number): void {
    this.#grant(this.#credit.add(size));
  }

  flush(): void {
    for (const channel of this.#parts.keys()) channel.post({ credit: { subscriptionId: this.id, flush: true } });
  }

  /** Returns false if the push belongs to another subscription. */
  handlePush(channel: Channel, topicId: TopicId | undefined, push: Push): boolean {
    const part = this.#parts.get(channel);
    if (!part?.topicIds.has(topicId) || this.partitions.get(push.partition) !== channel) return false;
    this.#deliver(() => {
      this.#grant(this.#credit.use(part.index, push.batches.length));
      this.#subscriber.onPush(push);
    });
    return true;
  }

  handleEvent(channel: Channel, event: SubscriptionEvent): void {
    const part = this.#parts.get(channel);
    if (part?.response === undefined) return;
    if (event.what === 'recreated') this.#addTopicId(part, event.recreated.newTopicId);
    if (event.what === 'added') {
      this.#addTopicId(part, event.topicId);
      this.partitions.set(event.partition, channel);
    }
    this.#deliver(() => {
      // The consumer does not unsubscribe from a deleted topic, but the other nodes may not have seen the deletion.
      if (event.what === 'deleted') void this.abort();
      this.#subscriber.onEvent(event);
    });
  }

  /** Unsubscribes on every connection. Pushes that are on their way are still delivered. Never rejects. */
  end(): Promise<void> {
    const unsubscribe = { subscriptionId: this.id };
    const send = (channel: Channel) => channel.request({ unsubscribe }, 'unsubscribe');
    this.#ending ??= Promise.allSettled([...this.#parts.keys()].map(send)).then(() => {
      this.#isMuted = true;
      this.#subscriber.onEnded(this);
    });
    return this.#ending;
  }

  /** Like `end`, but delivers nothing more. */
  abort(): Promise<void> {
    this.#isMuted = true;
    return this.end();
  }

  #addTopicId(part: Part, bytes: Uint8Array): void {
    part.topicIds.add(topicIdOf(bytes));
    this.#subscriber.onTopicId(this, topicIdOf(bytes));
  }

  #deliver(deliver: () => void): void {
    if (this.#isMuted) return;
    if (this.#early === undefined) deliver();
    else this.#early.push(deliver);
  }

  #grant(grants: readonly number[]): void {
    for (const { index, channel } of this.#parts.values()) {
      const size = grants[index] ?? 0;
      if (size > 0 && !this.isEnding) channel.post({ credit: { subscriptionId: this.id, size } });
    }
  }
}
