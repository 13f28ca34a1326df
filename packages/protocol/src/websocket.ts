// Builds and parses the Sec-WebSocket-Protocol header of the HTTP request that opens a WebSocket. The SDK calls `protocolsWith`,
// and the broker calls `helloIn`.
//
// A client's first message is Hello, which has its protocol version and credentials. Sending it in the upgrade request saves a
// round trip, and this is the only header that a browser lets a page set. The header then has two values: `millrace.v1,
// millrace.hello.BASE64URL`. The server selects the first, and never echoes the second.

export const subprotocol = 'millrace.v1';

const helloPrefix = 'millrace.hello.';

/**
 * The largest Hello that may go in the header, in bytes. Its base64 takes 2 KiB. Proxies and the server limit a request head to 8
 * KiB, which must also hold the page's cookies.
 */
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
