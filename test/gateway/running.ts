import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Gateway, receivedSizeMax } from '../../ts/gateway/gateway.js';
import { decodeRecords } from '../../ts/gateway/http/record-views.js';
import { defaultSettings, type GatewaySettings } from '../../ts/gateway/settings.js';
import { slowFrameMs } from '../../ts/gateway/websocket/hearing.js';
import type { WebSocketDoor, WebSocketSockets } from '../../ts/gateway/websocket/native/door.js';
import { MetricsRegistry } from '../../ts/metrics/registry.js';
import type { LogLevel } from '../../ts/model/log-level.js';
import type { CivilClock, Failure } from '../../ts/model/ports.js';
import { failed, ok } from '../../ts/model/result.js';
import { recordWork } from '../../ts/native/codec.js';
import { createGuests } from '../../ts/native/guests.js';
import { Net } from '../../ts/native/net.js';
import { BatchPlan } from '../../ts/wire/records/build.js';
import { crc32c } from '../../ts/wire/records/crc32c.js';
import { MemoryCluster } from './memory-cluster.js';
import { MemoryShard } from './memory-shard.js';

// A gateway on a real port, with shards and a cluster in memory.

/** Time that passes, and of which a test may skip some. */
class SkippingClock implements CivilClock {
  #skippedMs = 0;

  skip(ms: number): void {
    this.#skippedMs += ms;
  }

  monotonicMs(): number {
    return performance.now() + this.#skippedMs;
  }

  wallMs(): number {
    return Date.now() + this.#skippedMs;
  }

  civilMs(): number {
    return this.wallMs();
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  }
}

/** More than sockets take at once. */
export const large = new Uint8Array(32 * 1024 * 1024);

export const page = new TextEncoder().encode('<!doctype html>');

/** Whose sockets WebSockets have. */
export type Carrier = 'native' | 'library';

/** Sockets of our own, at work on this thread. */
class OwnSockets implements WebSocketSockets {
  readonly net: Net;
  readonly sharesPort = false;
  readonly socketBuffers = { receive: undefined, send: undefined };
  readonly socketPath = join(mkdtempSync(join(tmpdir(), 'millrace-gateway-')), 'http.sock');
  readonly #watch: { close(): void };
  readonly #clock: CivilClock;
  #door: WebSocketDoor | undefined;
  #isScheduled = false;
  #isShut = false;

  constructor(messageSizeMax: number, guests: ReturnType<typeof createGuests>, clock: CivilClock) {
    this.#clock = clock;
    const pool = new Uint8Array(new SharedArrayBuffer(16 << 20));
    const frameSizeMax = receivedSizeMax(messageSizeMax);
    const opened = Net.open({ pool, guests, framing: 'websocket', frameSizeMax, slowFrameMs });
    if (!opened.ok) throw new Error(opened.error.message);
    this.net = opened.value;
    this.#watch = this.net.watch(() => {
      this.#door?.onWoken();
      this.#turn();
    });
  }

  serve(door: WebSocketDoor): void {
    this.#door = door;
  }

  readonly wake = () => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#turn();
    });
  };

  #turn(): void {
    if (!this.#isShut && this.#door?.receive(this.#clock.monotonicMs()) === true) this.wake();
  }

  shut(): void {
    if (this.#isShut) return;
    this.#isShut = true;
    this.#watch.close();
    this.net.shut();
    rmSync(dirname(this.socketPath), { recursive: true, force: true });
  }
}

export class Running {
  readonly clock = new SkippingClock();
  readonly cluster = new MemoryCluster();
  readonly shard = new MemoryShard();
  readonly gateway: Gateway;
  readonly faults: unknown[] = [];
  readonly reasons: string[] = [];
  /** What operators are told. */
  readonly logged: unknown[] = [];
  port = 0;
  logLevel: LogLevel = 'info';
  /** What stands against writing. */
  refusal: Failure | undefined;
  /** False: answers wait for the test. */
  isAnswering = true;
  #isScheduled = false;
  readonly #sockets: OwnSockets | undefined;

  constructor(settings: Partial<GatewaySettings> = {}, guests = createGuests(10_000), carrier: Carrier = 'library') {
    const { messageSizeMax } = settings.limits ?? defaultSettings.limits;
    this.#sockets = carrier === 'native' ? new OwnSockets(messageSizeMax, guests, this.clock) : undefined;
    this.gateway = new Gateway(
      { ...defaultSettings, port: 0, ...settings },
      {
        shards: [this.shard],
        coordinators: [],
        commands: this.cluster,
        nodeCommands: {
          listConnections: async () => ok([]),
          setLogLevel: async (level) => {
            this.logLevel = level;
            return ok(undefined);
          },
        },
        log: { debug: () => undefined, info: (...line) => void this.logged.push(line) },
        cluster: this.cluster,
        clock: this.clock,
        copy: (target, at, source) => target.set(source, at),
        recordWork,
        guests,
        ...(this.#sockets === undefined ? {} : { webSockets: this.#sockets }),
        metrics: new MetricsRegistry(),
        onFault: (error) => void this.faults.push(error),
        node: {
          version: '0.0.0-test',
          uptimeMs: () => performance.now(),
          produceRefusal: () => this.refusal,
          unserved: () => ({ partitions: 2, coordinators: 1 }),
          reasons: () => this.reasons,
          dataSize: () => 7,
          diskFree: () => 8,
          disk: () => ({ path: '/data', totalSize: 16, freeSize: 8 }),
          settings: [],
          logLevel: () => this.logLevel,
          configsOf: (topic) =>
            Object.entries(this.cluster.configs.get(topic) ?? {}).map(([name, value]) => ({
              name,
              value,
              source: 'topic',
              documentation: 'd',
              isReadOnly: false,
            })),
        },
        records: {
          decode: async (batches, from, limits) => decodeRecords(batches, from, limits, () => failed({ error: 'corrupt-log' })),
        },
        files: {
          find: (path) => {
            if (path === '/large.js') return { bytes: large, etag: '"2"' };
            return path === '/index.html' ? { bytes: page, etag: '"1"' } : undefined;
          },
        },
      },
    );
    this.shard.onPending = () => this.#schedule();
    if (this.gateway.webSockets !== undefined) this.#sockets?.serve(this.gateway.webSockets);
  }

  #schedule(): void {
    if (this.#isScheduled || !this.isAnswering) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.isAnswering) this.shard.runAll();
    });
  }

  answerAgain(): void {
    this.isAnswering = true;
    this.#schedule();
  }

  async start(): Promise<this> {
    const port = await this.gateway.listen();
    if (!port.ok) throw new Error(port.error);
    this.port = port.value;
    return this;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  stop(): void {
    this.gateway.close();
    const sockets = this.#sockets;
    void this.gateway.left().then(() => sockets?.shut());
    if (this.faults.length > 0) throw this.faults[0];
  }
}

export function batchOf(values: readonly string[], timestamp = 1000): Uint8Array {
  const plan = new BatchPlan(values.map((value) => ({ timestamp, key: null, value: new TextEncoder().encode(value) })));
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}
