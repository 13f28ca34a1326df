// Decides which hosts a connector may reach. A name is checked twice: as it is written, and by the addresses that it has when a
// connection is made. A name's DNS records can point to any address, so each kind of grant reaches only some:
//
//   grant                            reaches
//   an address or a range            those addresses
//   a name, such as db.internal      its addresses, except those of the worker's own machine and link
//   a pattern, such as *.example     the public addresses of matching names
//
// A name reaches further addresses if those are granted as well.

import { lookup } from 'node:dns';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import type { Access } from '../api/connector.js';
import { wildcardPattern } from '../config/patterns.js';

export interface HostGrant {
  /** The granted host name or pattern. It is undefined if the grant is a range of addresses. */
  readonly name?: string;
  readonly range?: BlockList;
  /** The granted port, or undefined if all ports are granted. */
  readonly port: number | undefined;
}

const familyOf = (address: string) => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

function rangeOf(subnets: readonly string[]): BlockList {
  const list = new BlockList();
  for (const subnet of subnets) {
    const [address = '', bits] = subnet.split('/');
    if (bits === undefined) list.addAddress(address, familyOf(address));
    else list.addSubnet(address, Number(bits), familyOf(address));
  }
  return list;
}

const loopback = rangeOf(['127.0.0.0/8', '::1']);
/**
 * Loopback, unspecified and link-local addresses. The link-local ranges and the two single addresses are where cloud providers
 * serve instance metadata, which includes credentials.
 */
const local = rangeOf(['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '100.100.100.200', '::/96', 'fe80::/10', 'fd00:ec2::254']);
/** Private, shared and multicast addresses, and the IPv6 ranges that embed an IPv4 address. */
const internal = rangeOf([
  ...['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.0.0.0/24', '192.168.0.0/16', '198.18.0.0/15', '224.0.0.0/3'],
  ...['64:ff9b::/32', '2001::/32', '2002::/16', 'fc00::/7', 'fec0::/10', 'ff00::/8'],
]);

const contains = (range: BlockList | undefined, address: string) => range?.check(address, familyOf(address)) === true;

export function checkUrl(access: Access, { hostname, port, protocol }: URL): LookupFunction {
  return access.host(hostname, Number(port || (protocol === 'https:' ? 443 : 80)));
}

function withoutBrackets(host: string): string {
  return host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;
}

/** Parses `NAME`, `ADDRESS` or `ADDRESS/BITS`, with an optional `:PORT`. An IPv6 address needs brackets before a port. */
export function parseHostGrant(text: string): HostGrant {
  const colon = text.lastIndexOf(':');
  const hasPort = colon >= 0 && (text.indexOf(':') === colon || text[colon - 1] === ']');
  const host = withoutBrackets(hasPort ? text.slice(0, colon) : text).toLowerCase();
  const port = hasPort ? Number(text.slice(colon + 1)) : undefined;
  const [address = '', bits = '0', ...rest] = host.split('/');
  const isRange = isIP(address) !== 0 && /^\d{1,3}$/.test(bits) && Number(bits) <= (isIP(address) === 6 ? 128 : 32);
  const isValidPort = port === undefined || (Number.isInteger(port) && port >= 1 && port <= 65_535);
  if (isValidPort && isRange && rest.length === 0) return { range: rangeOf([host]), port };
  if (isValidPort && /^[\w.*?-]+$/.test(host)) return { name: host, port };
  throw new Error(
    `--allow-host must be a name, an address or a range, with an optional port, such as 10.0.0.0/8:5432, not "${text}"`,
  );
}

/**
 * Throws what `deny` returns unless the host is granted. Otherwise returns a resolver that fails likewise if the name has an
 * address that it may not reach.
 */
export function checkHost(
  all: readonly HostGrant[],
  given: string,
  port: number | undefined,
  deny: (host: string, reason?: string) => Error,
): LookupFunction {
  const host = withoutBrackets(given).toLowerCase();
  const grants = all.filter((grant) => grant.port === undefined || grant.port === port);
  const names = grants.flatMap(({ name }) => (name !== undefined && wildcardPattern(name).test(host) ? [name] : []));
  const reaches = (address: string) => {
    if (grants.some(({ range }) => contains(range, address))) return true;
    if (contains(local, address)) return names.includes('localhost') && contains(loopback, address);
    return contains(internal, address) ? names.includes(host) : names.length > 0;
  };
  if (isIP(host) === 0 ? names.length === 0 : !reaches(host)) throw deny(host);
  return (hostname, options, callback) =>
    lookup(hostname, { ...options, all: true }, (error, found) => {
      if (error !== null) return callback(error, '');
      const addresses = found.filter(({ address }) => reaches(address));
      const [first] = addresses;
      if (first === undefined) return callback(deny(found[0]?.address ?? host, `${host} has an internal address, and `), '');
      return options.all ? callback(null, addresses) : callback(null, first.address, first.family);
    });
}
