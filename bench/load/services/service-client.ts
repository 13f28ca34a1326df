// The producer, subscriber, caller or server of a service scenario. Every value has 100 B, and is checked on arrival.

import assert from 'node:assert';
import { randomInt } from 'node:crypto';
import { startClientProcess } from '../../harness/client-process.js';
import { sleep } from '../../harness/scenario.js';
import { until } from '../cluster/until.js';
import { bullQueue, type Connection, connect, type Endpoint, type JobQueue, millraceQueue } from './connections.js';

const [keysCount, deliverySecondsMax] = [2000, 180];
const counters = Array.from({ length: 1000 }, (_, index) => index);

/** CLOCK_MONOTONIC, which all processes of a machine share. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

const keyOf = (sequence: number) => `${sequence % 2 === 0 ? 'even' : 'odd'}.${sequence % keysCount}`;

function encodeValue(sequence: number, sentMs: number): Buffer {
  const value = Buffer.allocUnsafe(100).fill('x');
  value.writeUInt32LE(sequence, value.writeDoubleLE(sentMs));
  return value;
}

/** A counter's value has its count in place of the sequence, and its own number in place of the time. */
function countIn(value: Uint8Array | null | undefined, counter: number): number {
  const view = value && new DataView(value.buffer, value.byteOffset, value.length);
  assert(view?.byteLength === 100 && view.getFloat64(0, true) === counter, 'a key has a wrong value');
  return view.getUint32(8, true);
}

export const startServiceClient = (execArgv?: string[]) => startClientProcess(import.meta.url, ServiceClient, execArgv);

/** @public The child process imports this class by its name. */
export class ServiceClient {
  #connection!: Connection;
  #queue: JobQueue | undefined;
  /** The number of the next record that this connection sends or expects. */
  #sequence = 0;
  #latenciesMs: number[] = [];
  /** The counters that `overwrite` is not writing, in the order of their next writes, and their latest offsets. */
  readonly #idle = counters.map((counter) => ({ counter, offset: undefined as number | undefined }));

  async connect(endpoint: Endpoint): Promise<void> {
    this.#connection = await connect(endpoint);
    this.#sequence = 0;
  }

  async close(): Promise<void> {
    await (this.#queue ?? this.#connection).close();
  }

  /** With a concurrency, this process is the worker. */
  async openQueue(system: 'ours' | 'bullmq', address: string, concurrency?: number): Promise<void> {
    this.#queue = await (system === 'ours' ? millraceQueue : bullQueue)(address);
    this.#sequence = 0;
    if (concurrency !== undefined) await this.#queue.work(concurrency, () => this.#sequence++);
  }

  addJobs(seconds: number, inFlightCount: number): Promise<readonly number[]> {
    return this.#callRepeatedly(seconds, inFlightCount, async () => this.#queue?.add());
  }

  /** Waits until the server has no unfinished job, and checks that each has run once. */
  async finishJobs(addedCount: number): Promise<void> {
    while (this.#sequence < addedCount || (await this.#queue?.countUnfinished()) !== 0) await sleep(5);
    assert.equal(this.#sequence, addedCount, 'a job ran twice');
  }

  /** Sends in an open loop and waits for the acknowledgements. Returns the number of records sent since `connect`. */
  async produce(seconds: number, rate: number, hasKeys: boolean): Promise<number> {
    const [startMs, acks] = [nowMs(), [] as Promise<unknown>[]];
    for (let index = 0; index < seconds * rate; index++) {
      const earlyMs = startMs + (index / rate) * 1000 - nowMs();
      if (earlyMs > 0) await sleep(Math.ceil(earlyMs));
      const sequence = this.#sequence++;
      acks.push(this.#connection.send(hasKeys ? keyOf(sequence) : undefined, encodeValue(sequence, nowMs())));
    }
    await Promise.all(acks);
    return this.#sequence;
  }

  /** Expects each record once, in order and intact. The filter selects every second record. */
  async subscribe(isFiltered: boolean): Promise<void> {
    await this.#connection.subscribe(isFiltered ? 'even.' : undefined, (value) => {
      const sentMs = new DataView(value.buffer, value.byteOffset).getFloat64(0, true);
      this.#latenciesMs.push(nowMs() - sentMs);
      if (!encodeValue(this.#sequence, sentMs).equals(value)) {
        // The NATS client would catch an exception.
        console.error(`expected record ${this.#sequence}, but received ${Buffer.from(value).toString('hex')}`);
        process.exit(1);
      }
      this.#sequence += isFiltered ? 2 : 1;
    });
  }

  /** Waits for the first `sentCount` records, and returns the latencies since the previous call. */
  async takeLatencies(sentCount: number): Promise<readonly number[]> {
    const missing = () => (this.#sequence >= sentCount ? undefined : `record ${this.#sequence} was not delivered`);
    assert.ifError(await until(deliverySecondsMax, missing));
    return this.#latenciesMs.splice(0);
  }

  async serve(): Promise<void> {
    await this.#connection.serve();
  }

  /** Sends the next request whenever a reply arrives. Returns the round-trip times. */
  request(seconds: number, inFlightCount: number): Promise<readonly number[]> {
    return this.#callRepeatedly(seconds, inFlightCount, async (startMs) => {
      const value = encodeValue(this.#sequence++, startMs);
      const reply = await this.#connection.request(value);
      assert(reply !== null && value.equals(reply), 'a reply does not match its request');
    });
  }

  /** Gives each counter the value 0. */
  async createCounters(): Promise<void> {
    await Promise.all(counters.map((counter) => this.#connection.update(`key-${counter}`, () => encodeValue(0, counter))));
  }

  /** Reads random counters. */
  get(seconds: number, inFlightCount: number): Promise<readonly number[]> {
    return this.#callRepeatedly(seconds, inFlightCount, () => this.#read(randomInt(counters.length)));
  }

  /** Adds 1 to random counters. */
  update(seconds: number, inFlightCount: number): Promise<readonly number[]> {
    return this.#callRepeatedly(seconds, inFlightCount, () => {
      const counter = randomInt(counters.length);
      return this.#connection.update(`key-${counter}`, (old) => encodeValue(countIn(old, counter) + 1, counter));
    });
  }

  /** Writes the counters in turn. A conditional write names the offset of the one before. */
  overwrite(seconds: number, inFlightCount: number, isConditional: boolean): Promise<readonly number[]> {
    return this.#callRepeatedly(seconds, inFlightCount, async () => {
      const { counter, offset } = this.#idle.shift() ?? assert.fail('there are more callers than counters');
      const stored = await this.#connection.send(`key-${counter}`, encodeValue(0, counter), isConditional ? offset : undefined);
      assert('offset' in stored && typeof stored.offset === 'number');
      this.#idle.push({ counter, offset: stored.offset });
    });
  }

  async sumCounters(): Promise<number> {
    return (await Promise.all(counters.map((counter) => this.#read(counter)))).reduce((sum, count) => sum + count);
  }

  async #read(counter: number): Promise<number> {
    return countIn(await this.#connection.get(`key-${counter}`), counter);
  }

  /** Starts the next call whenever one ends. Returns the time that each took. */
  async #callRepeatedly(seconds: number, inFlightCount: number, call: (startMs: number) => Promise<unknown>) {
    const endMs = nowMs() + seconds * 1000;
    const callUntilEnd = async () => {
      for (let startMs = nowMs(); startMs < endMs; startMs = nowMs()) {
        await call(startMs);
        this.#latenciesMs.push(nowMs() - startMs);
      }
    };
    await Promise.all(Array.from({ length: inFlightCount }, callUntilEnd));
    return this.#latenciesMs.splice(0);
  }
}
