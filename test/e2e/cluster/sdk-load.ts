import { type Client, text } from '@millrace/client';
import { expect, vi } from 'vitest';

const recordsMax = 1_000_000;
const patience = { timeout: 30_000, interval: 10 };

/** A producer that writes numbered records to every partition of a topic, and a consumer that reads them, on one client. */
export class SdkLoad {
  readonly #sent: string[][];
  readonly #read: string[][];
  readonly #failures: unknown[] = [];
  readonly #producer;
  readonly #consumer;
  readonly #timer: NodeJS.Timeout;

  constructor(client: Client, topic: string, partitionsCount: number) {
    this.#sent = Array.from({ length: partitionsCount }, () => []);
    this.#read = Array.from({ length: partitionsCount }, () => []);
    this.#producer = client.producer({ onError: ({ error }) => this.#failures.push(error) });
    this.#consumer = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize });
    this.#consume().catch((error) => this.#failures.push(error));
    this.#timer = setInterval(() => {
      for (const [partition, sent] of this.#sent.entries()) {
        if (sent.length >= recordsMax) return;
        const value = String(sent.length);
        sent.push(value);
        try {
          void this.#producer.write({ topic, partition, value });
        } catch (error) {
          // A failed test closes the client. An uncaught error every 5 ms would push that failure out of the stage's log.
          this.#failures.push(error);
          this.stop();
        }
      }
    }, 5).unref();
  }

  async #consume(): Promise<void> {
    for await (const { partition, value } of this.#consumer) this.#read[partition]?.push(value ?? '');
  }

  /** Resolves once the consumer has read, from every partition, a record that was produced after this call. */
  async progress(): Promise<void> {
    const marks = this.#sent.map(({ length }) => length);
    const isBehind = () => this.#read.some(({ length }, partition) => length <= (marks[partition] ?? 0));
    await vi.waitUntil(() => !isBehind() || this.#failures.length > 0, patience);
    expect(this.#failures).toEqual([]);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Stops the load, and checks that every record was read once and in order. Returns the consumer's resume token. */
  async finish(): Promise<string> {
    this.stop();
    await this.#producer.close();
    await vi.waitUntil(() => this.#read.flat().length >= this.#sent.flat().length || this.#failures.length > 0, patience);
    const resumeToken = this.#consumer.resumeToken();
    await this.#consumer.close();
    expect(this.#failures).toEqual([]);
    expect(this.#read).toEqual(this.#sent);
    return resumeToken;
  }
}
