// Tells the HTTP server which client is behind a relayed connection (decision 0080).
//
// The relay starts each connection with a PROXY protocol header, which is the only per-connection state that uWebSockets.js
// reveals for a Unix socket. The header holds a random token in place of an address, and the token leads to the client.

import { randomBytes } from 'node:crypto';
import type { ClientTransport } from '../../model/config/listeners.js';

/** The signature, version 2 with the PROXY command, TCP over IPv6, and the 36 bytes of two addresses and two ports. */
const headerStart = Buffer.from('0d0a0d0a000d0a515549540a21210024', 'hex');
const tokenSize = 16;
export const relayHeaderSize = headerStart.length + 36;

/** The token is the header's source address. */
export function tokenIn(header: Uint8Array): Uint8Array {
  return header.subarray(headerStart.length, headerStart.length + tokenSize);
}

export interface RelayedClient {
  readonly transport: ClientTransport;
  /** Stops relaying the client's input for good. Responses are still relayed. */
  readonly stopReading: () => void;
  /** How many bytes of responses the relay has read from the server. */
  readonly responsesSize: () => number;
  /** With security on, called when a request starts, and again if its sender turns out to be a user. */
  readonly onSender?: (sender: ClientTransport, isUser: boolean) => void;
}

/** The clients of one thread's relayed connections. */
export class RelayedClients {
  readonly #byToken = new Map<string, RelayedClient>();

  /** Returns the header that starts the client's relayed connection. Pass it to `remove` when that connection closes. */
  add(client: RelayedClient): Uint8Array {
    const header = Buffer.concat([headerStart, randomBytes(tokenSize)], relayHeaderSize);
    this.#byToken.set(tokenText(tokenIn(header)), client);
    return header;
  }

  remove(header: Uint8Array): void {
    this.#byToken.delete(tokenText(tokenIn(header)));
  }

  find(token: Uint8Array): RelayedClient | undefined {
    return this.#byToken.get(tokenText(token));
  }
}

const tokenText = (token: Uint8Array) => Buffer.from(token).toString('latin1');
