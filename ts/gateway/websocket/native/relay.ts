import { closeSync, openSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { ClientTransport } from '../../../model/config/listeners.js';
import type { Rejection } from '../../http/admission.js';
import { type Holder, type PoolOf, poolsByListener } from '../../http/client-pool.js';
import type { RelayedClients } from '../../http/relayed-clients.js';
import type { WebSocketListenerPorts } from '../listener.js';
import { type HandshakeRejection, tooManyHttpConnections, tooManyHttpFromAddress } from './handshake.js';

/** Linux's O_PATH, which Node does not export. It opens a file only as a reference, without read or write access. */
const pathOnly = 0o10000000;

/**
 * How many connections to the HTTP server start in one iteration of the event loop, which is when it accepts them. Connecting to
 * a Unix socket fails at once if its backlog is full, and that of uWebSockets.js is fixed at 512.
 */
const connectsPerIterationMax = 128;

const evicted = 'anonymous clients and visitors have too many HTTP connections, so this one was closed to make room';

interface Pair {
  readonly client: Duplex;
  /** Absent while the connection is deferred by `connectsPerIterationMax`. */
  server?: Socket;
  /** Bytes transferred as of the last sweep. `sinceMs` is when that count last changed. */
  transferred: number;
  sinceMs: number | undefined;
}

export interface RelayPorts {
  readonly clients: RelayedClients;
  readonly clock: Clock;
  readonly addresses: WebSocketListenerPorts['addresses'];
  readonly isSecured: boolean;
  rejected(rejection: Rejection): void;
  /**
   * Creates a check for one connection, if the HTTP server needs one. The relay passes it each chunk from the client, and closes
   * the connection without forwarding the chunk if it returns false.
   */
  readonly newInputCheck: (() => (chunk: Buffer) => boolean) | undefined;
  /** How long a connection may go without traffic in either direction. */
  readonly idleMsMax: number;
  /** How long a client gets to read the final response. */
  readonly lingerMsMax: number;
}

/**
 * Relays connections that do not start with a WebSocket upgrade to the backend HTTP server. Bytes are piped in both
 * directions, and closing either side closes the other.
 */
export class Relay {
  readonly #socketPath: string;
  readonly #ports: RelayPorts;
  /** An O_PATH descriptor for the server's Unix socket, which has been unlinked. */
  #socketFd = -1;
  readonly #pairs = new Set<Pair>();
  readonly #poolOf: PoolOf;
  #onEmpty: (() => void) | undefined;
  #connectsInIteration = 0;
  readonly #waitingConnects: (() => void)[] = [];

  constructor(socketPath: string, ports: RelayPorts) {
    this.#socketPath = socketPath;
    this.#ports = ports;
    this.#poolOf = poolsByListener((listener) => {
      const limiter = ports.addresses.limiterOf(listener);
      // The pool counts connections, separately for users and for *untrusted* clients: anonymous ones, and holders of limited
      // tokens. On a secured node every connection is untrusted until a request shows its user. Users may therefore take only
      // three quarters, or no new one could connect.
      return {
        usersSizeMax: () => limiter.httpMax() * (ports.isSecured ? 3 / 4 : 1),
        untrustedSizeMax: (usersSize) => Math.max(limiter.httpMax() - usersSize, limiter.httpMax() / 4),
      };
    });
  }

  /**
   * Call once the server is listening. Opens its Unix socket and unlinks the path, which would otherwise outlive a killed
   * node and get in the way of copying the directory.
   */
  open(): void {
    this.#socketFd = openSync(this.#socketPath, pathOnly);
    rmSync(this.#socketPath);
  }

  /** Starts relaying a connection. `received` is what has already been read from it. */
  add(client: Duplex, transport: ClientTransport, received: readonly Uint8Array[]): void {
    const holder = {
      evict: () => {
        this.#ports.rejected({ by: 'evicted', reason: evicted, address: transport.host });
        destroyBoth();
      },
    };
    const release = this.#reserve(holder, transport);
    if (typeof release !== 'function') {
      this.#reject(client, transport, release);
      return;
    }
    const pair: Pair = { client, transferred: 0, sinceMs: undefined };
    this.#pairs.add(pair);
    const onSender = ({ host }: ClientTransport, isUser: boolean) => {
      if (client.destroyed) return;
      const pool = this.#poolOf(transport);
      // This runs for each request, because a reverse proxy sends those of many clients on one connection. If there is no room
      // among the users, the connection goes on counting as untrusted.
      if (isUser) pool.reserveForUser(holder, host, 1);
      else pool.reserveForUntrusted(holder, host, 1);
    };
    const responsesSize = () => pair.server?.bytesRead ?? 0;
    const header = this.#ports.clients.add({ transport, onSender, responsesSize, stopReading: () => client.unpipe() });
    const destroyBoth = () => {
      client.destroy();
      pair.server?.destroy();
      release();
    };
    client.once('close', () => {
      pair.server?.destroy();
      this.#pairs.delete(pair);
      this.#ports.clients.remove(header);
      release();
      if (this.#pairs.size === 0) this.#onEmpty?.();
    });
    // An error on either side closes both, so that the other side does not keep waiting.
    client.on('error', destroyBoth);
    const head = Buffer.concat([header, ...received]);
    const check = this.#ports.newInputCheck?.();
    if (check?.(head.subarray(header.length)) === false) destroyBoth();
    this.#connectOrDefer(() => {
      if (client.destroyed) return;
      const server = connect({ path: `/proc/self/fd/${this.#socketFd}`, allowHalfOpen: true });
      pair.server = server;
      server.on('error', destroyBoth);
      server.once('close', () => client.end(() => client.destroy()));
      server.write(head);
      // This listener runs before the pipe's, so the server never gets a chunk that fails the check.
      if (check !== undefined) client.on('data', (chunk: Buffer) => check(chunk) || destroyBoth());
      client.pipe(server);
      server.pipe(client);
    });
  }

  #connectOrDefer(start: () => void): void {
    if (this.#connectsInIteration === connectsPerIterationMax) {
      this.#waitingConnects.push(start);
      return;
    }
    if (this.#connectsInIteration === 0) this.#ports.clock.after(0, () => this.#onIterationEnd());
    this.#connectsInIteration += 1;
    start();
  }

  #onIterationEnd(): void {
    this.#connectsInIteration = 0;
    for (const start of this.#waitingConnects.splice(0)) this.#connectOrDefer(start);
  }

  /** Counts a connection against every limit. Returns the function that undoes this, or the rejection. */
  #reserve(holder: Holder, transport: ClientTransport): (() => void) | HandshakeRejection {
    const { host, isTls } = transport;
    const limiter = this.#ports.addresses.limiterOf(transport);
    // A relayed connection uses both ends of a Unix socket to the HTTP server, and the client's socket. With TLS, the native
    // sockets keep the client's socket and already count it.
    const socketsCount = isTls ? 2 : 3;
    if (!isTls && !limiter.enterAddress(host)) return tooManyHttpFromAddress;
    const pool = this.#poolOf(transport);
    if (this.#ports.isSecured) pool.reserveForUntrusted(holder, host, 1);
    const hasPair = this.#ports.isSecured || pool.reserveForUser(holder, host, 1, limiter.isProxy(host));
    const hasSockets = hasPair && limiter.takeSockets(socketsCount);
    let isReleased = false;
    const release = () => {
      if (isReleased) return;
      isReleased = true;
      if (!isTls) limiter.leaveAddress(host);
      pool.release(holder);
      if (hasSockets) limiter.returnSockets(socketsCount);
    };
    if (hasSockets) return release;
    release();
    return tooManyHttpConnections;
  }

  #reject(client: Duplex, { host }: ClientTransport, { rejection, response }: HandshakeRejection): void {
    this.#ports.rejected({ ...rejection, address: host });
    client.on('error', () => client.destroy());
    client.end(response, () => client.destroy());
  }

  /** Called periodically. Closes connections without traffic, using the shorter timeout once the server has closed its side. */
  sweep(nowMs: number): void {
    const { idleMsMax, lingerMsMax } = this.#ports;
    // The limit on HTTP connections falls as other clients log in, so the pool may have to evict some.
    this.#poolOf({}).makeRoom(0);
    for (const pair of this.#pairs) {
      const { client, server, transferred, sinceMs = nowMs } = pair;
      if (server === undefined) continue;
      const now = server.bytesRead + server.bytesWritten;
      pair.transferred = now;
      pair.sinceMs = now === transferred ? sinceMs : nowMs;
      if (nowMs - pair.sinceMs > (server.readableEnded ? lingerMsMax : idleMsMax)) client.destroy();
    }
  }

  /**
   * Call after the server has closed. Waits up to `waitMs` for clients to read the remaining data, then closes their
   * connections.
   */
  async waitUntilClosed(waitMs: number): Promise<void> {
    const emptied = new AbortController();
    this.#onEmpty = () => emptied.abort();
    if (this.#pairs.size > 0) await sleep(this.#ports.clock, waitMs, emptied.signal);
    for (const { client } of this.#pairs) client.destroy();
    if (this.#socketFd >= 0) closeSync(this.#socketFd);
    this.#socketFd = -1;
  }
}
