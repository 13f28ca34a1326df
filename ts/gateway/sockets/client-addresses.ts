// Limits per client address, and finding a client's address behind a proxy (decision 0085).

import { canonicalHost, networkOf } from '@millrace/protocol/security/host';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { ConnectionLimiter } from '../../model/ports.js';

/** Only this many X-Forwarded-For entries are examined, from the right, which bounds the work for one header. */
const hopsMax = 16;

export const tooManyFromAddress = {
  by: 'too-many-per-address',
  reason: 'this address has too many connections; see connections-per-address-max',
} as const;

/** One thread's view of the node's connection limits. */
export class ClientAddresses {
  readonly #limiter: ConnectionLimiter;
  readonly #adminLimiter: ConnectionLimiter;

  constructor(limiter: ConnectionLimiter) {
    this.#limiter = limiter;
    this.#adminLimiter = limiter.admin() ?? limiter;
  }

  limiterOf({ isAdmin }: ClientTransport): ConnectionLimiter {
    return isAdmin ? this.#adminLimiter : this.#limiter;
  }

  /**
   * Finds the client behind a request. Each proxy appends its peer's address to X-Forwarded-For, so the client is the rightmost
   * entry that is not a trusted proxy. The entries to its left come from the client, and may be forged.
   */
  clientOf(transport: ClientTransport, header: (name: string) => string): ClientTransport {
    const forwardedFor = header('x-forwarded-for');
    if (forwardedFor === '' || !this.#limiter.isProxy(transport.host)) return transport;
    let client = transport;
    for (const hop of forwardedFor.split(',').slice(-hopsMax).reverse()) {
      const host = canonicalHost(withoutPort(hop.trim()));
      if (host === undefined) break;
      client = { ...transport, host, isForwarded: true };
      if (!this.#limiter.isProxy(host)) break;
    }
    return client;
  }

  /**
   * Counts a WebSocket or an in-flight request that came through a proxy as one connection from the client's address. Returns
   * false if that address is at its limit. Direct connections are already counted by the native sockets.
   */
  enterForwarded(client: ClientTransport): boolean {
    return !client.isForwarded || this.limiterOf(client).enterAddress(client.host);
  }

  leaveForwarded(client: ClientTransport): void {
    if (client.isForwarded) this.limiterOf(client).leaveAddress(client.host);
  }
}

/** Some load balancers write 192.0.2.1:4711 or [2001:db8::1]:4711. */
function withoutPort(hop: string): string {
  const colon = hop.lastIndexOf(':');
  return colon > 0 && (hop[colon - 1] === ']' || hop.indexOf(':') === colon) ? hop.slice(0, colon) : hop;
}

/**
 * One address may hold up to this multiple of the space that remains free. A single address can therefore take three quarters.
 */
const shareFactor = 3;

interface Pool {
  size: number;
  readonly sizes: Map<string, number>;
}

/**
 * A budget that no address can use up: the more is in use, the less each may hold. An address that holds nothing may take all that
 * is free, and any size while nothing is in use. The admin listener has a budget of the same size to itself.
 */
export class AddressBudget {
  readonly #sizeMax: number;
  readonly #public: Pool = { size: 0, sizes: new Map() };
  readonly #admin: Pool = { size: 0, sizes: new Map() };

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /**
   * Returns false if the size does not fit. With `hasNoShare`, as for a proxy, only the total limit applies and not the one per
   * address.
   */
  tryReserve(client: ClientTransport, size: number, hasNoShare = false): boolean {
    const pool = this.#poolOf(client);
    const own = pool.sizes.get(networkOf(client.host)) ?? 0;
    const left = this.#sizeMax - pool.size - size;
    const fits = own === 0 || hasNoShare ? left >= 0 || pool.size === 0 : own + size <= shareFactor * left;
    if (fits) this.#add(client, size);
    return fits;
  }

  release(client: ClientTransport, size: number): void {
    if (size > 0) this.#add(client, -size);
  }

  #poolOf({ isAdmin }: ClientTransport): Pool {
    return isAdmin ? this.#admin : this.#public;
  }

  #add(client: ClientTransport, size: number): void {
    const [pool, network] = [this.#poolOf(client), networkOf(client.host)];
    const own = (pool.sizes.get(network) ?? 0) + size;
    pool.size += size;
    if (own === 0) pool.sizes.delete(network);
    else pool.sizes.set(network, own);
  }
}
