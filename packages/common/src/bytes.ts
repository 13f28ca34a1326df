// Helpers for byte arrays.

/// <reference types="node" />

/** Concatenates the parts into a new buffer. */
export function concatBytes(parts: readonly ArrayLike<number>[]): Uint8Array<ArrayBuffer> {
  const result = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    result.set(part, at);
    at += part.length;
  }
  return result;
}

/** Returns a Buffer that shares its memory with `bytes`. Browsers have no Buffer. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Decodes base64, padded or not, and returns `undefined` if the text is invalid. Node silently skips invalid characters, so
 * the result is re-encoded and compared.
 */
export function decodeBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64');
  const reencoded = bytes.toString('base64');
  return text === reencoded || text === reencoded.replace(/==?$/, '') ? new Uint8Array(bytes) : undefined;
}

export const latin1Bytes = (text: string) => new Uint8Array(text.length).map((_, index) => text.charCodeAt(index));

export function latin1Of(bytes: Uint8Array): string {
  if (bytes.length <= 4096) return Reflect.apply(String.fromCharCode, undefined, bytes);
  return latin1Of(bytes.subarray(0, bytes.length >>> 1)) + latin1Of(bytes.subarray(bytes.length >>> 1));
}
