import type { decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';

// The minimal WebSocket interface that each runtime implements. No callback is called before `dial` returns. `onClose` is
// called exactly once and last, whichever side closed the socket.

export interface CloseInfo {
  /** The WebSocket close code. 1006 if there was no closing handshake. */
  readonly code: number;
  readonly reason: string;
  /** Set if the node does not accept this client as configured. `reason` then says what to change. */
  readonly isRejected?: boolean;
}

export interface TransportEvents {
  onOpen(): void;
  /** The callee takes ownership of the bytes. */
  onMessage(bytes: Uint8Array): void;
  onClose(closed: CloseInfo): void;
}

export interface Transport {
  /** Set if the upgrade request carries the Hello that `dial` was given. Otherwise the caller sends it after `onOpen`. */
  readonly hasSentHello?: boolean;
  /** The caller must not modify the bytes afterwards. */
  send(bytes: Uint8Array): void;
  /** May also be called after `onClose`. */
  close(code: number, reason: string): void;
}

export type Dial = (url: string, events: TransportEvents, hello?: Uint8Array) => Transport;

/** A connection-level error closes the WebSocket with this base plus its ErrorCode. */
export const closeCodeBase = 4000;
export const closedNormally = 1000;

/**
 * Explains an HTTP response that came in place of a WebSocket. `text` is its body, if that is plain text. `isRejected` is set if
 * it has the header with which a node rejects a Host or an Origin.
 */
export function refusal(url: string, status: number, text: string, isRejected: boolean): CloseInfo {
  const own = text.trim().slice(0, 1_000);
  if (isRejected) return { code: 1006, reason: own, isRejected };
  const isWrongPath = status < 400 || status === 404 || status === 405;
  const advice = isWrongPath
    ? 'no gateway is at this path; check the address, and that a proxy removes its prefix before it passes on the request'
    : own || (status > 501 ? 'the proxy cannot reach a node' : 'a proxy has refused the request');
  return { code: 1006, reason: `${url} responded with HTTP ${status}: ${advice}` };
}

/** Node uses the generated protobuf code, which is faster. Browsers interpret a table, which is smaller. */
export interface MessageCodec {
  readonly encode: typeof encodeClientMessage;
  readonly decode: typeof decodeServerMessage;
}
