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
  close(code: number, reason: string): void;
}

export type Dial = (url: string, events: TransportEvents, hello?: Uint8Array) => Transport;

/** A connection-level error closes the WebSocket with this base plus its ErrorCode. */
export const closeCodeBase = 4000;
export const closedNormally = 1000;

/** Node uses the generated protobuf code, which is faster. Browsers interpret a table, which is smaller. */
export interface MessageCodec {
  readonly encode: typeof encodeClientMessage;
  readonly decode: typeof decodeServerMessage;
}
