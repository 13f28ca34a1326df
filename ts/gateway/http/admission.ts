// Checks the Host and Origin headers of HTTP and WebSocket requests, to block two browser-based attacks. A page on another site
// can make a person's browser call this address, in which case Origin names that site. An attacker can also point their own
// host name at this node after the page has loaded (DNS rebinding), in which case Host carries that name. So Host must be one
// of this node's names, and Origin, if present, must match Host, be explicitly allowed, or be that of the *console*, the
// built-in web UI, on another node of the cluster.

import { isWildcard } from '@millrace/common/quantities';
import type { ConsoleAddress } from '@millrace/protocol/admin/generated/api';
import type { ClusterNode } from '../../model/cluster.js';
import { isLocalOrigin } from '../../model/config/development.js';
import { type ListenerKind, withGatewaysFor } from '../../model/config/listeners.js';
import { abbreviate } from '../requests/client-name.js';

export interface AdmissionSettings {
  /** The addresses that the gateway is bound to. */
  readonly listeners: readonly { readonly host: string }[];
  /** Host names or addresses by which clients know this node, with or without a port. */
  readonly advertised: readonly string[];
  /** Additional origins whose pages may use this node, such as "https://console.example". */
  readonly origins: readonly string[];
  /** Whether every page that is served on loopback may use it too. */
  readonly allowsLocalOrigins?: boolean;
}

export type AdmissionResult =
  | { readonly isAdmitted: true }
  /** `by` names the header that caused the rejection. */
  | { readonly isAdmitted: false; readonly by: 'host' | 'origin'; readonly reason: string };

const admitted: AdmissionResult = { isAdmitted: true };
const rejected = (by: 'host' | 'origin', reason: string): AdmissionResult => ({ isAdmitted: false, by, reason });

/**
 * Quotes a Host or Origin header for the log. The client chooses its length, so it is cut to 300 characters, which fits any valid
 * one.
 */
const quoted = (header: string) => JSON.stringify(abbreviate(header, 300));

const loopback = new Set(['localhost', '127.0.0.1', '::1']);

type NodeAddresses = readonly Pick<ClusterNode, 'nodeId' | 'gateway'>[];

/** The origin of each node's console, on the same kind of listener. A Content Security Policy cannot name an IPv6 address. */
function consolesOf(nodes: NodeAddresses, listener: ListenerKind): readonly ConsoleAddress[] {
  return withGatewaysFor(listener, nodes).flatMap(({ nodeId, gateway }) => {
    const url = /^[a-z\d.-]+:\d+$/i.test(gateway) ? URL.parse(`${listener.isTls ? 'https' : 'http'}://${gateway}`) : null;
    return url === null || isWildcard({ host: url.hostname }) ? [] : { nodeId, origin: url.origin };
  });
}

/** Whether two origins are those of the same console. People also open a node that advertises 127.0.0.1 as localhost. */
function isSameConsole(one: string, other: string): boolean {
  const canonical = (origin: string) => origin.replace(/\/\/localhost(?=:|$)/, '//127.0.0.1');
  return canonical(one) === canonical(other);
}

/** The most other nodes that an open console may fail over to. Each is named in a response header, whose size proxies limit. */
const fallbacksMax = 8;

/**
 * The consoles that a page may use: first the one that served it from `host`, then those that it may move to. The list is empty
 * if no node advertises `host`, as behind a load balancer, because the other nodes would reject the page's origin.
 */
export function consolesFor(nodes: NodeAddresses, listener: ListenerKind, host: string): readonly ConsoleAddress[] {
  const all = consolesOf(nodes, listener);
  const own = all.find(({ origin }) => isSameConsole(origin, `${listener.isTls ? 'https' : 'http'}://${host}`));
  return own === undefined ? [] : [own, ...all.filter(({ origin }) => origin !== own.origin).slice(0, fallbacksMax)];
}

export class Admission {
  readonly #nodes: () => NodeAddresses;
  readonly #names: ReadonlySet<string>;
  /** Each is split at its wildcard, if it has one. */
  readonly #origins: readonly (readonly string[])[];
  readonly #allowsLocalOrigins: boolean;
  /**
   * A node bound to all addresses cannot enumerate them, so it accepts any IP literal as Host. This is safe because DNS
   * rebinding needs a host name.
   */
  readonly #acceptsAnyAddress: boolean;

