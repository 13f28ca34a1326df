import { MetricsRegistry } from '@millrace/common/metrics/registry';
import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { Gateway } from '../../../ts/gateway/gateway.js';
import { decodeRecords } from '../../../ts/gateway/http/record-views.js';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import type { LogLevel } from '../../../ts/model/config/log-level.js';
import type { SystemClock } from '../../../ts/model/ports.js';
import { recordWork } from '../../../ts/native/codec.js';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import type { FastPath } from '../../../ts/native/fast-path.js';
import { library } from './http-server.js';
import { MemoryCluster } from './memory-cluster.js';
import { MemoryShard } from './memory-shard.js';
import { defaultSettings } from './settings.js';
import { TestThread } from './test-thread.js';

// Test fixture: a gateway on a real port, with the real fast path and an in-memory cluster.

/** A real-time clock that a test can also jump forward. */
class SkippingClock implements SystemClock {
  #skippedMs = 0;
  readonly #timers = new Set<{ readonly atMs: number; readonly fire: () => void }>();

  skip(ms: number): void {
    this.#skippedMs += ms;
  }

  /** Like `skip`, but also fires the timers that become due, in order. */
  advance(ms: number): void {
    const endMs = this.monotonicMs() + ms;
    for (;;) {
      const [next] = [...this.#timers].filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs);
      this.skip(Math.max(0, (next?.atMs ?? endMs) - this.monotonicMs()));
      if (next === undefined) return;
      next.fire();
    }
  }

  monotonicMs(): number {
    return performance.now() + this.#skippedMs;
  }

  wallMs(): number {
    return Math.floor(Date.now() + this.#skippedMs);
  }

  rawWallMs(): number {
    return this.wallMs();
  }

  after(delayMs: number, callback: () => void): () => void {
    const cancel = () => {
      clearTimeout(timeout);
      this.#timers.delete(timer);
    };
    const fire = () => {
      cancel();
      callback();
    };
    const timer = { atMs: this.monotonicMs() + delayMs, fire };
    const timeout = setTimeout(fire, delayMs);
    this.#timers.add(timer);
    return cancel;
  }
}

/** A file too large for a socket to accept at once. */
export const large = new Uint8Array(32 * 1024 * 1024);

export const page = new TextEncoder().encode('<!doctype html>');

/**
 * Where a gateway's partitions are. The test scripts those in a `MemoryShard`, so the fast path is told that none is local, and
 * leaves their appends and tails to TypeScript. It still reads every frame, forwards to other nodes and sends the pushes.
 */
export type Partitions = 'scripted' | 'stored';

function withholdLocalPartitions(fastPath: FastPath): void {
  const setPolicies = fastPath.setPolicies.bind(fastPath);
  fastPath.setPolicies = (policies) => setPolicies(policies.map((policy) => ({ ...policy, partitions: [] })));
}

export class TestGateway {
  readonly clock = new SkippingClock();
  readonly thread = new TestThread(this.clock);
  readonly cluster: MemoryCluster;
  readonly shard: MemoryShard;
  readonly gateway: Gateway;
  readonly faults: unknown[] = [];
  readonly reasons: string[] = [];
  /** Info-level log lines. */
  readonly logged: unknown[] = [];
  /** The port of the first listener, and of all. */
  port = 0;
  ports: readonly number[] = [];
  logLevel: LogLevel = 'info';
  /** If set, the node rejects writes with this failure. */
  rejection: Failure | undefined;
  /** If false, shard calls stay pending until `resumeShard` is called. */
  isShardResponding = true;
  #isScheduled = false;
  #isStopped = false;
  readonly #listeners: ReturnType<TestThread['openListeners']>;

  constructor(
    changes: Partial<GatewaySettings> = {},
    connectionLimiter = createConnectionLimiter(10_000),
    { cluster, shard } = { cluster: new MemoryCluster(), shard: new MemoryShard() },
    partitions: Partitions = 'scripted',
  ) {
    this.cluster = cluster;
    this.shard = shard;
    const listener = { protocol: 'http', host: '127.0.0.1', port: 0, clientAuth: undefined } as const;
    const settings = { ...defaultSettings, listeners: [listener], ...changes };
    this.#listeners = this.thread.openListeners(settings, connectionLimiter);
    const { kafka, webSockets } = this.#listeners;
    if (partitions === 'scripted') withholdLocalPartitions(kafka.fastPath.native);
    this.gateway = new Gateway(settings, {
      gateway: 0,
      shardOf: () => 0,
      shards: partitions === 'scripted' ? [this.shard] : this.thread.openLinks(kafka.fastPath.native),
      coordinators: [],
      transactionCoordinators: [],
      shardHosts: [],
      keyStore: this.thread.shard.store.binding,
      commands: this.cluster.commands,
      nodeCommands: {
        listConnections: async () => ok([]),
        scrub: async () => ok([]),
        describeHealth: async () => failed({ error: 'overloaded' } as const),
        describeHistory: async () => failed({ error: 'overloaded' } as const),
        setLogLevel: async (level) => {
          this.logLevel = level;
          return ok(undefined);
        },
      },
      log: {
        debug: () => undefined,
        info: (...line) => void this.logged.push(line),
        error: (fields) => void this.faults.push(fields),
      },
      cluster: this.cluster,
      clock: this.clock,
      copy: (target, at, source) => target.set(source, at),
      nextIteration: setImmediate,
      recordWork,
      connectionLimiter,
      kafka,
      webSockets,
      library,
      metrics: new MetricsRegistry(),
      onFault: (error) => void this.faults.push(error),
      node: {
        version: '0.0.0-test',
        uptimeMs: () => performance.now(),
        produceRejection: () => this.rejection,
        clientRejection: () => undefined,
        isStarting: () => false,
        clocks: () => undefined,
        offlineCounts: () => ({ partitions: 2, coordinators: 1 }),
        notReadyReasons: () => this.reasons,
        dataSize: () => 7,
        diskFree: () => 8,
        drives: () => [{ id: 1, path: '/data', state: 'online', shardsCount: 1, totalSize: 16, freeSize: 8, headroomSize: 8 }],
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
        decode: async (batches, from, limits) =>
          decodeRecords(batches, from, limits, () => failed({ message: 'no codecs in this test' })),
        scan: async () => failed({ error: 'overloaded', message: 'no searches in this test' }),
      },
      files: {
        find: (path) => {
          if (path === '/large.js') return { bytes: large, etag: '"2"' };
          return path === '/index.html' ? { bytes: page, etag: '"1"' } : undefined;
        },
      },
    });
    this.shard.onPending = () => this.#schedule();
    webSockets.serve(this.gateway.web.server);
    kafka.serve(this.gateway.kafkaServer);
    this.gateway.onHealthChanged();
  }

  get fastPathCounters() {
    return this.gateway.kafkaServer.fastPath.native.binding.counters();
  }

  #schedule(): void {
    if (this.#isScheduled || !this.isShardResponding) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.isShardResponding) this.shard.runAll();
    });
  }

  resumeShard(): void {
    this.isShardResponding = true;
    this.#schedule();
  }

  async start(): Promise<this> {
    const port = await this.gateway.listen();
    if (!port.ok) throw new Error(port.error);
    this.ports = port.value;
    this.port = port.value[0] ?? 0;
    return this;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  stop(): void {
    if (!this.#isStopped) {
      this.#isStopped = true;
      this.#listeners.kafka.close();
      this.gateway.close();
      void this.thread.closeAfter(this.#listeners.webSockets.close(this.gateway));
    }
    if (this.faults.length > 0) throw this.faults[0];
  }
}

export function batchOf(values: readonly string[], timestamp = 1000): Uint8Array {
  const plan = new BatchPlan(values.map((value) => ({ timestamp, key: null, value: new TextEncoder().encode(value) })));
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}
