// Reads the subject and the expiry of an X.509 certificate (RFC 5280) that TLS has already verified. The subject becomes a
// principal's name, so it is written exactly as Kafka writes it, and ACLs can be copied between the two.

import type { ClientCertificate } from '../model/config/listeners.js';

/** One DER value. */
interface Element {
  readonly tag: number;
  readonly content: Uint8Array;
  /** The tag, the length and the content. */
  readonly encoded: Uint8Array;
}

const versionTag = 0xa0;
const utcTimeTag = 0x17;

/** The attribute types that RFC 2253 names. All others are written as numbers, with their values in hexadecimal. */
const keywords: ReadonlyMap<string, string> = new Map([
  ['2.5.4.3', 'CN'],
  ['2.5.4.6', 'C'],
  ['2.5.4.7', 'L'],
  ['2.5.4.8', 'ST'],
  ['2.5.4.9', 'STREET'],
  ['2.5.4.10', 'O'],
  ['2.5.4.11', 'OU'],
  ['0.9.2342.19200300.100.1.1', 'UID'],
  ['0.9.2342.19200300.100.1.25', 'DC'],
]);

/** Returns `undefined` if the certificate is malformed. */
export function describeCertificate(der: Uint8Array): ClientCertificate | undefined {
  try {
    const fields = childrenOf(childrenOf(elementsIn(der)[0])[0]);
    // After the optional version come the serial number, the signature algorithm and the issuer.
    const [, , , validity, subject] = fields.slice(fields[0]?.tag === versionTag ? 1 : 0);
    const names = childrenOf(subject).map((name) => childrenOf(name).map(formatAttribute).join('+'));
    return { subject: names.reverse().join(','), expiresAtMs: timeOf(required(childrenOf(validity)[1])) };
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function required<T>(value: T | undefined): T {
  if (value === undefined) throw new RangeError('the certificate is malformed');
  return value;
}

const childrenOf = (element: Element | undefined) => elementsIn(required(element).content);

function elementsIn(bytes: Uint8Array): readonly Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const first = required(bytes[at + 1]);
    // A length byte below 0x80 is the length. Otherwise it is 0x80 plus the number of length bytes that follow.
    const start = at + 2 + (first < 0x80 ? 0 : first - 0x80);
    const end = start + (first < 0x80 ? first : bytes.subarray(at + 2, start).reduce((size, byte) => size * 256 + byte, 0));
    required(bytes[end - 1]);
    elements.push({ tag: required(bytes[at]), content: bytes.subarray(start, end), encoded: bytes.subarray(at, end) });
    at = end;
  }
  return elements;
}

function formatAttribute(attribute: Element): string {
  const [type, given] = childrenOf(attribute);
  const oid = formatOid(required(type).content);
  const value = required(given);
  const keyword = keywords.get(oid);
  const text = keyword === undefined ? undefined : textOf(value);
  if (text !== undefined) return `${keyword}=${escaped(text)}`;
  return `${keyword ?? oid}=#${Array.from(value.encoded, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

function formatOid(bytes: Uint8Array): string {
  const numbers: bigint[] = [];
  let number = 0n;
  for (const byte of bytes) {
    number = (number << 7n) | BigInt(byte & 0x7f);
    if (byte >= 0x80) continue;
    numbers.push(number);
    number = 0n;
  }
  const first = required(numbers.shift());
  const root = first < 80n ? first / 40n : 2n;
  return [root, first - root * 40n, ...numbers].join('.');
}

/** Returns `undefined` unless the value is a valid string, so that two different values never get the same text. */
function textOf({ tag, content }: Element): string | undefined {
  const utf8 = 0x0c;
  const printable = 0x13;
  const teletex = 0x14;
  const ia5 = 0x16;
  const general = 0x1b;
  const bmp = 0x1e;
  if (tag === teletex) return String.fromCharCode(...content);
  if (![utf8, printable, ia5, general, bmp].includes(tag)) return undefined;
  try {
    return new TextDecoder(tag === bmp ? 'utf-16be' : 'utf-8', { fatal: true, ignoreBOM: true }).decode(content);
  } catch {
    return undefined;
  }
}

function escaped(text: string): string {
  const special = text.replace(/[,=+<>#;"\\]/g, '\\$&').replaceAll('\0', '\\00');
  return special.replace(/[ \r]+/g, (blanks, at: number) =>
    at === 0 || at + blanks.length === special.length ? blanks.replace(/[ \r]/g, '\\$&') : blanks,
  );
}

function timeOf({ tag, content }: Element): number {
  const text = String.fromCharCode(...content);
  // A UTCTime has a two-digit year, which RFC 5280 places between 1950 and 2049.
  const century = tag !== utcTimeTag ? '' : text < '50' ? '20' : '19';
  const timeMs = Date.parse(`${century}${text}`.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z'));
  return required(Number.isNaN(timeMs) ? undefined : timeMs);
}
