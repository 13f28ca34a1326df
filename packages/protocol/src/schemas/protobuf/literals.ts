// Parses and prints the string, integer and float literals of a .proto file. A string literal stands for bytes, which need not be
// UTF-8, and has C's escapes. An integer may be decimal, hexadecimal (0x1f) or octal (017).

import { latin1Bytes, latin1Of } from '@millrace/common/bytes';

const escapes: Readonly<Record<string, string>> = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' };
const escapeSequence = /\\([0-7]{1,3}|[xX][\da-fA-F]{1,2}|u[\da-fA-F]{4}|U00(?:0[\da-fA-F]|10)[\da-fA-F]{4}|.)/g;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
export const textOf = (bytes: Uint8Array) => decoder.decode(bytes);
/** One character for each byte of the text's UTF-8. */
const byteString = (text: string) => (/[^ -~]/.test(text) ? latin1Of(encoder.encode(text)) : text);

/** Decodes a string literal, quotes included. */
export function unquote(literal: string): Uint8Array {
  const decoded = byteString(literal.slice(1, -1)).replace(escapeSequence, (_, code: string) => {
    if (/^[0-7]/.test(code)) return String.fromCharCode(Number.parseInt(code, 8));
    if (code.length === 1) return escapes[code] ?? code;
    const character = String.fromCodePoint(Number.parseInt(code.slice(1), 16));
    return /^x/i.test(code) ? character : byteString(character);
  });
  return latin1Bytes(decoded);
}

function escaped(character: string): string {
  return /["\\\n\r\t]/.test(character)
    ? JSON.stringify(character).slice(1, -1)
    : `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`;
}

export function quoteBytes(bytes: Uint8Array): string {
  return `"${latin1Of(bytes).replace(/["\\]|[^ -~]/g, escaped)}"`;
}

export function quote(value: string | Uint8Array): string {
  const bytes = typeof value === 'string' ? encoder.encode(value) : value;
  const text = textOf(bytes);
  const isUtf8 = !text.includes('\ufffd') || byteString(text) === latin1Of(bytes);
  return isUtf8 ? `"${text.replace(/["\\]|[^ -\uffff]/g, escaped)}"` : quoteBytes(bytes);
}

export function integerOf(literal: string): bigint | undefined {
  const [, sign, digits] = /^(-?)(0[xX][\da-fA-F]{1,16}|0[0-7]{0,22}|[1-9]\d{0,19})$/.exec(literal) ?? [];
  if (digits === undefined) return undefined;
  return BigInt(digits.replace(/^0(?=\d)/, '0o')) * (sign === '-' ? -1n : 1n);
}

export function floatOf(literal: string): number | undefined {
  const value = Number(literal.replace('inf', 'Infinity'));
  return Number.isNaN(value) && literal !== 'nan' ? undefined : value;
}

export function floatLiteral(value: number): string {
  return String(value).replace('Infinity', 'inf').replace('NaN', 'nan');
}
