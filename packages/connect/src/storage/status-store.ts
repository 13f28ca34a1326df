// Writes the status topic, through which workers tell each other, the CLI and the console how connectors and tasks are doing.
// control/status.ts defines its keys and values.

import type { Client, Producer } from '@millrace/client';
import type { Logger } from '../api/connector.js';
import { namesUnder, type StatusRecords } from '../control/status.js';
import { messageOf } from '../errors.js';
import type { CompactedTopic } from './compacted-topic.js';

/** The status topic. Writers repeat their values periodically, which repairs a failed write or a late one from a former owner. */
export class StatusStore {
  readonly #topic: CompactedTopic<unknown>;
  readonly #producer: Producer;
  readonly #log: Logger;
  /** The latest write of each key that the table may not have yet. */
  readonly #inFlight = new Map<string, { readonly text: string; readonly done: Promise<void> }>();

  constructor(client: Client, topic: CompactedTopic<unknown>, log: Logger) {
    this.#topic = topic;
    this.#producer = client.producer({ maxBufferedBytes: 4 * 1024 * 1024 });
    this.#log = log;
  }

  get records(): StatusRecords {
    return this.#topic.table;
  }

  /** Writes the value unless the topic has it already. Null deletes the key. A failure is only logged. */
  async set(key: string, value: unknown): Promise<void> {
    const text = JSON.stringify(value);
    const earlier = this.#inFlight.get(key);
    if (text === (earlier?.text ?? JSON.stringify(this.records.get(key) ?? null))) return earlier?.done;
    const write = { text, done: this.#write(key, value) };
    this.#inFlight.set(key, write);
    await write.done;
    if (this.#inFlight.get(key) === write) this.#inFlight.delete(key);
  }

  /** Deletes every key that starts with `prefix`. */
  async deleteUnder(prefix: string): Promise<void> {
    await this.#topic.table.ready();
    await Promise.all(namesUnder(this.records, prefix).map((rest) => this.set(prefix + rest, null)));
  }

  async #write(key: string, value: unknown): Promise<void> {
    try {
      await this.#producer.send(this.#topic.record(key, value));
      await this.#topic.table.ready();
    } catch (error) {
      if (this.#topic.table.status !== 'closed')
        this.#log.warn(`cannot write ${key} to ${this.#topic.name}: ${messageOf(error)}`);
    }
  }
}
