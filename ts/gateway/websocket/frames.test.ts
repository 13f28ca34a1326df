import { expect, test } from 'vitest';
import { closePayload, frameHeader, opcodes, readClose } from './frames.js';

test('encodes the payload length in as few bytes as possible', () => {
  const header = (size: number) => [...frameHeader(opcodes.binary, size)];
  expect(header(0)).toEqual([0x82, 0]);
  expect(header(125)).toEqual([0x82, 125]);
  expect(header(126)).toEqual([0x82, 126, 0, 126]);
  expect(header(65_535)).toEqual([0x82, 126, 255, 255]);
  expect(header(65_536)).toEqual([0x82, 127, 0, 0, 0, 0, 0, 1, 0, 0]);
  expect(header(2 ** 33 + 7)).toEqual([0x82, 127, 0, 0, 0, 2, 0, 0, 0, 7]);
});

test('truncates a long close reason at a character boundary', () => {
  const content = closePayload(4001, 'ü'.repeat(100));
  expect(content).toHaveLength(124);
  expect(readClose(content)).toEqual({ ok: true, value: 4001 });
});

test.each([
  ['nothing', [], true, 1005],
  ['a truncated code', [3], false, 1002],
  ['only a code', [3, 232], true, 1000],
  ['a reason', [3, 232, 0x68, 0x69], true, 1000],
  ['a reason that is not UTF-8', [3, 232, 0xc3, 0x28], false, 1007],
  ...[999, 1004, 1005, 1006, 1015, 1016, 2999, 5000, 65_535].map(
    (code) => [`${code}`, [code >> 8, code & 255], false, 1002] as const,
  ),
  ...[1000, 1001, 1002, 1003, 1007, 1011, 1014, 3000, 3999, 4000, 4999].map(
    (code) => [`${code}`, [code >> 8, code & 255], true, code] as const,
  ),
] as const)('parses a Close frame with %s', (_name, bytes, isOk, code) => {
  expect(readClose(Uint8Array.from(bytes))).toEqual(isOk ? { ok: true, value: code } : { ok: false, error: code });
});
