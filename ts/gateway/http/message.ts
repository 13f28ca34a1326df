import type { Result } from '@millrace/common/result';
import type { ClientTransport } from '../../model/config/listeners.js';

/** An HTTP request whose body has been fully received. */
export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  /** Returns a header by its lower-case name, or an empty string if it is absent. */
  header(name: string): string;
  readonly body: Uint8Array;
  readonly transport: ClientTransport;
  /** Whether the connection has closed, so that no response can be sent. */
  readonly isAbandoned?: () => boolean;
  /** Called when the sender turns out to be a user, and not an untrusted client (client-pool.ts). */
  readonly onUser?: () => void;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string;
  readonly closesConnection?: boolean;
  /** Bytes of the log that a filter scanned. The read quota is charged with this or the body's size, whichever is larger. */
  readonly scannedSize?: number;
}

/** Implemented with uWebSockets.js and with node:http. */
export interface HttpServer {
  /** Starts listening on the relay's Unix socket, or returns an error message. */
  listen(): Promise<Result<void, string>>;

  /** Closes all connections. */
  close(): void;
}

/** Whether a comma-separated header value contains the token `wanted`, ignoring case. */
export function hasToken(list: string, wanted: string): boolean {
  return list.split(',').some((name) => name.trim().toLowerCase() === wanted);
}

/** Whether this is a WebSocket upgrade request, valid or not. */
export function isHandshake(method: string, target: string, upgrade: string): boolean {
  return method === 'GET' && target === '/v1' && hasToken(upgrade, 'websocket');
}
