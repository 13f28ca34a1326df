// The interfaces between the WebSocket transport (native/server.ts), which handles sockets and frames, and the rest of the
// gateway, which handles messages. It also has the checks of Host, Origin and subprotocol that an upgrade request must pass.
// Hello is the first message of a connection, with which the client logs in.

import { formatAddress } from '@millrace/common/quantities';
import { subprotocol } from '@millrace/protocol/websocket';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { Rejection } from '../http/admission.js';
import type { HttpServerPorts } from '../http/server.js';
import type { ReceiveBuffer } from '../requests/queue.js';
import type { GatewayListenerSettings } from '../settings.js';
import type { Socket } from './connection.js';
import type { AppendResult } from './messages/produce.js';

/** The settings and callbacks that a listener needs from the gateway. */
export interface WebSocketListenerPorts extends HttpServerPorts {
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
  /**
   * Counts a client against the limit of its address, or returns the reason to reject it. After a success the caller must call
   * `open`. Checking and counting are one step, because other threads take from the same limits.
   */
  enter(client: ClientTransport): UpgradeRejection | undefined;
  /** Registers a connection that `enter` has counted. Returns `undefined` if its address opens connections too quickly. */
  open(socket: Socket): SocketEvents | undefined;
  /** Counts a rejection that the caller logs itself. */
  countRejection(by: Rejection['by']): void;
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
  /** Called for a control frame or a fragment. */
  onUndelayed?(size: number): void;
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

/** The error message for a failure to listen. */
export function listenErrorMessage(wanted: GatewayListenerSettings): string {
  return `${formatAddress(wanted)} is in use or is not an address of this machine; choose another with --${wanted.isAdmin ? 'admin-' : ''}gateway`;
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
