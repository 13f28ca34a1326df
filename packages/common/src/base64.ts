/**
 * Decodes base64, padded or not, and returns `undefined` if the text is invalid. Node silently skips invalid characters, so
 * the result is re-encoded and compared.
 */
export function decodeBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64');
  const reencoded = bytes.toString('base64');
  return text === reencoded || text === reencoded.replace(/==?$/, '') ? new Uint8Array(bytes) : undefined;
}
