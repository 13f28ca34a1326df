import { connect } from '@millrace/client';

/** @typedef {{ partition: number, offset: number, value: Uint8Array | null }} Taken */

/**
 * A consumer that behaves like an application that is restarted repeatedly. It saves a resume token after each processed
 * record, and each new run starts from that token with a new client.
 */
export class ResumingConsumer {
  #address;
  #topic;
  #take;
  /** @type {string | undefined} */
  #token;
  #stop = new AbortController();
  /** @type {Promise<void> | undefined} */
  #currentRun;
  runs = 0;

  /** @param {string} address @param {string} topic @param {(record: Taken) => void} take */
  constructor(address, topic, take) {
    this.#address = address;
    this.#topic = topic;
    this.#take = take;
  }

  start() {
    this.#stop = new AbortController();
    this.#currentRun = this.#read(this.#stop.signal);
    this.runs += 1;
  }

  /** Aborts the current run, whatever it is doing. */
  async end() {
    this.#stop.abort();
    await this.#currentRun;
  }

  /** @param {AbortSignal} signal */
  async #read(signal) {
    const client = await connect(this.#address);
    const startPosition = this.#token === undefined ? { from: /** @type {const} */ ('beginning') } : { resumeToken: this.#token };
    const consumer = client.consumer({ topics: [this.#topic], ...startPosition, signal });
    for await (const record of consumer) {
      this.#take(record);
      this.#token = consumer.resumeToken();
    }
    await client.close();
  }
}
