// Limits per client address, and finding a client's address behind a proxy.

import { canonicalHost } from '@millrace/protocol/security/host';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { ConnectionLimiter } from '../../model/ports.js';

/** Only this many X-Forwarded-For entries are examined, from the right, which bounds the work for one header. */
const hopsMax = 16;

export const tooManyFromAddress = {
  by: 'too-many-per-address',
  reason: 'this address has too many connections; see connections-per-address-max',
} as const;

/** Why the native sockets have closed a connection. */
export const rejectionReasons = {
  'too-many-connections': 'connections-max or the open file limit has been reached',
  'too-many-per-address': 'connections-per-address-max has been reached for its address',
  evicted: 'too many connections have not logged in, so this one was closed to make room; a higher open file limit allows more',
} as const;

/** One thread's view of the node's connection limits. */
export class ClientAddresses {
  readonly #limiter: ConnectionLimiter;
  readonly #adminLimiter: ConnectionLimiter;

  constructor(limiter: ConnectionLimiter) {
    this.#limiter = limiter;
    this.#adminLimiter = limiter.admin() ?? limiter;
  }

  limiterOf({ isAdmin }: Pick<ClientTransport, 'isAdmin'>): ConnectionLimiter {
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
