// The names that the authority of `millrace init` may certify (RFC 5280, 4.2.1.10). A browser that trusts ca.pem then trusts it
// for these names only. A permitted name is a domain, which includes its subdomains, or a range of addresses such as 10.0.0.0/8.

import { isIP } from 'node:net';
import { defaultPeerName } from '../model/config/tls-config.js';

/**
 * Must include both a DNS name and an IP range. In X.509, a type of name that no constraint mentions is not restricted at all.
 */
const alwaysPermitted = ['localhost', defaultPeerName, '127.0.0.0/8', '::1'];
const privateRanges = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'];
const privateTopLevelDomains = ['example', 'test', 'internal', 'local', 'lan'];

/** A cluster may grow, so its authority also covers the likely hosts of later nodes: the same domains, and private addresses. */
export function permittedNamesFor(hosts: readonly string[], mayGrow: boolean): readonly string[] {
  return withNames(alwaysPermitted, mayGrow ? [...privateRanges, ...hosts.map(domainOf)] : hosts);
}

/** Adds those of the names that are not covered yet. */
export function withNames(permitted: readonly string[], names: readonly string[]): readonly string[] {
  const all = [...permitted];
  for (const name of names) if (!isPermitted(all, name)) all.push(name.toLowerCase());
  return all;
}

/** The host's parent domain, or the host itself if the parent looks public, as `com` and `co.uk` do. */
function domainOf(host: string): string {
  const parent = host.toLowerCase().split('.').slice(1).join('.');
  const isOwn = parent.includes('.') ? !/^\w{1,3}\.\w\w$/.test(parent) : privateTopLevelDomains.includes(parent);
  return isOwn && isIP(host) === 0 ? parent : host;
}

export function isPermitted(permitted: readonly string[], name: string): boolean {
  const range = parseRange(name);
  return permitted.some((each) => {
    const outer = parseRange(each);
    if (range === undefined || outer === undefined) return range === outer && `.${name.toLowerCase()}`.endsWith(`.${each}`);
    const { address, mask, bits } = outer;
    const isInside = mask.every((byte, at) => ((range.address[at] ?? 0) & byte) === address[at]);
    return isInside && range.address.length === address.length && range.bits >= bits;
  });
}

/** Returns `undefined` unless the text is an IP address, with or without a prefix length. */
export function parseRange(text: string): { readonly address: Buffer; readonly mask: Buffer; readonly bits: number } | undefined {
  const [, host = '', length] = /^([\da-f:.]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  if (isIP(host) === 0) return undefined;
  const bytes = isIP(host) === 4 ? Buffer.from(host.split('.').map(Number)) : ipv6Bytes(host);
  const bits = Number(length ?? 8 * bytes.length);
  if (bits > 8 * bytes.length) return undefined;
  const mask = Buffer.from(bytes.map((_, at) => 0xff00 >> Math.max(0, Math.min(8, bits - 8 * at))));
  return { address: Buffer.from(bytes.map((byte, at) => byte & (mask[at] ?? 0))), mask, bits };
}

function ipv6Bytes(address: string): Buffer {
  // The URL parser rewrites an embedded IPv4 address as two groups.
  const halves = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::');
  const [head = '', tail = ''] = halves.map((half) => half.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, '0')));
  return Buffer.from(head + tail.padStart(32 - head.length, '0'), 'hex');
}
