import { indentJson, tryParseJson } from '@millrace/common/json';

/** The ways to show or enter the bytes of a key or value, with their labels. */
export const encodings = [
  ['text', 'Text'],
  ['json', 'JSON'],
  ['hex', 'Hex'],
] as const;
export type Encoding = (typeof encodings)[number][0];

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder('utf-8', { ignoreBOM: true });

/** Decodes UTF-8, or returns undefined if the bytes are invalid. */
export function utf8(bytes: Uint8Array): string | undefined {
  try {
    return strict.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Decodes UTF-8, replacing invalid sequences with U+FFFD. */
export function text(bytes: Uint8Array): string {
  return lenient.decode(bytes);
}

/**
 * Pretty-prints the bytes if they are a JSON object, array or string, and returns undefined otherwise. A bare number reads
 * better as plain text.
 */
export function json(bytes: Uint8Array): string | undefined {
  const source = utf8(bytes);
  const isJson = source !== undefined && /^\s*[[{"]/.test(source) && tryParseJson(source) !== undefined;
  return isJson ? indentJson(source) : undefined;
}

const perLine = 16;
const hexOf = (value: number, digits: number) => value.toString(16).padStart(digits, '0');

/** Formats a hex dump: offset, sixteen bytes and their ASCII form. */
export function hex(bytes: Uint8Array, linesMax = 1024): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length && lines.length < linesMax; at += perLine) {
    const line = [...bytes.subarray(at, at + perLine)];
    const digits = line.map((byte) => hexOf(byte, 2)).join(' ');
    const ascii = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${hexOf(at, 8)}  ${digits.padEnd(perLine * 3)} ${ascii}`);
  }
  const rest = bytes.length - linesMax * perLine;
  return rest > 0 ? `${lines.join('\n')}\n… ${rest} more bytes` : lines.join('\n');
}

export const previewSizeMax = 400;

/** A one-line preview of the start of the bytes, with control characters made visible. */
export function preview(bytes: Uint8Array, sizeMax = previewSizeMax): string {
  // Decode a few extra bytes so that a character at the cut is not shown as invalid.
  const part = lenient.decode(bytes.subarray(0, sizeMax + 4)).slice(0, sizeMax);
  return part.replace(/\s+/g, ' ').replace(/\p{Cc}/gu, pictureOf);
}

/** A preview that marks where it was cut, and shows a null key or value as a dash. */
export function excerpt(bytes: Uint8Array | null, sizeMax = 60): string {
  return bytes === null ? '–' : `${preview(bytes, sizeMax)}${bytes.length > sizeMax ? '…' : ''}`;
}

/** Returns the Unicode control picture of one of the first 32 control characters, and U+2421 for any other. */
function pictureOf(control: string): string {
  const code = control.charCodeAt(0);
  return code < 0x20 ? String.fromCharCode(0x2400 + code) : '\u2421';
}

/** Parses hex such as "00 ff 7a" or "00ff7a". Returns undefined if it is invalid. */
export function bytesOfHex(source: string): Uint8Array | undefined {
  const digits = source.replace(/\s+/g, '');
  if (digits.length % 2 !== 0 || !/^[0-9a-f]*$/i.test(digits)) return undefined;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
