import type { Clock } from '@millrace/common/clock';
import { UnknownTopicError } from './errors.js';

/** Maximum time for a node to learn about a topic that was created through another node. */
export const topicWaitMs = 15_000;

export const topicNotFound = (name: string) =>
  new UnknownTopicError('unknown-topic', `topic '${name}' does not exist`, false, 'create it first');

/**
 * Tracks the topics that this client created recently. An unknown-topic error is normally final. For a recently created
 * topic it only means that the client reconnected to a node whose metadata lags behind, so the request is retried.
 */
export class RecentTopics {
  readonly #clock: Clock;
  /** Creation time of each topic, oldest first. */
  readonly #createdAt = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(name: string): void {
    this.#removeExpired();
    this.#createdAt.delete(name);
    this.#createdAt.set(name, this.#clock.monotonicMs());
  }

  delete(name: string): void {
    this.#createdAt.delete(name);
  }

  /** Runs a request about a topic. An unknown-topic error is made non-retriable unless the topic was created recently. */
  async request<T>(name: string, request: () => Promise<T>): Promise<T> {
    try {
      return await request();
    } catch (error) {
      this.#removeExpired();
      if (!(error instanceof UnknownTopicError) || error.code !== 'unknown-topic' || this.#createdAt.has(name)) throw error;
      throw topicNotFound(name);
    }
  }

  #removeExpired(): void {
    const now = this.#clock.monotonicMs();
    for (const [name, at] of this.#createdAt) {
      if (now - at < topicWaitMs) return;
      this.#createdAt.delete(name);
    }
  }
}
