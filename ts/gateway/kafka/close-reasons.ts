import { type CloseCode, type PartialFrame, closeCodes as reasons } from '../../native/net-abi.js';

// The reasons for closing a Kafka connection, and their log messages.

/** Reasons for rejecting a connection when it is accepted. */
export { rejectCodes } from '../../native/net-abi.js';
export type { CloseCode, PartialFrame };

/** Kafka framing has no `framing-violation` (framing violation), because any four bytes are a size prefix. */
export const closeCodes: readonly CloseCode[] = reasons.filter((code) => code !== 'framing-violation');

/** Reasons for which the broker closes a connection. The socket layer only knows that a close was requested. */
const brokerCloseReasons = ['stalled', 'memory', 'protocol', 'rejected', 'login-timeout', 'session-ended'] as const;
export type BrokerCloseReason = (typeof brokerCloseReasons)[number];

/** The values of the `reason` metric label. */
export type CloseReason = CloseCode | BrokerCloseReason;
export const closeReasons: readonly CloseReason[] = [...closeCodes, ...brokerCloseReasons];

/** Closes requested by the broker. The code that requested one has already logged the reason. */
const brokerCloseCodes: ReadonlySet<CloseCode> = new Set(['requested', 'drained']);
/**
 * Normal ways for a client to disconnect between requests. In the middle of a request, they indicate a broken client or
 * network and are logged.
 */
const clientCloseCodes: ReadonlySet<CloseCode> = new Set(['peer-closed', 'peer-reset', 'idle']);

/** Whether the close is routine and need not be logged. */
export function isRoutineClose(code: CloseCode, partial: PartialFrame | undefined): boolean {
  return brokerCloseCodes.has(code) || (clientCloseCodes.has(code) && partial === undefined);
}

const messages: Readonly<Partial<Record<CloseCode, string>>> = {
  'truncated-frame': 'client disconnected in the middle of a request',
  'peer-reset': 'connection reset in the middle of a request',
  idle: 'idle timeout in the middle of a request',
  'negative-size': 'negative request size; the client is not using the Kafka protocol',
  'too-large': 'request exceeds the maximum request size',
  http: 'received HTTP on the Kafka port; use the gateway port',
  tls: 'received a TLS handshake on a plaintext listener',
  'slow-frame': 'request arrived too slowly while other connections were waiting for receive memory',
  'out-of-memory': 'not enough memory to receive the request',
};

export interface CloseInfo {
  readonly code: CloseCode;
  readonly errno: number;
  readonly first: string | undefined;
  readonly partial: PartialFrame | undefined;
}

/** Formats a close reason for the log, including the first bytes received or how much of the request had arrived. */
export function describeClose({ code, errno, first, partial }: CloseInfo): string {
  const message = messages[code] ?? `${code} ${errno}`;
  if (first !== undefined) return `${message} (first bytes: ${JSON.stringify(first)})`;
  return partial === undefined ? message : `${message} (${describePartialFrame(partial)})`;
}

/** For a SASL connection that has not logged in. Its bytes may be a password, unless they are HTTP or a TLS handshake. */
export function describeCloseBeforeLogin(close: CloseInfo): string {
  if (close.code === 'too-large') return 'request exceeds sasl.server.max.receive.size before the login';
  return describeClose(close.code === 'http' || close.code === 'tls' ? close : { ...close, first: undefined });
}

function describePartialFrame({ receivedSize, size }: PartialFrame): string {
  return size === undefined ? `${receivedSize} bytes received` : `${receivedSize} of ${size} bytes received`;
}
