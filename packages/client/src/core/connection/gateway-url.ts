import type { Random } from '@millrace/common/clock';
import { invalidArgument } from '../errors.js';

/** Parses a gateway address (`host:port`, `http(s)://…` or `ws(s)://…`). The result has a WebSocket scheme. */
function parseAddress(address: string, requiresTls: boolean): URL {
  const text = /^[a-z]+:\/\//i.test(address) ? address : `${requiresTls ? 'wss' : 'ws'}://${address}`;
  if (address.startsWith('/')) throw invalidArgument(`invalid gateway address '${address}': only a page may leave out the host`);
  let url: URL;
  try {
    url = new URL(text.replace(/^http/i, 'ws'));
  } catch {
    throw invalidArgument(`invalid gateway address '${address}': expected host:port or ws://host:port`);
  }
  if (url.protocol !== 'ws:' && url.protocol !== 'wss:')
    throw invalidArgument(`invalid gateway address '${address}': the scheme must be ws, wss, http or https`);
  if (requiresTls && url.protocol !== 'wss:') throw invalidArgument(`ssl is set, but '${address}' does not use TLS`);
  return url;
}

export function parseAddresses(addresses: string | readonly string[], requiresTls: boolean): readonly URL[] {
  const list = typeof addresses === 'string' ? addresses.split(',') : addresses;
  if (list.length === 0) throw invalidArgument('connect: the list of addresses is empty');
  return list.map((address) => parseAddress(address.trim(), requiresTls));
}

/** The WebSocket URLs of gateways. An address may have a path, under which a proxy serves the gateway. */
export function gatewayUrls(addresses: string | readonly string[], requiresTls: boolean): readonly string[] {
  const urls = parseAddresses(addresses, requiresTls);
  for (const url of urls) url.pathname = url.pathname.replace(/(\/v1)?\/?$/, '/v1');
  return [...new Set(urls.map(({ href }) => href))];
}

export function shuffled(urls: readonly string[], random: Random): readonly string[] {
  const left = [...urls];
  return urls.flatMap(() => left.splice(Math.floor(random() * left.length), 1));
}
