// UTF-8 decoding that matches Kafka's: invalid sequences become U+FFFD, and a byte order mark is kept as an ordinary character.

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** Above this length, calling TextDecoder is cheaper than a loop. */
const shortMax = 48;

export function decodeUtf8(bytes: Uint8Array, from: number, end: number): string {
  if (end - from > shortMax) return decode(bytes, from, end);
  // Appending one character at a time would build a tree of strings, which takes 32 bytes of heap for each character.
  const codes = new Array<number>(end - from);
  for (let at = from; at < end; at++) {
    const byte = bytes[at] as number;
    if (byte >= 0x80) return decode(bytes, from, end);
    codes[at - from] = byte;
  }
  return String.fromCharCode(...codes);
}

// Decode a copy, because TextDecoder may reject views on a SharedArrayBuffer.
function decode(bytes: Uint8Array, from: number, end: number): string {
  return decoder.decode(bytes.slice(from, end));
}

/**
 * Returns the encoded size of an ASCII string, or undefined if the string is not ASCII and must be encoded to find its
 * size.
 */
export function asciiSize(text: string): number | undefined {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) >= 0x80) return undefined;
  return text.length;
}

export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}
