import { assert } from '@millrace/common/assert';

// The JavaScript side of the socket ABI. native/src/binding/net_abi.rs describes the layout.

/** Reasons why a connection closed. */
export const closeCodes = [
  'peer-closed',
  'truncated-frame',
  'peer-reset',
  'io',
  'negative-size',
  'too-large',
  'http',
  'tls',
  'framing-violation',
  'idle',
  'slow-frame',
  'out-of-memory',
  'requested',
  'drained',
] as const;

export type CloseCode = (typeof closeCodes)[number];

/** The part of a frame that had arrived when its connection closed. Sizes include the length prefix. */
export interface PartialFrame {
  readonly receivedSize: number;
  /** Undefined if not even the length prefix had arrived. */
  readonly size: number | undefined;
}

/** Reasons for rejecting an incoming connection. */
export const rejectCodes = [
  'too-many-connections',
  'too-many-per-address',
  'io',
  'tls-handshake',
  'tls-timeout',
  'evicted',
] as const;

export type RejectCode = (typeof rejectCodes)[number];

/** Receives the events of a tick. Connection numbers are never reused. */
export interface NetEvents {
  /** `listener` is the index that `listen` returned. On a TLS listener, the handshake is complete. */
  accepted(connection: number, listener: number): void;
  /**
   * A complete frame without its length prefix: `size` bytes at `position` in `memory`. The bytes stay valid until
   * `release(recvBuffer)`, which may be called long before `responded(connection)`. `head` is the first byte of an RFC 6455
   * frame, `handshakeHead` for the HTTP handshake, and otherwise 0.
   */
  frame(connection: number, recvBuffer: number, memory: Uint8Array, position: number, size: number, head: number): void;
  /**
   * A frame of `size` bytes, prefix included, is too large for the pool. Call `grantOversizeBuffer` or
   * `denyOversizeBuffer`, now or later.
   */
  oversizeBufferNeeded(connection: number, bufferId: number, size: number): void;
  /** The oversize buffer is no longer in use, and its bytes can be returned to the budget. */
  oversizeBufferReturned(bufferId: number, size: number): void;
  /** Resume the output that `flush` reported as unfinished. */
  writable(connection: number): void;
  /** The peer has stopped sending. If it only half-closed the connection, in-flight requests can still be responded to. */
  ended(connection: number): void;
  /**
   * The last event of a connection. `errno` is set for code `io` and is otherwise 0. `first` holds the first bytes of
   * malformed input in printable form. `partial` describes an incomplete frame.
   */
  closed(connection: number, code: CloseCode, errno: number, first: string | undefined, partial: PartialFrame | undefined): void;
  rejected(listener: number, code: RejectCode, errno: number): void;
  /**
   * WebSocket only: the input is not a valid RFC 6455 frame, and `first` holds its first bytes. Nothing more is read, and
   * the connection closes once this event has been responded to.
   */
  protocolError?(connection: number, code: CloseCode, first: string | undefined): void;
  /** The socket accepted some of its buffered output, and `unsentSize` bytes remain. */
  drained?(connection: number, unsentSize: number): void;
  /**
   * The last `remainingSize` bytes of a queued file region can no longer be sent from the file. Nothing more is sent until
   * `resumeInterruptedSend` supplies them.
   */
  sendInterrupted?(connection: number, remainingSize: number): void;
}

/** The `head` value of the HTTP request that precedes all frames of a WebSocket. */
export const handshakeHead = 256;

export const netHeaderWords = 6;
export const netEventWords = 7;

export const postKind = { part: 1, filePart: 2 } as const;

export const commands = {
  release: 1,
  responded: 2,
  close: 3,
  abort: 4,
  denyOversizeBuffer: 5,
  drain: 6,
  stopListening: 7,
} as const;

/**
 * The commands that report what JavaScript has in flight for a connection: nothing, only requests that complete as soon as
 * the log responds, or anything else.
 */
export const slowPathStates = { idle: 8, producing: 9, busy: 10 } as const;
export type SlowPathState = keyof typeof slowPathStates;

/** A growable table of fixed-width numeric rows, passed to native code in one call. */
export class Rows {
  readonly #width: number;
  words: Float64Array;
  count = 0;

  constructor(width: number) {
    this.#width = width;
    this.words = new Float64Array(64 * width);
  }

  /** Appends a row and returns its start index in `words`. */
  add(): number {
    const at = this.count * this.#width;
    if (at === this.words.length) {
      const larger = new Float64Array(at * 2);
      larger.set(this.words);
      this.words = larger;
    }
    this.count++;
    return at;
  }
}

export function closeCode(index: number): CloseCode {
  const code = closeCodes[index];
  assert(code !== undefined, `unknown close code ${index}`);
  return code;
}

export function rejectCode(index: number): RejectCode {
  const code = rejectCodes[index];
  assert(code !== undefined, `unknown connection rejection code ${index}`);
  return code;
}

/** Decodes the partial frame of a `closed` event. Undefined if the connection closed between frames. */
export function partialFrame(receivedSize: number, size: number): PartialFrame | undefined {
  return receivedSize === 0 ? undefined : { receivedSize, size: size === 0 ? undefined : size };
}

/** Whether the code means malformed input, in which case its first bytes are kept for the log line. */
export function isMalformed(code: CloseCode): boolean {
  return code === 'negative-size' || code === 'too-large' || code === 'http' || code === 'tls' || code === 'framing-violation';
}
