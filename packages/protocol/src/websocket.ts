// The values of the Sec-WebSocket-Protocol header, which is the only header that a browser lets a page set. A client may put its
// Hello message in a second value, which saves a round trip. The server selects `subprotocol` and never echoes the other.

export const subprotocol = 'millrace.v1';

const helloPrefix = 'millrace.hello.';

/** Its base64 takes 2 KiB. Proxies and the server limit a request head to 8 KiB, which must also hold the page's cookies. */
export const upgradeHelloSizeMax = 1536;

export function protocolsWith(hello: Uint8Array | undefined): string[] {
  if (hello === undefined) return [subprotocol];
  const base64 = btoa(String.fromCharCode(...hello));
  return [subprotocol, helloPrefix + base64.replace(/=/g, '').replace(/\+/g, '-').replace(/\//g, '_')];
}

/** Returns the base64url of the Hello in a header, if it has one. */
export function helloIn(header: string): string | undefined {
  const protocols = header.split(',').map((value) => value.trim());
  return protocols.find((value) => value.startsWith(helloPrefix))?.slice(helloPrefix.length);
}
