import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import { planMemory } from '../../../ts/broker/config/memory.js';
import { KafkaListener } from '../../../ts/broker/kafka-listener.js';
import { type ShardSubsystem, startShard } from '../../../ts/broker/shard-subsystem.js';
import { openGatewayLinks } from '../../../ts/broker/threads/gateway-links.js';
import { TickLoop } from '../../../ts/broker/threads/tick-loop.js';
import { type GatewayWiring, wire } from '../../../ts/broker/threads/wiring.js';
import { WebSocketListener } from '../../../ts/broker/websocket-listener.js';
import { coordinatorDefaults } from '../../../ts/coordinator/groups/settings.js';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { defaultFailureTimeouts } from '../../../ts/model/config/failure-timeouts.js';
import type { FastPath } from '../../../ts/native/fast-path.js';
import type { BindingConnectionLimiter } from '../../../ts/native/generated/addon.js';
import type { DataDirectory } from '../../../ts/native/log.js';
import { openDoorbell, watchDoorbell } from '../../../ts/native/wakeup.js';
import { FakeGroupCluster } from '../fake-group-cluster.js';
import { openDirectory } from '../store.js';

/** Native code uses the rings and doorbells until the garbage collector frees the fast path, which may be after the test. */
const keepAlive: unknown[] = [];

const none = () => undefined;

/** Test fixture: the parts of a data thread that a gateway needs, on the test's thread. Its shard is real, and starts empty. */
export class TestThread {
  readonly loop: TickLoop;
  readonly shard: ShardSubsystem;
  readonly #clock: Clock;
  readonly #data = mkdtempSync(join(tmpdir(), 'millrace-thread-'));
  readonly #directory: DataDirectory;
  readonly #gatewayWiring: GatewayWiring;
  readonly #doorbell: number;
  readonly #watch: { close(): void };

  constructor(clock: Clock) {
    const wiring = wire(1, planMemory(16 << 20, 1, 1));
    const [thread] = wiring.threads;
    if (thread === undefined) throw new Error('no thread');
    keepAlive.push(wiring);
    this.#clock = clock;
    this.#gatewayWiring = thread.gateway;
    this.#doorbell = thread.doorbell;
    this.#directory = openDirectory(this.#data);
    this.loop = new TickLoop(clock, none);
    this.#watch = watchDoorbell(openDoorbell(thread.doorbell), () => this.loop.wake());
    this.shard = startShard(thread.shard, {
      directory: this.#directory.id,
      clock,
      loop: this.loop,
      doorbell: thread.doorbell,
      coordinators: coordinatorDefaults,
      cluster: new FakeGroupCluster(),
      log: { debug: none, info: none, error: none },
      // Tests move the clock of one node at a time, which must not end its links.
      timeouts: { ...defaultFailureTimeouts, sessionMs: 3_600_000 },
      onOffline: none,
      onNoSpace: none,
      onGroupsProblem: none,
    });
  }

  /** Opens the sockets of both protocols, and with them the fast path. Fast paths with the same doorbell share their filters. */
  openListeners(settings: GatewaySettings, connectionLimiter: BindingConnectionLimiter, doorbell = this.#doorbell) {
    const links = this.#gatewayWiring.links.map((link) => ({ ...link, doorbell }));
    const context = { directory: this.#data, connectionLimiter, loop: this.loop, clock: this.#clock };
    const kafka = new KafkaListener(settings, { ...this.#gatewayWiring, links }, this.shard, context);
    return { kafka, webSockets: new WebSocketListener(settings, kafka.fastPath, context) };
  }

  /** Opens the slow path's way to the shard. */
  openLinks(fastPath: FastPath) {
    return openGatewayLinks(this.#gatewayWiring, {
      clock: this.#clock,
      loop: this.loop,
      doorbell: this.#doorbell,
      largeSizeMax: 8 << 20,
      largeReadSizeMax: 8 << 20,
      hold: (shard, isHeld) => fastPath.binding.setShardPaused(shard, isHeld),
      onRecall: none,
    });
  }

  /** Closes the thread once its sockets have closed. Its files go at once, because the test file may end before that. */
  async closeAfter(socketsClosed: Promise<void>): Promise<void> {
    rmSync(this.#data, { recursive: true, force: true });
    await socketsClosed;
    this.loop.stop();
    this.#watch.close();
    this.shard.close();
    this.#directory.close();
    for (const { port } of this.#gatewayWiring.links) port.close();
  }
}
