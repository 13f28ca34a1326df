import { formatAddress } from '@millrace/common/quantities';
import type { ClientTransport, ListenerKind } from '../../model/config/listeners.js';
import type { AdmissionResult } from '../http/admission.js';
import type { HttpRequest, HttpResponse } from '../http/message.js';
import type { TokenBucket } from '../quotas/token-bucket.js';
import type { ReceiveBuffer } from '../requests/queue.js';
import type { GatewayListenerSettings } from '../settings.js';
import type { ClientAddresses } from '../sockets/client-addresses.js';
import type { Socket } from './connection.js';
import type { AppendResult } from './messages/produce.js';

export const path = '/v1';
export const subprotocol = 'millrace.v1';

/** The settings and callbacks that a listener needs from the gateway. */
export interface WebSocketListenerPorts {
  readonly listeners: readonly GatewayListenerSettings[];
  /** A larger message closes its connection without an error message, and no memory is allocated for it. */
  readonly messageSizeMax: number;
  /** The same limit for a client that has not logged in. `undefined` if security is off. */
  readonly helloSizeMax?: number | undefined;
  /**
   * Transport idle timeout for a connection that neither sends nor reads. It also applies to one that does not read its
   * Close frame.
   */
  readonly idleMsMax: number;
  readonly bodySizeMax: number;
  /** Memory budget for all HTTP request bodies being received. Responses being sent have a separate budget of the same size. */
  readonly bodiesSizeMax: number;
  admit(host: string, origin: string, listener: ListenerKind): AdmissionResult;
  /**
   * Counts a client against the connection limits, or returns the reason to reject it. After a success the caller must call `open`.
   * Checking and counting are one step, because other threads take from the same limits.
   */
  enter(client: ClientTransport): UpgradeRejection | undefined;
  /** Registers a connection that `enter` has counted. Returns `undefined` if its address opens connections too quickly. */
  open(socket: Socket): SocketEvents | undefined;
  readonly addresses: Pick<ClientAddresses, 'clientOf' | 'enterForwarded' | 'leaveForwarded' | 'limiterOf'>;
  serve(request: HttpRequest): HttpResponse | Promise<HttpResponse>;
  /** Called when a body has become large. Resolves with the response if the request will be rejected whatever its body is. */
  screen?(head: Omit<HttpRequest, 'body'>): Promise<HttpResponse | undefined>;
  /** The client's `quota.request.element.rate`, by its address. Rejected HTTP bodies are charged to it. */
  elementQuotaOf(client: ClientTransport): Pick<TokenBucket, 'charge' | 'debtMs'>;
  rejected(rejection: Rejection): void;
  /** Counts a rejection that the caller logs itself. */
  countRejection(by: Rejection['by']): void;
  /** Called on an exception in a handshake or an HTTP request. The caller closes the connection. */
  onException(error: unknown, address: string | undefined): void;
  /** Called on an internal error in any other callback. The process must not continue. */
  onFault(error: unknown): void;
}

export interface SocketEvents {
  /** The name that the client sent in Hello. Absent until then. */
  readonly client?: string | undefined;
  /** Such as `User:alice`. Absent until Hello has been accepted. */
  readonly principalName?: string | undefined;
  /** The subject of the client's token, if it has one. */
  readonly subject?: string | undefined;
  /** `bytes` stays valid until `buffer` is released, or only during this call if there is no `buffer`. */
  onMessage(bytes: Uint8Array, isBinary: boolean, buffer?: ReceiveBuffer): void;
  /** Calls back once the messages so far have been handled. */
  afterMessages(callback: () => void): void;
  /** Called when the socket has accepted some buffered data. */
  onDrain(): void;
  /** Called when the socket did not accept all of a write. */
  onFull(): void;
  /** Called when the socket did not accept all of what the fast path sent. */
  onFastPathBacklog(): void;
  /** Called just before the transport closes the connection with this code because of a frame-level error. */
  onTransportClose(code: number): void;
  onClosed(): void;
  /** Called when the fast path has rejected some or all batches of a produce request. */
  onFastPathRejection(requestId: number, results: readonly AppendResult[]): void;
}

/** Reasons for rejecting a connection or HTTP request. `protocol` means that the client uses an unsupported protocol. */
export const rejectionKinds = [
  'host',
  'origin',
  'protocol',
  'too-many-connections',
  'too-many-per-address',
  'io',
  'tls-handshake',
  'tls-timeout',
] as const;

export interface Rejection {
  readonly by: (typeof rejectionKinds)[number];
  readonly reason: string;
  /** The client's address, if known. */
  readonly address: string | undefined;
}

/** The error message for a failure to listen. */
export function listenErrorMessage(wanted: GatewayListenerSettings): string {
  return `${formatAddress(wanted)} is in use or is not an address of this machine; choose another with --${wanted.isAdmin ? 'admin-' : ''}gateway`;
}

/** Whether a comma-separated header value contains the token `wanted`, ignoring case. */
export function hasToken(list: string, wanted: string): boolean {
  return list.split(',').some((name) => name.trim().toLowerCase() === wanted);
}

/** Whether this is a WebSocket upgrade request, valid or not. */
export function isHandshake(method: string, target: string, upgrade: string): boolean {
  return method === 'GET' && target === path && hasToken(upgrade, 'websocket');
}

export interface UpgradeRejection extends Omit<Rejection, 'address'> {
  readonly status: string;
}

/** Returns the reason to reject a WebSocket upgrade, if any. `header` returns an empty string for an absent header. */
export function checkUpgrade(
  header: (name: string) => string,
  client: ClientTransport,
  ports: WebSocketListenerPorts,
): UpgradeRejection | undefined {
  const verdict = ports.admit(header('host'), header('origin'), client);
  if (!verdict.isAdmitted) return { status: '403 Forbidden', by: verdict.by, reason: verdict.reason };
  const offered = header('sec-websocket-protocol').split(',');
  if (!offered.some((name) => name.trim() === subprotocol)) {
    return { status: '400 Bad Request', by: 'protocol', reason: `the WebSocket subprotocol must be ${subprotocol}` };
  }
  return undefined;
}
