// The parts of DER (X.690) that writing an X.509 certificate needs.

/** Encodes one value of less than 64 KiB. */
export function der(tag: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const { length } = content;
  if (length > 0xffff) throw new RangeError(`a DER value has ${length} bytes`);
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

export const sequence = (...parts: readonly Uint8Array[]) => der(0x30, ...parts);
/** An object identifier, from its encoded content in hexadecimal. */
export const oid = (hex: string) => der(0x06, Buffer.from(hex, 'hex'));
export const derTrue = der(0x01, Buffer.of(0xff));

/** RFC 5280 requires UTCTime until 2049, and GeneralizedTime from then on. */
export function time(timeMs: number): Buffer {
  const text = new Date(timeMs).toISOString().replace(/[-:T]|\.\d+/g, '');
  return text < '2050' ? der(0x17, text.slice(2)) : der(0x18, text);
}
