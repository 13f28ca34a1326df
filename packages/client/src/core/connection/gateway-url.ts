import { invalidArgument } from '../errors.js';

/** Converts a gateway address (`host:port`, `http(s)://…` or `ws(s)://…`) to its WebSocket URL. */
export function gatewayUrl(address: string, requiresTls = false): string {
  const text = /^[a-z]+:\/\//i.test(address) ? address : `${requiresTls ? 'wss' : 'ws'}://${address}`;
  let url: URL;
  try {
    url = new URL(text.replace(/^http/i, 'ws'));
  } catch {
    throw invalidArgument(`invalid gateway address '${address}': expected host:port or ws://host:port`);
  }
  if (url.protocol !== 'ws:' && url.protocol !== 'wss:')
    throw invalidArgument(`invalid gateway address '${address}': the scheme must be ws, wss, http or https`);
  if (requiresTls && url.protocol !== 'wss:') throw invalidArgument(`ssl is set, but '${address}' does not use TLS`);
  if (url.pathname === '/') url.pathname = '/v1';
  return url.href;
}

export function gatewayUrls(addresses: string | readonly string[], requiresTls: boolean): readonly string[] {
  const list = typeof addresses === 'string' ? addresses.split(',') : addresses;
  if (list.length === 0) throw invalidArgument('connect: the list of addresses is empty');
  return [...new Set(list.map((address) => gatewayUrl(address.trim(), requiresTls)))];
}
