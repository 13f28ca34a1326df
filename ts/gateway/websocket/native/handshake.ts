import { hash } from 'node:crypto';
import { rejectedHeader } from '@millrace/protocol/errors';
import { helloIn, subprotocol } from '@millrace/protocol/websocket';
import type { ClientTransport } from '../../../model/config/listeners.js';
import type { RequestHead } from '../../../native/generated/addon.js';
import type { CloseCode } from '../../../native/net-abi.js';
import type { Rejection } from '../../http/admission.js';
import { hasToken, isHandshake } from '../../http/message.js';
import { tooManyFromAddress } from '../../sockets/client-addresses.js';
import { checkUpgrade, type UpgradeRejection, type WebSocketListenerPorts } from '../listener.js';

// The WebSocket opening handshake (RFC 6455, section 4.2). Decides from a connection's first request whether to upgrade it,
// reject it or relay it as plain HTTP.

export type HandshakeOutcome =
  /** Not a WebSocket upgrade. Relay the connection to the HTTP server. */
  { readonly do: 'forward' } | Upgrade | HandshakeRejection;

/** Send the response to complete the upgrade. */
export interface Upgrade {
  readonly do: 'accept';
  readonly response: string;
  readonly client: ClientTransport;
  /** The connection's first message, if the request carries it. */
  readonly hello: Uint8Array | undefined;
}

/** A rejected handshake. Send the response and close the connection. */
export interface HandshakeRejection {
  readonly do: 'reject';
  readonly response: string;
  readonly rejection: Omit<Rejection, 'address'>;
  /** The client's address from X-Forwarded-For. Set only if the request came through a trusted proxy. */
  readonly address?: string | undefined;
}

/** The GUID that is hashed with the client's key to compute Sec-WebSocket-Accept (section 1.3). */
const acceptGuid = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
/** Sixteen bytes in base64. */
const keyPattern = /^[A-Za-z0-9+/]{21}[AQgw]==$/;
const version = '13';

export function evaluateHandshake(
  head: RequestHead | undefined,
  transport: ClientTransport,
  ports: WebSocketListenerPorts,
): HandshakeOutcome {
  if (head === undefined) return reject('400 Bad Request', 'not a valid HTTP/1.1 request');
  const header = (name: string) => headerOf(head, name);
  const [target = ''] = head.target.split('?');
  if (!isHandshake(head.method, target, header('upgrade'))) return { do: 'forward' };
  if (!hasToken(header('connection'), 'upgrade')) return reject('400 Bad Request', 'the Connection header must include Upgrade');
  if (header('sec-websocket-version') !== version) {
    return reject(
      '426 Upgrade Required',
      `only WebSocket version ${version} is supported`,
      `sec-websocket-version: ${version}\r\n`,
    );
  }
  const key = header('sec-websocket-key');
  if (!keyPattern.test(key)) return reject('400 Bad Request', 'Sec-WebSocket-Key is missing or invalid');
  const client = ports.addresses.clientOf(transport, header);
  const rejection = checkUpgrade(header, client, ports);
  if (rejection !== undefined) return rejectUpgrade(rejection, client);
  const encoded = helloIn(header('sec-websocket-protocol'));
  const hello = encoded === undefined ? undefined : Buffer.from(encoded, 'base64url');
  return { do: 'accept', response: upgradeResponse(key), client, hello };
}

export function rejectUpgrade({ status, reason, by }: UpgradeRejection, client: ClientTransport): HandshakeRejection {
  const headers = by === 'host' || by === 'origin' ? `${rejectedHeader}: ${by}\r\n` : '';
  return { ...reject(status, reason, headers, by), address: client.isForwarded && client.host };
}

/** The rejection for data that is not an HTTP request head, or for a head that is too large. */
export function rejectMalformed(code: CloseCode): HandshakeRejection {
  if (code === 'too-large') return reject('431 Request Header Fields Too Large', 'the request head exceeds 8 KiB');
  return reject('400 Bad Request', 'not a valid HTTP/1.1 request');
}

/** The rejection for a plain HTTP connection when the connection limit has been reached. */
export const tooManyHttpConnections = reject('503 Service Unavailable', 'too many HTTP connections', '', 'too-many-connections');
export const tooManyHttpFromAddress = reject('503 Service Unavailable', tooManyFromAddress.reason, '', tooManyFromAddress.by);

/** Returns a header's value. Repeated headers are joined into one comma-separated list. */
function headerOf({ headers }: RequestHead, name: string): string {
  const values: string[] = [];
  for (let at = 0; at < headers.length; at += 2) if (headers[at] === name) values.push(headers[at + 1] ?? '');
  return values.join(', ');
}

function upgradeResponse(key: string): string {
  const accept = hash('sha1', `${key}${acceptGuid}`, 'base64');
  const lines = [
    'HTTP/1.1 101 Switching Protocols',
    'upgrade: websocket',
    'connection: Upgrade',
    `sec-websocket-accept: ${accept}`,
    `sec-websocket-protocol: ${subprotocol}`,
  ];
  return `${lines.join('\r\n')}\r\n\r\n`;
}

function reject(status: string, reason: string, headers = '', by: Rejection['by'] = 'protocol'): HandshakeRejection {
  const text = `${reason}\n`;
  const retryAfter = status.startsWith('503') ? 'retry-after: 1\r\n' : '';
  const plain = `content-type: text/plain; charset=utf-8\r\ncontent-length: ${Buffer.byteLength(text)}\r\nconnection: close\r\n`;
  return {
    do: 'reject',
    response: `HTTP/1.1 ${status}\r\n${headers}${retryAfter}${plain}\r\n${text}`,
    rejection: { by, reason },
  };
}
