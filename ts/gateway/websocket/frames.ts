import { isUtf8 } from 'node:buffer';
import { failed, ok, type Result } from '@millrace/common/result';

// Encodes server-to-client WebSocket frames (RFC 6455) and parses Close payloads. Client frames are delimited in
// native/src/net/frame/websocket.rs.

export const opcodes = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

export type Opcode = (typeof opcodes)[keyof typeof opcodes];

/** Close status codes, from RFC 6455 section 7.4.1. */
export const closeCodes = {
  normal: 1000,
  protocolError: 1002,
  none: 1005,
  invalidText: 1007,
  tooBig: 1009,
  tryLater: 1013,
} as const;

const finBit = 0x80;

/** Encodes the header of a frame that carries a complete message. */
export function frameHeader(opcode: Opcode, size: number): Uint8Array {
  if (size < 126) return Uint8Array.of(finBit | opcode, size);
  if (size < 65_536) return Uint8Array.of(finBit | opcode, 126, size >> 8, size & 0xff);
  const header = new Uint8Array(10);
  header[0] = finBit | opcode;
  header[1] = 127;
  const view = new DataView(header.buffer);
  view.setUint32(2, Math.floor(size / 2 ** 32));
  view.setUint32(6, size % 2 ** 32);
  return header;
}

/** Maximum payload size of a control frame. */
const controlPayloadSizeMax = 125;

/** Encodes the payload of a Close frame. A reason that is too long is truncated at a character boundary. */
export function closePayload(code: number, reason: string): Uint8Array {
  const payload = new Uint8Array(controlPayloadSizeMax);
  payload[0] = code >> 8;
  payload[1] = code & 0xff;
  const { written } = new TextEncoder().encodeInto(reason, payload.subarray(2));
  return payload.subarray(0, 2 + written);
}

/**
 * Parses a client's Close payload and returns its status code, or `none` if it has no code. If the payload is invalid (a
 * code that endpoints may not send, a truncated code, or a reason that is not UTF-8), it fails with the code to respond
 * with.
 */
export function readClose(payload: Uint8Array): Result<number, number> {
  const [high, low] = payload;
  if (high === undefined) return ok(closeCodes.none);
  if (low === undefined) return failed(closeCodes.protocolError);
  const code = (high << 8) | low;
  if (!isSendableCode(code)) return failed(closeCodes.protocolError);
  return isUtf8(payload.subarray(2)) ? ok(code) : failed(closeCodes.invalidText);
}

function isSendableCode(code: number): boolean {
  if (code >= 3000) return code < 5000;
  return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014);
}
