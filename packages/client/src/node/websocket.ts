import type { Socket } from 'node:net';
import { rejectedHeader } from '@millrace/protocol/errors';
import { protocolsWith } from '@millrace/protocol/websocket';
import { WebSocket } from 'ws';
import { checkSslOptions, type SslOptions } from '../core/connection/ssl.js';
import { type CloseInfo, type Dial, refusal } from '../core/connection/transport.js';
import { largeMessageSizeMin, maskedFrameOf } from './masked-frame.js';
import { adviceFor, tlsOptionsOf } from './tls.js';

/** Larger than any push from a server that respects its own limits. */
const messageSizeMax = 256 * 1024 * 1024;
const handshakeTimeoutMs = 10_000;

export const dial: Dial = (url, events, hello) => open(url, events, hello, {});

export function dialWithSsl(ssl: SslOptions): Dial {
  checkSslOptions(ssl);
  const tlsOptions = tlsOptionsOf(ssl);
  return (url, events, hello) => open(url, events, hello, tlsOptions);
}

/**
 * Uses the `ws` package because Node's built-in WebSocket does not give access to its socket. Per-message compression is off, since producers already
 * compress batches if they want to.
 */
function open(url: string, events: Parameters<Dial>[1], hello: Uint8Array | undefined, tlsOptions: object): ReturnType<Dial> {
  const socket = new WebSocket(url, protocolsWith(hello), {
    ...tlsOptions,
    perMessageDeflate: false,
    maxPayload: messageSizeMax,
    handshakeTimeout: handshakeTimeoutMs,
  });
  let failure = '';
  let stream: Socket | undefined;
  socket.on('upgrade', (response) => {
    // Bun and Deno imitate `ws` and node:http, and the response's socket is not the connection.
    if (!('bun' in process.versions || 'deno' in process.versions)) stream = response.socket;
  });
  let refused: CloseInfo | undefined;
  socket.on('unexpected-response', (_, response) => {
    const { statusCode = 0, headers } = response;
    const end = (text: string) => {
      refused ??= refusal(url, statusCode, text, rejectedHeader in headers);
      socket.terminate();
    };
    if (!headers['content-type']?.startsWith('text/plain')) return end('');
    // A node's explanation is one line, which arrives in one piece.
    response.setEncoding('utf8').once('data', end);
    response.on('error', () => end('')).on('end', () => end(''));
  });
  socket.on('open', () => events.onOpen());
  // Pass a plain Uint8Array. Views over a Buffer cost more, and values should have the same type in every runtime.
  socket.on('message', (bytes: Buffer) => events.onMessage(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure = (error.message || (error.code ?? error.name)) + adviceFor(error.code ?? '');
  });
  socket.on('close', (code, reason) => events.onClose(refused ?? { code, reason: reason.toString() || failure }));
  return {
    hasSentHello: hello !== undefined,
    send: (bytes) => {
      // Without compression `ws` queues nothing, so a frame that bypasses it keeps its place.
      const isLarge = bytes.length >= largeMessageSizeMin;
      if (isLarge && stream !== undefined && socket.readyState === WebSocket.OPEN) stream.write(maskedFrameOf(bytes));
      else socket.send(bytes, { binary: true });
    },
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
