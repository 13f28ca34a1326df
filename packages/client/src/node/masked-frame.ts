import { randomFillSync } from 'node:crypto';

// A faster way to send large messages, such as produce requests, from Node. A WebSocket client must XOR every payload with a
// random four-byte key (masking). For messages of 64 KiB or more, websocket.ts builds the frame here and writes it straight to
// the socket, bypassing the `ws` package.

/** From this size on, a frame's length has eight bytes. */
export const largeMessageSizeMin = 2 ** 16;

/** Two bytes of padding before the 14 bytes of header align the masking key and the payload to four bytes. */
const layout = { frame: 2, length: 4, key: 12, payload: 16 };
const finalBinaryFrame = 0x82;
const maskedWithLongLength = 0xff;

/** Encodes a large message as a client's WebSocket frame (RFC 6455). It masks four bytes at a time, where `ws` masks one. */
export function maskedFrameOf(message: Uint8Array): Uint8Array {
  const end = layout.payload + message.length;
  const bytes = Buffer.allocUnsafeSlow(4 * Math.ceil(end / 4));
  bytes.set([finalBinaryFrame, maskedWithLongLength], layout.frame);
  bytes.writeBigUInt64BE(BigInt(message.length), layout.length);
  randomFillSync(bytes, layout.key, 4);
  bytes.set(message, layout.payload);
  const [key = 0] = new Int32Array(bytes.buffer, layout.key, 1);
  xorWords(new Int32Array(bytes.buffer, layout.payload), key);
  return bytes.subarray(layout.frame, end);
}

function xorWords(words: Int32Array, key: number): void {
  for (let index = 0; index < words.length; index++) words[index] = (words[index] as number) ^ key;
}
