import { backoffMs } from '@millrace/common/async';
import { Connection, type ConnectionSettings } from '../connection/connection.js';
import type { ConnectionRuntime } from '../connection/dialer.js';
import { connectionLost } from '../errors.js';
import type { Observer } from '../observer.js';

// The extra connections of a `DirectConnection` (direct-connection.ts). A client's own connection can reach every partition,
// because its node forwards requests. These connections go straight to the partitions' leaders, to save that hop. One that fails
// is closed, and is opened again only when it is next wanted, after a backoff.

export interface LeaderConnectionsListener {
  /** Called when an attempt starts, before any message can arrive. */
  onCreated(connection: Connection): void;
  onOpen(): void;
  /** The connection has ended or could not be opened. It is never used again. */
  onLost(connection: Connection): void;
}

interface Node {
  connection: Connection | undefined;
  /** Consecutive connections that failed or did not last. */
  failuresCount: number;
  retryAt: number;
}

const retryBackoff = { initialMs: 1_000, maxMs: 60_000 };
/** A connection that lasts this long resets the backoff. */
const stableAfterMs = 30_000;

/** At most one connection to each node that leads a partition in use. Nothing ever waits for one of them to open. */
export class LeaderConnections {
  readonly #settings: ConnectionSettings;
  readonly #runtime: ConnectionRuntime;
  readonly #listener: LeaderConnectionsListener;
  readonly #nodes = new Map<number, Node>();

  constructor(settings: ConnectionSettings, runtime: ConnectionRuntime, listener: LeaderConnectionsListener) {
    // The `connection.*` events describe the client's own connection. These connections report `direct.*` events instead.
    const observe: Observer = (name, detail) => {
      if (!name.startsWith('connection.')) runtime.observe(name, detail);
    };
    this.#settings = settings;
    this.#runtime = { ...runtime, observe };
    this.#listener = listener;
  }

  /** Whether an attempt is in progress. */
  get isConnecting(): boolean {
    return [...this.#nodes.values()].some(({ connection }) => connection?.session === 0);
  }

  /** The node's connection, if it is open. */
  get(nodeId: number): Connection | undefined {
    const connection = this.#nodes.get(nodeId)?.connection;
    return connection?.welcome === undefined ? undefined : connection;
  }

  /** Starts connecting to a node, unless it has a connection or its last one failed recently. */
  connect(nodeId: number, address: string, clusterId: string): void {
    const { clock, observe } = this.#runtime;
    const node = this.#nodes.get(nodeId) ?? { connection: undefined, failuresCount: 0, retryAt: Number.NEGATIVE_INFINITY };
    this.#nodes.set(nodeId, node);
    const startedAt = clock.monotonicMs();
    if (node.connection !== undefined || startedAt < node.retryAt) return;
    const url = this.#urlOf(address);
    if (url === undefined) {
      this.#backOff(node, startedAt);
      observe('direct.lost', { url: address, nodeId, reason: 'the advertised address is invalid' });
      return;
    }
    // With the client's own addresses as alternatives, the connection notices within seconds that its node is frozen or cut off
    // (see node-watch.ts). It never moves to one of them, because it is closed at its first loss.
    const urls = [...new Set([url, ...this.#settings.urls])];
    const connection = new Connection({ ...this.#settings, urls }, this.#runtime, clusterId);
    node.connection = connection;
    const onLost = () => {
      if (node.connection !== connection) return;
      const reason = connection.lastFailure;
      node.connection = undefined;
      this.#backOff(node, startedAt);
      connection.close(connectionLost(reason));
      observe('direct.lost', { url, nodeId, reason });
      this.#listener.onLost(connection);
    };
    connection.listen({
      onOpen: (welcome) => {
        // Behind NAT or a load balancer, an advertised address can lead to another node.
        if (welcome.nodeId !== nodeId) return connection.reset(`the address leads to node ${welcome.nodeId}`);
        observe('direct.open', { url, nodeId });
        this.#listener.onOpen();
      },
      onLost,
      onEnd: onLost,
    });
    this.#listener.onCreated(connection);
  }

  close(): void {
    for (const node of this.#nodes.values()) {
      const { connection } = node;
      node.connection = undefined;
      connection?.close();
    }
  }

  #backOff(node: Node, startedAt: number): void {
    const now = this.#runtime.clock.monotonicMs();
    if (now - startedAt >= stableAfterMs) node.failuresCount = 0;
    node.retryAt = now + backoffMs(retryBackoff, node.failuresCount++, this.#runtime.random);
  }

  /** A client that was given a TLS address never connects without TLS. */
  #urlOf(address: string): string | undefined {
    const url = `${this.#settings.urls.some((each) => each.startsWith('wss:')) ? 'wss' : 'ws'}://${address}/v1`;
    return /^[\w.:[\]-]+$/.test(address) && URL.canParse(url) ? new URL(url).href : undefined;
  }
}
