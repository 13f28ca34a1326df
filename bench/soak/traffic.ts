import type { Client, Consumer, Producer } from '../../ts/sdk/node/index.js';
import { sdk } from '../harness/product.js';
import { sleep } from '../harness/scenario.js';
import { type Distribution, histogramOf } from '../load/distribution.js';
import { dueMsOf } from './schedule.js';

const topic = 'soak';
const partitions = 4;
const recordSize = 1024;
/** Limit on unacknowledged bytes. More would only lengthen the queue in this process. */
const bufferSizeMax = 2 << 20;
/** Segments are created and deleted continuously. The retention is far more than the consumer ever lags. */
const configs = { 'segment.bytes': String(64 << 20), 'retention.bytes': String(256 << 20), 'file.delete.delay.ms': '1000' };
const drainMsMax = 30_000;

export interface Interval {
  readonly produced: number;
  readonly consumed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  readonly histogram: Distribution['histogram'];
}

/** A producer, at a fixed rate or at full speed, and a consumer of everything it sends, sharing one clock. */
export class Traffic {
  readonly #clients: readonly Client[];
  readonly #producer: Producer;
  readonly #consumer: Consumer;
  readonly #rate: number | undefined;
  #isOver = false;
  #produced = 0;
  #consumed = 0;
  /** Latency of each batch's first record: from its scheduled time (or its send call, without a rate) to its arrival. */
  #latencies: number[] = [];
  #last = { produced: 0, consumed: 0 };
  readonly #lost: string[] = [];
  #running: readonly Promise<void>[] = [];

  private constructor(clients: readonly [Client, Client], rate: number | undefined) {
    this.#rate = rate;
    this.#clients = clients;
    const [producing, consuming] = clients;
    this.#producer = producing.producer({ maxBufferedBytes: bufferSizeMax });
    this.#consumer = consuming.consumer({
      topics: [topic],
      from: 'beginning',
      onEvent: (event) => this.#lost.push(JSON.stringify(event)),
    });
  }

  static async start(address: string, rate: number | undefined): Promise<Traffic> {
    const clients = [await sdk.connect(address), await sdk.connect(address)] as const;
    await clients[0].admin.createTopic(topic, { partitions, configs });
    const traffic = new Traffic(clients, rate);
    await traffic.#consumer.ready();
    traffic.#running = [traffic.#produce(), traffic.#consume()];
    return traffic;
  }

  /** Returns the statistics since the previous call. */
  interval(): Interval {
    const sorted = this.#latencies.toSorted((a, b) => a - b);
    const at = (share: number) => sorted[Math.floor((sorted.length - 1) * share)] ?? Number.NaN;
    const { produced, consumed } = this.#last;
    this.#last = { produced: this.#produced, consumed: this.#consumed };
    this.#latencies = [];
    return {
      produced: this.#produced - produced,
      consumed: this.#consumed - consumed,
      p50Ms: at(0.5),
      p99Ms: at(0.99),
      maxMs: at(1),
      histogram: histogramOf(sorted),
    };
  }

  /**
   * Stops the producer and waits for the consumer. Returns the number of records missing or duplicated, plus the number of
   * loss events.
   */
  async end(): Promise<number> {
    this.#isOver = true;
    await this.#running[0];
    for (const startTime = performance.now(); this.#consumed < this.#produced && performance.now() - startTime < drainMsMax; ) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    await this.#consumer.close();
    await this.#running[1];
    for (const client of this.#clients) await client.close();
    for (const event of this.#lost) console.log(`the consumer received the event ${event}`);
    console.log(`${this.#produced} records were acknowledged, ${this.#consumed} were consumed`);
    return Math.abs(this.#produced - this.#consumed) + this.#lost.length;
  }

  async #produce(): Promise<void> {
    const startTime = performance.now();
    while (!this.#isOver) {
      const value = new Uint8Array(recordSize);
      new DataView(value.buffer).setFloat64(0, await this.#nextDue(startTime));
      await this.#producer.write({ topic, value });
      this.#produced += 1;
      // Yield to the event loop, because resolved promises alone would starve socket I/O.
      if (this.#produced % 256 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await this.#producer.flush();
  }

  /** Waits until the next record is due and returns its scheduled time. Time spent queued after that counts as latency. */
  async #nextDue(startTime: number): Promise<number> {
    if (this.#rate === undefined) return performance.now();
    const due = startTime + dueMsOf(this.#produced, this.#rate);
    // A timer may fire a fraction of a millisecond early.
    for (let remainingMs = due - performance.now(); remainingMs > 0; remainingMs = due - performance.now())
      await sleep(remainingMs);
    return due;
  }

  async #consume(): Promise<void> {
    for await (const batch of this.#consumer.batches()) {
      let isFirst = true;
      for (const { value } of batch.records) {
        this.#consumed += 1;
        if (isFirst && value !== null) {
          const sentAt = new DataView(value.buffer, value.byteOffset, value.byteLength).getFloat64(0);
          this.#latencies.push(performance.now() - sentAt);
        }
        isFirst = false;
      }
    }
  }
}
