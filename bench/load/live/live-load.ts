import { deferred } from '@nats-io/transport-node';
import { Piscina } from 'piscina';
import { sleep } from '../../harness/scenario.js';
import { type ClientName, clients, type Subscriber, type Subscription } from './clients.js';
import { type Keys, keyOfUpdate, nowMs, Received } from './updates.js';
import type { WriteJob } from './writer.js';

/** Connection attempts time out if thousands of subscribers start at once. */
const connectingMax = 20;
const catchUpSecondsMax = 120;
/** The latency of one in this many deliveries is recorded. A prime number samples all keys and subscribers. */
const latencySampleInterval = 7;

interface SubscribeOptions extends Pick<Subscription, 'historyCount' | 'intervalMs' | 'onStatus'> {
  readonly count?: number;
  /** By default, the address of the writer. */
  readonly address?: string;
}

/** One writer and any number of subscribers of one system. It checks everything that the subscribers receive. */
export class LiveLoad {
  readonly #client: ClientName;
  readonly #keys: Keys;
  readonly #writer = new Piscina<WriteJob, readonly number[]>({
    filename: new URL('writer.js', import.meta.url).href,
    name: 'write',
    minThreads: 1,
    maxThreads: 1,
    // Otherwise the idle thread blocks, and its client does not answer pings.
    atomics: 'disabled',
  });
  readonly #address: string;
  #writtenCount = 0;
  #subscribers: { readonly connection: Subscriber; readonly received: Received }[] = [];
  deliveredCount = 0;
  latenciesMs: number[] = [];

  constructor(client: ClientName, address: string, keys: Keys) {
    this.#client = client;
    this.#address = address;
    this.#keys = keys;
  }

  /** See `write` in writer.ts. */
  write(count: number, rate?: number): Promise<readonly number[]> {
    const from = this.#writtenCount;
    this.#writtenCount += count;
    return this.#writer.run({ client: this.#client, address: this.#address, keys: this.#keys, from, count, rate });
  }

  /** Subscribes to the groups of keys in turn. Returns the time that the slowest subscriber needed once it was connected. */
  async subscribe({ count = 1, address = this.#address, ...options }: SubscribeOptions): Promise<number> {
    const isTable = this.#client === 'table' || this.#client === 'watch';
    const { groupsCount } = this.#keys;
    let [next, slowestMs] = [0, 0];
    const subscribeInTurn = async () => {
      while (next < count) {
        const group = next++ % groupsCount;
        const received = new Received(this.#keys, group, isTable);
        const connection = await clients[this.#client].connectSubscriber(address);
        this.#subscribers.push({ connection, received });
        const prefix = groupsCount === 1 ? undefined : `g${group}.`;
        const loaded = deferred<void>();
        let leftCount = options.historyCount ?? 0;
        const onValue = (key: string, value: Uint8Array) => {
          if (--leftCount === 0) loaded.resolve();
          const dueMs = received.add(key, value);
          if (this.deliveredCount++ % latencySampleInterval === 0) this.latenciesMs.push(nowMs() - dueMs);
        };
        const startMs = nowMs();
        await connection.subscribe({ ...options, selection: isTable ? prefix : keyOfUpdate(this.#keys, group), onValue });
        if (leftCount > 0) await loaded;
        slowestMs = Math.max(slowestMs, nowMs() - startMs);
      }
    };
    await Promise.all(Array.from({ length: connectingMax }, subscribeInTurn));
    return slowestMs;
  }

  /** Waits until every subscriber holds the latest value of each of its keys. Throws if any has received a wrong value. */
  async verify(secondsMax = catchUpSecondsMax): Promise<void> {
    const endMs = nowMs() + secondsMax * 1000;
    for (const { received } of this.#subscribers) {
      while (!received.isCurrent(this.#writtenCount)) {
        if (nowMs() >= endMs) throw new Error(`after ${secondsMax} s, a ${this.#client} still lacks some of the latest values`);
        await sleep(10);
      }
    }
  }

  async unsubscribe(): Promise<void> {
    await Promise.all(this.#subscribers.splice(0).map(({ connection }) => connection.close()));
  }

  async close(): Promise<void> {
    await Promise.all([this.unsubscribe(), this.#writer.destroy()]);
  }
}
