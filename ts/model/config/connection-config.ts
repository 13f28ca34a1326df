// The broker settings that decide which connections a node accepts, and where it serves administration.

import { canonicalHost } from '@millrace/protocol/security/host';
import { type GatewayProtocol, gatewayProtocols, type ListenerAddress, type PrefixedAddress } from './listeners.js';

export const connectionSettings = {
  'connections-max': {
    kind: 'count',
    min: 1,
    max: 1_000_000,
    help: 'Maximum number of Kafka and WebSocket connections that have logged in. Visitors cannot take the last 5 %. Defaults to one for each 16KiB of --memory, and at least 10,000. It is cut to about 65 % of the open file limit.',
  },
  'connections-per-address-max': {
    kind: 'count',
    min: 1,
    max: 1_000_000,
    help: 'Maximum number of Kafka, WebSocket and HTTP connections from one IPv4 address or IPv6 /64, together. On a secured node, at most 256 pending logins and HTTP connections count. It is cut to three quarters of connections-max. By default there is no limit.',
  },
  'trusted-proxies': {
    kind: 'text',
    value: 'IP[/BITS],…',
    help: "Addresses or subnets of load balancers. The gateway takes their clients' addresses from X-Forwarded-For, and connections-per-address-max does not apply to their own.",
  },
  'admin-gateway': {
    kind: 'addresses',
    protocols: gatewayProtocols,
    help: 'A separate address for metrics, the console and administration, with connections of its own; https:// means TLS. The --gateway addresses then serve only applications and health checks.',
  },
} as const;

/** A node warns if its open file limit allows fewer connections than this, unless connections-max is set. */
export const defaultConnectionsMin = 10_000;

export function defaultConnectionsMax(memory: number): number {
  return Math.max(defaultConnectionsMin, Math.floor(memory / 2 ** 14));
}

export interface Subnet {
  readonly address: string;
  readonly prefixLength: number;
}

interface ConnectionConfig {
  readonly 'trusted-proxies': string | undefined;
  readonly 'admin-gateway': readonly PrefixedAddress<GatewayProtocol>[] | undefined;
}

function parseSubnet(text: string): Subnet | undefined {
  const [host = '', bits, ...rest] = text.trim().split('/');
  const address = canonicalHost(host);
  if (address === undefined || rest.length > 0 || (bits !== undefined && !/^\d{1,3}$/.test(bits))) return undefined;
  const lengthMax = address.includes(':') ? 128 : 32;
  const prefixLength = Number(bits ?? lengthMax);
  return prefixLength <= lengthMax ? { address, prefixLength } : undefined;
}

export function trustedProxiesOf(config: ConnectionConfig): readonly Subnet[] {
  return config['trusted-proxies']?.split(',').flatMap((text) => parseSubnet(text) ?? []) ?? [];
}

/** The admin listener, in a list that is empty if there is none. */
export function adminListenersOf(config: ConnectionConfig): readonly ListenerAddress<GatewayProtocol>[] {
  return (config['admin-gateway'] ?? []).map(({ protocol = 'http', host, port }) => ({ protocol, host, port }));
}

export function connectionConflict(config: ConnectionConfig): string | undefined {
  if (adminListenersOf(config).length > 1) return 'admin-gateway takes one address';
  const invalid = config['trusted-proxies']?.split(',').find((text) => parseSubnet(text) === undefined);
  if (invalid === undefined) return undefined;
  return `trusted-proxies contains "${invalid}"; write each as an IP address or a subnet, such as 10.0.0.7 or 10.0.0.0/24`;
}
