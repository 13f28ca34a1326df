import type { Connection } from '../connection/connection.js';
import { closedError, LimitExceededError } from '../errors.js';

// A push identifies its topic and partition but not its subscription, because the server sends the same bytes to every
// reader of a partition. A connection can therefore subscribe to a partition only once, and consumers of the same topic need
// separate connections.

/** A consumer's claim to read a set of topics on one connection. */
export interface ConnectionLease {
  readonly connection: Connection;
  /** Undefined claims every topic, for a consumer that subscribes by pattern. */
  readonly topics: ReadonlySet<string> | undefined;
}

/** Far more than an application should need. Reaching it usually means that consumers are not being closed. */
const connectionsMax = 64;

/** Assigns consumers to connections. They share the client's primary connection as long as they read different topics. */
export class ConnectionPool {
  readonly #connect: () => Connection;
  /** The client's primary connection. It is tried first and stays open when no consumer uses it. */
  readonly #primary: Connection;
  readonly #leases = new Map<Connection, Set<ConnectionLease>>();
  #isClosed = false;

  constructor(primary: Connection, connect: () => Connection) {
    this.#primary = primary;
    this.#connect = connect;
    this.#leases.set(primary, new Set());
  }

  /**
   * Leases a connection on which none of `topics` is being read. The lease `replacing` is ignored, because it is about to
   * be released.
   */
  acquire(topics: Iterable<string> | undefined, replacing?: ConnectionLease): ConnectionLease {
    if (this.#isClosed) throw closedError('the client');
    const wanted = topics && new Set(topics);
    const lease = { connection: this.#findFree(wanted, replacing) ?? this.#openConnection(), topics: wanted };
    const existing = this.#leases.get(lease.connection);
    if (existing === undefined) this.#leases.set(lease.connection, new Set([lease]));
    else existing.add(lease);
    return lease;
  }

  /** Releases a lease whose subscriptions have ended. An extra connection is closed when its last lease is released. */
  release(lease: ConnectionLease): void {
    const { connection } = lease;
    const leases = this.#leases.get(connection);
    leases?.delete(lease);
    if (connection === this.#primary || leases === undefined || leases.size > 0) return;
    this.#leases.delete(connection);
    connection.close();
  }

  wake(): void {
    for (const connection of this.#leases.keys()) connection.wake();
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#leases.keys()) connection.close();
  }

  #findFree(topics: ReadonlySet<string> | undefined, replacing: ConnectionLease | undefined): Connection | undefined {
    for (const [connection, leases] of this.#leases) {
      const hasConflict = [...leases].some((lease) => lease !== replacing && overlap(lease.topics, topics));
      if (!hasConflict && (connection === this.#primary || !connection.isClosed)) return connection;
    }
    return undefined;
  }

  #openConnection(): Connection {
    if (this.#leases.size < connectionsMax) return this.#connect();
    const hint = 'close unused consumers, or create another client';
    throw new LimitExceededError(
      'buffer-full',
      `too many consumers of the same topic on one client (limit: ${connectionsMax})`,
      false,
      hint,
    );
  }
}

function overlap(some: ConnectionLease['topics'], others: ConnectionLease['topics']): boolean {
  return some === undefined || others === undefined || [...some].some((topic) => others.has(topic));
}
