// Connects one data thread's WebSocket server (ts/gateway/websocket) to its sockets, which native code owns. The sockets share
// the thread's *fast path* with the Kafka sockets (kafka-listener.ts): native code that serves ordinary requests without calling
// JavaScript. gateway-subsystem.ts creates one for each data thread.

import { randomUUID } from 'node:crypto';
import { accessSync, closeSync, constants, openSync } from 'node:fs';
import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import type { Gateway } from '../gateway/gateway.js';
import { type GatewaySettings, receivedSizeMax, type SocketBuffers } from '../gateway/settings.js';
import type { FastPathSockets } from '../gateway/sockets/fast-path-results.js';
import { slowFrameMs } from '../gateway/websocket/message-assembler.js';
import type { NativeWebSocketServer, WebSocketSockets } from '../gateway/websocket/native/server.js';
import type { BindingConnectionLimiter } from '../native/generated/addon.js';
import { Net } from '../native/net.js';
import { allocateShared } from '../rpc/ring/memory.js';
import type { TickLoop } from './threads/tick-loop.js';

export interface ListenerContext {
  readonly directory: string;
  /** The connection limiter shared by all threads. */
  readonly connectionLimiter: BindingConnectionLimiter;
  readonly loop: TickLoop;
  readonly clock: Clock;
}

/**
 * Returns a directory for a Unix socket's path, which is needed only until the node has opened the socket. Prefers
 * /dev/shm, because the data directory's filesystem may not support sockets or may be out of inodes, and a node that cannot
 * start cannot delete anything either.
 */
function socketDirectory(dataDirectory: string): string {
  const memory = '/dev/shm';
  try {
    accessSync(memory, constants.W_OK | constants.X_OK);
    return memory;
  } catch {
    return dataDirectory;
  }
}

/** Owns this thread's native WebSocket sockets and drives the WebSocket server from the tick loop. */
export class WebSocketListener implements WebSocketSockets {
  readonly net: Net;
  readonly wake: () => void;
  readonly sharesPort: boolean;
  readonly socketBuffers: SocketBuffers;
  readonly socketPath: string;
  readonly fastPath: FastPathSockets;
  readonly #loop: TickLoop;
  readonly #clock: Clock;
  readonly #directory: number;
  readonly #watch: { close(): void };
  #isClosed = false;

  constructor(
    settings: GatewaySettings,
    fastPath: FastPathSockets,
    { directory, connectionLimiter, loop, clock }: ListenerContext,
  ) {
    const { webSockets, limits } = settings;
    const opened = Net.open({
      pool: allocateShared(webSockets.poolSize),
      limiter: connectionLimiter,
      framing: 'websocket',
      frameSizeMax: receivedSizeMax(limits.messageSizeMax),
      idleMs: limits.idleMsMax * 2,
      slowFrameMs,
      ...webSockets.tls,
    });
    assert(opened.ok, opened.ok ? '' : `could not open the WebSocket socket layer: ${opened.error.message}`);
    this.net = opened.value;
    this.fastPath = fastPath;
    const { messageSizeMax: sizeMax, requestsMax, produceSizeInFlightMax: inFlightSizeMax } = limits;
    this.net.joinFastPath(fastPath.native, { sizeMax, requestsMax, inFlightSizeMax });
    this.sharesPort = webSockets.sharesPort;
    this.socketBuffers = webSockets.socketBuffers;
    this.wake = () => loop.wakeSoon();
    this.#loop = loop;
    this.#clock = clock;
    this.#watch = this.net.watch(() => loop.wake());
    // Unix socket paths are limited in length, so refer to the directory through its file descriptor.
    this.#directory = openSync(socketDirectory(directory), 'r');
    this.socketPath = `/proc/self/fd/${this.#directory}/millrace-${randomUUID()}.sock`;
  }

  /** Registers the server so that each tick receives messages first. */
  serve(server: NativeWebSocketServer): void {
    this.#loop.addFirst({
      tick: () => !this.#isClosed && server.receive(this.#clock.monotonicMs()),
      deadlineMs: () => (this.#isClosed ? undefined : server.deadlineMs),
    });
  }

  /** Call after closing the gateway. Waits until the clients have read their final messages. */
  async close(gateway: Gateway): Promise<void> {
    await gateway.waitUntilClosed();
    this.shut();
  }

  /** Closes the sockets at once. */
  shut(): void {
    this.#isClosed = true;
    this.#watch.close();
    this.net.shut();
    closeSync(this.#directory);
  }
}