  constructor(
    { listeners, advertised, origins, allowsLocalOrigins = false }: AdmissionSettings,
    nodes: () => NodeAddresses = () => [],
  ) {
    this.#nodes = nodes;
    const known = [...listeners.map(({ host }) => host), ...advertised].flatMap((name) => hostnameOf(name) ?? []);
    this.#names = new Set([...loopback, ...known]);
    this.#origins = origins.map((origin) => origin.toLowerCase().replace(/\/$/, '').split('*'));
    this.#allowsLocalOrigins = allowsLocalOrigins;
    this.#acceptsAnyAddress = listeners.some(isWildcard);
  }

  /** Pass an empty string for an absent header. */
  check(host: string, origin: string, listener: ListenerKind = { isTls: false }): AdmissionResult {
    const name = hostnameOf(host);
    if (name === undefined || !this.#isOwnHost(name)) {
      return rejected(
        'host',
        `Host ${quoted(host)} is not a known name of this node; have any proxy pass on the client's Host header, and add that name to --gateway-advertised`,
      );
    }
    if (origin === '' || this.#isOwnOrigin(origin, host, listener) || this.allowsCrossOrigin(origin, listener)) return admitted;
    const shown = quoted(origin);
    return rejected(
      'origin',
      `Origin ${shown} is not allowed to use this node; to allow it, start the node with --origins ${shown.slice(1, -1)}`,
    );
  }

  /** Whether the origin is on the configured allow list, or is that of a node's console. */
  allowsCrossOrigin(origin: string, listener: ListenerKind): boolean {
    if (origin === '') return false;
    const isListed = this.#origins.some((pattern) => matchesOrigin(pattern, origin.toLowerCase()));
    if (isListed || (this.#allowsLocalOrigins && isLocalOrigin(origin))) return true;
    return consolesOf(this.#nodes(), listener).some((each) => isSameConsole(each.origin, origin));
  }

  /**
   * An https page may arrive on a plain connection, through a proxy that terminates TLS. An http page is foreign on a TLS
   * connection, because anyone on the network path could have served it.
   */
  #isOwnOrigin(origin: string, host: string, { isTls }: ListenerKind): boolean {
    const lower = origin.toLowerCase();
    return (!isTls && lower === `http://${host.toLowerCase()}`) || lower === `https://${host.toLowerCase()}`;
  }

  #isOwnHost(name: string): boolean {
    return this.#names.has(name) || (this.#acceptsAnyAddress && isAddress(name));
  }
}

function matchesOrigin([start = '', end]: readonly string[], origin: string): boolean {
  if (end === undefined) return origin === start;
  return (
    origin.startsWith(start) && origin.endsWith(end) && /^[\w-]+$/.test(origin.slice(start.length, origin.length - end.length))
  );
}

/** Returns the lower-case host name without port or brackets, or `undefined` if `host` is malformed. */
function hostnameOf(host: string): string | undefined {
  const match = /^(?:\[([0-9a-f:.]+)\]|([^:/?#@[\]\s]+))(?::\d{1,5})?\.?$/i.exec(host);
  const name = match?.[1] ?? match?.[2];
  if (name !== undefined) return name.toLowerCase().replace(/\.$/, '');
  return /^[0-9a-f:.]*$/i.test(host) && host.split(':').length > 2 ? host.toLowerCase() : undefined;
}

function isAddress(name: string): boolean {
  return /^\d{1,3}(\.\d{1,3}){3}$/.test(name) || name.includes(':');
}

/** Reasons for rejecting a connection or HTTP request. `protocol` means that the client uses an unsupported protocol. */
export const rejectionKinds = [
  'host',
  'origin',
  'protocol',
  'too-many-connections',
  'too-many-per-address',
  'io',
  'tls-handshake',
  'tls-timeout',
  'evicted',
] as const;

export interface Rejection {
  readonly by: (typeof rejectionKinds)[number];
  readonly reason: string;
  /** The client's address, if known. */
  readonly address: string | undefined;
}
