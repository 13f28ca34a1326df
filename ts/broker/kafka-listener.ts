// Connects one data thread's Kafka server (ts/gateway) to its sockets, which native code owns. It also opens the *fast path*, on
// which native code serves ordinary Produce and Fetch requests without calling JavaScript.
//
// A *shard* is one data thread's store. The fast path reaches the other threads' shards through *rings*, which are queues in
// shared memory, and wakes those threads through *doorbells*, which are eventfds.

import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import { latencyBounds } from '@millrace/common/metrics/definitions';
import { formatAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { errorRow } from '@millrace/protocol/errors';
import { produceTimeoutMsMin } from '../gateway/kafka/apis/00-produce.js';
import type { KafkaServer } from '../gateway/kafka/server.js';
import { fetchResponseSizeMax, type GatewaySettings, type KafkaSettings } from '../gateway/settings.js';
import type { FastPathSockets } from '../gateway/sockets/fast-path-results.js';
import { Net } from '../native/net.js';
import { allocateShared, ringBytes } from '../rpc/ring/memory.js';
import type { ShardSubsystem } from './shard-subsystem.js';
import type { TickLoop } from './threads/tick-loop.js';
import type { GatewayWiring } from './threads/wiring.js';
import type { ListenerContext } from './websocket-listener.js';

/** Read errors, in the order in which native code expects their codes. */
const readFailures = ['unknown-partition', 'offset-out-of-range', 'corrupt-log', 'storage-failed', 'not-leader'] as const;

/** Owns this thread's Kafka sockets and its fast path, and drives the Kafka server from the tick loop. */
export class KafkaListener {
  readonly net: Net;
  readonly wake: () => void;
  readonly fastPath: FastPathSockets;
  readonly #settings: KafkaSettings;
  readonly #loop: TickLoop;
  readonly #clock: Clock;
  readonly #watches: { close(): void }[] = [];
  #isClosed = false;

  /** `shard` runs on this thread, and has the gateway's number. */
  constructor(settings: GatewaySettings, wiring: GatewayWiring, shard: ShardSubsystem, context: ListenerContext) {
    const { connectionLimiter, loop, clock } = context;
    const { poolSize, requestSizeMax, idleMs, tls } = settings.kafka;
    const opened = Net.open({
      pool: allocateShared(poolSize),
      limiter: connectionLimiter,
      frameSizeMax: requestSizeMax,
      idleMs,
      ...tls,
    });
    assert(opened.ok, opened.ok ? '' : `could not open the Kafka socket layer: ${opened.error.message}`);
    this.net = opened.value;
    this.wake = () => loop.wakeSoon();
    this.#settings = settings.kafka;
    this.#loop = loop;
    this.#clock = clock;
    this.#watches.push(this.net.watch(() => loop.wake()));
    this.fastPath = this.#openFastPath(shard, wiring, settings);
  }

  /** Opens the fast path between these sockets and the shards. */
  #openFastPath(
    { shard, store, replication }: ShardSubsystem,
    { gateway, links, hotRings }: GatewayWiring,
    settings: GatewaySettings,
  ): FastPathSockets {
    const rings = hotRings.map((ofShard) => ofShard.map(ringBytes));
    const native = this.net.openFastPath(store, rings, {
      shard: gateway,
      doorbells: links.map(({ doorbell }) => doorbell),
      responseSizeMax: Math.min(fetchResponseSizeMax, settings.fetchMemoryMax / 4),
      readSizeMax: settings.fetchMemoryMax,
      requestSizeMax: this.#settings.fastPathMemoryMax,
      sessionsMax: this.#settings.fetchSessions.countMax,
      sessionsSizeMax: this.#settings.fetchSessions.sizeMax,
      produceTimeoutMsMin,
      readErrorCodes: readFailures.map((error) => errorRow(error).kafka),
      bounds: latencyBounds,
      forwardedMax: { countMax: settings.waitingCallsMax, sizeMax: settings.waitingSizeMax },
    });
    this.#watches.push(...native.watch(() => this.#loop.wake()));
    return {
      native,
      failureOf: (reason) => shard.failureOf(reason),
      dialLink: (leader, onLinked) => replication.dialLink(leader, onLinked),
    };
  }

  /** Registers the server so that each tick receives requests first and sends all completed responses last. */
  serve(server: KafkaServer): void {
    const isOpen = () => !this.#isClosed;
    const deadlineMs = () => (isOpen() ? server.deadlineMs : undefined);
    this.#loop.addFirst({ tick: () => isOpen() && server.receive(this.#clock.monotonicMs()), deadlineMs });
    this.#loop.add({ tick: () => isOpen() && server.send() }, []);
  }

  /** Listens on every configured address. Returns the bound addresses, or an error message for the first that fails. */
  listen(): Result<readonly string[], string> {
    const { listeners, sharesPort, socketBuffers } = this.#settings;
    const addresses: string[] = [];
    for (const { host, port, clientAuth } of listeners) {
      const listening = this.net.listen(host, port, { sharesPort, buffers: socketBuffers, clientAuth });
      if (!listening.ok)
        return failed(
          `cannot listen on ${formatAddress({ host, port })}: ${listening.error.message}; choose a different --kafka address`,
        );
      addresses.push(formatAddress(listening.value));
    }
    return ok(addresses);
  }

  /** Must be called before the sockets are shut down. */
  close(): void {
    this.#isClosed = true;
    for (const watch of this.#watches) watch.close();
  }
}
