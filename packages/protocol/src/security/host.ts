// Normalizes clients' IP addresses, so that ACLs and quotas match an address however it is written. Also groups addresses into
// networks and sites, so that a client with many IPv6 addresses cannot evade a limit by changing between them.

const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
const ipv6 = /^\[?([\da-f:.]{2,45})(?:%[\w.-]+)?\]?$/i;
const mappedIpv4 = /^::ffff:([\da-f]{1,4}):([\da-f]{1,4})$/;

/**
 * Returns one spelling for each IP address, or `undefined` if the text is not one. Java writes ::1 as 0:0:0:0:0:0:0:1, and a
 * dual-stack listener sees 10.0.0.1 as ::ffff:10.0.0.1. A rule that denies a host must apply in any of these cases.
 */
export function canonicalHost(text: string): string | undefined {
  if (ipv4.test(text)) return text;
  const url = `http://[${ipv6.exec(text)?.[1]}]`;
  if (!URL.canParse(url)) return undefined;
  const address = new URL(url).hostname.slice(1, -1);
  const groups = mappedIpv4.exec(address)?.slice(1);
  if (groups === undefined) return address;
  return groups
    .map((group) => Number.parseInt(group, 16))
    .flatMap((value) => [value >> 8, value & 0xff])
    .join('.');
}

/** An IPv4 address, or the /64 prefix of an IPv6 address, because one IPv6 host can use all addresses of its prefix. */
export function networkOf(host: string): string {
  if (!host.includes(':')) return host;
  const [head = [], tail = []] = host.split('::').map((half) => (half === '' ? [] : half.split(':')));
  const zeros = Array.from({ length: Math.max(0, 8 - head.length - tail.length) }, () => '0');
  return [...head, ...zeros, ...tail].slice(0, 4).join(':');
}

/**
 * An IPv4 address, or the /48 prefix of an IPv6 address. Anonymous clients take turns by site, because one home has 256 networks.
 */
export function siteOf(host: string): string {
  return networkOf(host).split(':', 3).join(':');
}
