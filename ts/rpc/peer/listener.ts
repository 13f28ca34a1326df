// The peer port, on which other nodes connect to this one (docs/internals/cluster.md#connections).
//
// Replication and proxy connections belong on data threads, but a flood of handshakes must not slow those down. So every
// connection starts here, on the cluster thread. It completes TLS, if that is configured, and sends a hello that names its
// purpose (hello.ts). Only a connection that was welcomed is handed on.

import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { type Address, formatAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { defaultFailureTimeouts } from '../../model/config/failure-timeouts.js';
import { readHandshake } from './handshake.js';
import {
  commonVersion,
  encodeHandshake,
  firstReleasedVersion,
  type Hello,
  isHello,
  peerVersions,
  type Rejection,
  type Welcome,
} from './hello.js';
import { type PeerSocket, type PeerTls, secure } from './transport.js';

export interface PeerListenerEvents {
  /** Decides whether to accept a connection. */
  greet(hello: Hello): Omit<Welcome, 'version'> | Rejection;
  /** Takes over a paused socket to which the welcome has been written. */
  accept(socket: PeerSocket, hello: Hello): void;
  /** Reports a connection that was closed because it is not from a node, or that was rejected. */
  onRejected(host: string, reason: string): void;
}

/** Limit on unfinished handshakes. With TLS, each may hold 32 KiB of input. */
const handshakesMax = 256;

/** Accepts connections from other nodes and performs the listener's side of the handshake. Runs on the cluster thread. */
export class PeerListener {
  readonly #server: Server = createServer({ noDelay: true, keepAlive: true, keepAliveInitialDelay: 5000 });
  /** The connections whose handshake is unfinished, with their remote hosts. The oldest comes first. */
  readonly #handshakes = new Map<PeerSocket, string>();
  readonly #handshakeTimeoutMs: number;
  readonly #tls: PeerTls | undefined;
  readonly #events: PeerListenerEvents;

  /** With `tls`, a connection that has no node's certificate never reaches `greet` or `accept`. */
  constructor(events: PeerListenerEvents, tls?: PeerTls, handshakeTimeoutMs = defaultFailureTimeouts.peerMs) {
    this.#handshakeTimeoutMs = handshakeTimeoutMs;
    this.#tls = tls;
    this.#events = events;
    this.#server.on('connection', (socket) => this.#onConnection(socket));
  }

  /** Returns the bound port, or an error message. */
  listen(address: Address): Promise<Result<number, string>> {
    return new Promise((resolve) => {
      // Later errors are failures to accept one connection, which the other node repeats.
      this.#server.on('error', ({ message }) => resolve(failed(`cannot listen on ${formatAddress(address)}: ${message}`)));
      this.#server.listen({ ...address, exclusive: true }, () => resolve(ok((this.#server.address() as AddressInfo).port)));
    });
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#handshakes.keys()) socket.destroy();
  }

  #onConnection(connection: Socket): void {
    const host = connection.remoteAddress ?? 'unknown';
    if (this.#handshakes.size >= handshakesMax) this.#evict();
    const socket = secure(connection, this.#tls, 'listener');
    this.#handshakes.set(socket, host);
    readHandshake(socket, this.#handshakeTimeoutMs, (result) => {
      this.#handshakes.delete(socket);
      if (result.ok) this.#respond(socket, host, result.value);
      // Port scans and health checks connect and leave without sending anything.
      else if (result.error.code !== 'unreachable') this.#events.onRejected(host, result.error.message);
    });
  }

  /** Drops the oldest handshake of the host that has the most, so that a flood from one host displaces only itself. */
  #evict(): void {
    const counts = new Map<string, number>();
    for (const host of this.#handshakes.values()) counts.set(host, (counts.get(host) ?? 0) + 1);
    const countMax = Math.max(...counts.values());
    for (const [socket, host] of this.#handshakes) {
      if (counts.get(host) !== countMax) continue;
      this.#handshakes.delete(socket);
      socket.destroy();
      return;
    }
  }

  #respond(socket: PeerSocket, host: string, hello: unknown): void {
    const reject = (rejection: Rejection) => {
      socket.end(encodeHandshake(rejection), () => socket.destroy());
      this.#events.onRejected(host, rejection.message);
    };
    if (!isHello(hello)) {
      reject({ rejected: 'malformed', message: 'the handshake is malformed' });
      return;
    }
    const version = commonVersion(hello.versions, peerVersions);
    const response = version === undefined ? versionRejection(hello) : this.#events.greet(hello);
    if ('rejected' in response) {
      reject(response);
    } else if (version !== undefined) {
      socket.write(encodeHandshake({ ...response, version }));
      this.#events.accept(socket, hello);
    }
  }
}

function versionRejection({ from, versions }: Hello): Rejection {
  const advice =
    versions.max < firstReleasedVersion
      ? `node ${from.nodeId} runs an earlier development build, so start it with this release and an empty data directory`
      : 'upgrade the older of the two';
  return {
    rejected: 'unsupported-version',
    message:
      `node ${from.nodeId} speaks versions ${versions.min} to ${versions.max} of the peer protocol, and the node that it ` +
      `dialled speaks ${peerVersions.min} to ${peerVersions.max}: ${advice}`,
  };
}
