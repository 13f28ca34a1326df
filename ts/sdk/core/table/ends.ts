import type { Admin } from '../admin.js';

export interface TopicEnds {
  readonly topicId: string;
  /** The topic's `delete.retention.ms`. */
  readonly retentionMs: number;
  /** The last stable offset of each partition. */
  readonly offsets: ReadonlyMap<number, number>;
}

/** Looks up the ends of topics for a client's tables. Calls in the same task share the requests, as they do after a reconnect. */
export class EndLookups {
  readonly #admin: Admin;
  /** Lookups that have not been sent yet. One that has been sent could miss a write made before a later call. */
  readonly #unsent = new Map<string, Promise<TopicEnds>>();

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  lookUp(topic: string): Promise<TopicEnds> {
    const lookup = this.#unsent.get(topic) ?? Promise.resolve().then(() => this.#send(topic));
    this.#unsent.set(topic, lookup);
    return lookup;
  }

  async #send(topic: string): Promise<TopicEnds> {
    this.#unsent.delete(topic);
    const [{ topicId, configs }, ends] = await Promise.all([
      this.#admin.describeTopic(topic),
      this.#admin.listOffsets(topic, 'end'),
    ]);
    for (const { error } of ends) if (error !== undefined) throw error;
    const retentionMs = Number(configs.find(({ name }) => name === 'delete.retention.ms')?.value ?? Number.POSITIVE_INFINITY);
    return { topicId, retentionMs, offsets: new Map(ends.map(({ partition, offset }) => [partition, offset])) };
  }
}
