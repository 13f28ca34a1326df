import { type TopicId, topicIdOf } from '@millrace/protocol/ids';
import type { Push, SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import type { Connection } from './connection.js';

// Consumers do not poll. They subscribe to a topic, and the node sends pushes (messages with record batches of one partition) and
// events (such as a truncation) unasked. This file gives out the subscription ids, and passes each such message to the reader
// that subscribed, a `TopicReader` (../consumer/topic-reader.ts).

/** Receives the messages of one subscription. */
export interface Subscriber {
  handlePush(push: Push): void;
  handleEvent(event: SubscriptionEvent): void;
  /** Replaces the subscription. */
  sync(): void;
}

interface Route {
  readonly topic: string;
  readonly subscriber: Subscriber;
  readonly topicIds: Set<TopicId>;
}

const subscriptionIdMax = 2 ** 31;

/**
 * Routes pushes and events to the subscriptions of a client, which all share its connection.
 *
 * An untagged push names only its topic and partition, which lets the node send the same bytes to every reader. That is the
 * cheapest kind, but only one subscription per topic can use it. The others ask for pushes that are tagged with their id.
 */
export class Subscriptions {
  readonly #connection: Connection;
  readonly #routes = new Map<number, Route>();
  /** By topic name: the id of the subscription that has claimed the untagged pushes. */
  readonly #claims = new Map<string, number>();
  readonly #untagged = new Map<TopicId | undefined, Route>();
  #lastId = 0;
  #requestsCount = 0;
  /** Requests that wait for a slot, at most one per topic of each consumer. */
  readonly #waiting: (() => void)[] = [];

  constructor(connection: Connection) {
    this.#connection = connection;
    connection.listen({
      onPush: (push) => {
        const { subscriptionId: id } = push;
        (id === 0 ? this.#untagged.get(topicIdOf(push.topicId)) : this.#routes.get(id))?.subscriber.handlePush(push);
      },
      onEvent: (event) => this.#routes.get(event.subscriptionId)?.subscriber.handleEvent(event),
      onReroute: (id) => this.#routes.get(id)?.subscriber.sync(),
    });
  }

  /** Allocates a subscription id. Call `remove` once the subscription has ended on the node, or has failed to start. */
  add(topic: string, subscriber: Subscriber, needsTag: boolean): { readonly id: number; readonly isTagged: boolean } {
    do this.#lastId = (this.#lastId % subscriptionIdMax) + 1;
    while (this.#routes.has(this.#lastId));
    const id = this.#lastId;
    const isTagged = needsTag || this.#claims.has(topic);
    this.#routes.set(id, { topic, subscriber, topicIds: new Set() });
    if (!isTagged) this.#claims.set(topic, id);
    return { id, isTagged };
  }

  /** Records an id of a subscription's topic. A topic gets a new id each time it is recreated. */
  addTopicId(id: number, topicId: TopicId): void {
    const route = this.#routes.get(id);
    if (route === undefined || this.#claims.get(route.topic) !== id) return;
    route.topicIds.add(topicId);
    this.#untagged.set(topicId, route);
  }

  remove(id: number): void {
    const route = this.#routes.get(id);
    this.#routes.delete(id);
    if (route === undefined || this.#claims.get(route.topic) !== id) return;
    this.#claims.delete(route.topic);
    for (const topicId of route.topicIds) this.#untagged.delete(topicId);
  }

  /**
   * Runs `request` once fewer than a quarter of the requests that the node allows in flight are taken by other subscriptions.
   * Thousands of them start together after a reconnect.
   */
  async withRequestSlot(request: () => Promise<void>): Promise<void> {
    if (this.#requestsCount * 4 < (this.#connection.limits?.requestsMax || Number.POSITIVE_INFINITY)) this.#requestsCount++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      await request();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#requestsCount--;
      else next();
    }
  }
}
