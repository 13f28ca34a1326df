import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { WebSocket } from 'ws';
import type { SslOptions } from '../core/connection/ssl.js';
import { type Dial, subprotocol } from '../core/connection/transport.js';
import { invalidArgument } from '../core/errors.js';

/** Larger than any push from a server that respects its own limits. */
const messageSizeMax = 256 * 1024 * 1024;
const handshakeTimeoutMs = 10_000;

export const dial: Dial = (url, events) => open(url, events, {});

/** Parses the certificates once, so that an unusable one fails `connect` instead of every attempt. */
export function dialWithSsl({ servername, ...certificates }: SslOptions): Dial {
  // Node ignores an authority that it cannot parse.
  if ([certificates.ca ?? []].flat().some((pem) => !Buffer.from(pem).includes('-----BEGIN')))
    throw invalidArgument('connect: ssl.ca must be the contents of a PEM file, not its path');
  try {
    const tlsOptions = {
      ...(servername && { servername }),
      secureContext: createSecureContext(certificates as SecureContextOptions),
    };
    return (url, events) => open(url, events, tlsOptions);
  } catch (error) {
    throw invalidArgument(`connect: cannot use the certificates in ssl: ${(error as Error).message}`);
  }
}

/**
 * Uses the `ws` package because Node 20 has no built-in WebSocket. Per-message compression is off, since producers already
 * compress batches if they want to.
 */
function open(url: string, events: Parameters<Dial>[1], tlsOptions: object): ReturnType<Dial> {
  const socket = new WebSocket(url, subprotocol, {
    ...tlsOptions,
    perMessageDeflate: false,
    maxPayload: messageSizeMax,
    handshakeTimeout: handshakeTimeoutMs,
  });
  let failure = '';
  socket.on('open', () => events.onOpen());
  // Pass a plain Uint8Array. Views over a Buffer cost more, and values should have the same type in every runtime.
  socket.on('message', (bytes: Buffer) => events.onMessage(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure = (error.message || (error.code ?? error.name)) + adviceFor(error.code ?? '');
  });
  socket.on('close', (code, reason) => events.onClose({ code, reason: reason.toString() || failure }));
  return {
    send: (bytes) => socket.send(bytes, { binary: true }),
    close: (code, reason) => {
      socket.removeAllListeners();
      // Closing a socket that is still connecting emits an error, which must not go unhandled.
      socket.on('error', () => undefined);
      socket.close(code, reason);
      const terminateTimer = setTimeout(() => socket.terminate(), closeTimeoutMs);
      terminateTimer.unref();
      socket.on('close', () => clearTimeout(terminateTimer));
    },
  };
}

const closeTimeoutMs = 2_000;

/** Explains the errors that a wrong address or a missing TLS option causes. */
function adviceFor(code: string): string {
  if (code.startsWith('HPE_')) return ' (the port does not speak plain HTTP; use wss:// if it has TLS)';
  if (/SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code)) return " (pass the node's certificate authority as ssl: { ca })";
  return '';
}
