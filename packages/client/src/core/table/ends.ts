import { topicIdOf } from '@millrace/protocol/ids';
import type { Context } from '../context.js';
import { fromTopicError } from '../errors.js';
import { requestOffsets } from '../lookups.js';

export interface TopicEnds {
  readonly topicId: string;
  /** The topic's `delete.retention.ms`. */
  readonly retentionMs: number;
  /** The last stable offset of each partition. */
  readonly offsets: ReadonlyMap<number, number>;
}

/**
 * Looks up the ends of topics for a client's tables. Thousands of them may ask at once, after a reconnect or a stall, so each
 * topic has one lookup in flight. That one could miss a write made before a later call, so later calls share the next one.
 */
export class EndLookups {
  readonly #context: Context;
  readonly #unsent = new Map<string, Promise<TopicEnds>>();
  /** These never reject. */
  readonly #inFlight = new Map<string, Promise<unknown>>();

  constructor(context: Context) {
    this.#context = context;
  }

  lookUp(topic: string): Promise<TopicEnds> {
    const lookup = this.#unsent.get(topic) ?? Promise.resolve(this.#inFlight.get(topic)).then(() => this.#send(topic));
    this.#unsent.set(topic, lookup);
    return lookup;
  }

  #send(topic: string): Promise<TopicEnds> {
    this.#unsent.delete(topic);
    const lookup = this.#request(topic);
    const forget = () => this.#inFlight.delete(topic);
    this.#inFlight.set(topic, lookup.then(forget, forget));
    return lookup;
  }

  async #request(topic: string): Promise<TopicEnds> {
    const { topicId, offsets, deleteRetentionMs } = await requestOffsets(this.#context, { topic });
    for (const { partition, error } of offsets) if (error !== null) throw fromTopicError(error, topic, partition);
    return {
      topicId: topicIdOf(topicId) ?? '',
      retentionMs: deleteRetentionMs,
      offsets: new Map(offsets.map(({ partition, offset }) => [partition, offset])),
    };
  }
}
