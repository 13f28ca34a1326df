import { BrokenInvariant } from '@millrace/common/assert';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { api, isWithin, Message } from './api.js';
import { CodecError } from './codec-error.js';
import {
  boolean,
  type Decoded,
  type Encodable,
  type Fields,
  int8,
  int16,
  int32,
  int64,
  list,
  noTopicId,
  records,
  rows,
  string,
  struct,
  topicId,
  uint16,
} from './field.js';
import { Reader } from './reader.js';
import { type Encoded, type Span, Writer } from './writer.js';

function messageOf<F extends Fields>(fields: F, flexibleFrom = Number.POSITIVE_INFINITY): Message<F> {
  return new Message('Trial request', fields, [0, 9], flexibleFrom);
}

function encode<F extends Fields>(message: Message<F>, version: number, value: Encodable<F>, writer = new Writer()): Encoded {
  message.encode(version, value, writer);
  return writer.finish();
}

function hex<F extends Fields>(message: Message<F>, version: number, value: Encodable<F>): string {
  return Buffer.from(encode(message, version, value).bytes).toString('hex');
}

function decode<F extends Fields>(message: Message<F>, version: number, text: string): Decoded<F> {
  return message.decode(version, new Reader(new Uint8Array(Buffer.from(text.replaceAll(' ', ''), 'hex'))));
}

function errorOf(action: () => unknown): CodecError {
  try {
    action();
  } catch (error) {
    if (error instanceof CodecError) return error;
    throw error;
  }
  throw new Error('expected an error to be thrown');
}

describe('values', () => {
  test('infers decoded and encodable types from the schema', () => {
    expectTypeOf<Decoded<{ name: typeof string }>['name']>().toEqualTypeOf<string>();
    const nullable = { name: string.nullable().since(3), parts: rows({ records }) };
    expectTypeOf<Decoded<typeof nullable>['name']>().toEqualTypeOf<string | null>();
    expectTypeOf<Decoded<typeof nullable>['parts'][number]['records']>().toEqualTypeOf<Uint8Array | null>();
    expectTypeOf<Encodable<typeof nullable>['parts'][number]['records']>().toEqualTypeOf<Uint8Array | Span | null>();
    expectTypeOf<{ readonly parts: [] }>().toExtend<Encodable<typeof nullable>>();
    expectTypeOf<{ readonly name: null }>().not.toExtend<Encodable<typeof nullable>>();
  });

  test.each([
    ['7fffffffffffffff', Number.MAX_SAFE_INTEGER],
    ['0020000000000000', Number.MAX_SAFE_INTEGER],
    ['001fffffffffffff', Number.MAX_SAFE_INTEGER],
    ['001ffffffffffffe', Number.MAX_SAFE_INTEGER - 1],
    ['ffe0000000000001', Number.MIN_SAFE_INTEGER],
    ['8000000000000000', Number.MIN_SAFE_INTEGER],
    ['ffffffff00000000', -(2 ** 32)],
    ['00000000ffffffff', 2 ** 32 - 1],
  ])('int64 %s is %d', (text, expected) => {
    expect(decode(messageOf({ at: int64 }), 0, text)).toEqual({ at: expected });
  });

  test('replaces invalid UTF-8 and keeps a byte order mark', () => {
    expect(decode(messageOf({ text: string }), 0, '0003 61ff62')).toEqual({ text: 'a\ufffdb' });
    expect(decode(messageOf({ text: string }), 0, '0004 efbbbf61')).toEqual({ text: '\ufeffa' });
  });

  test('encodes a lone surrogate as U+FFFD', () => {
    expect(hex(messageOf({ text: string }), 0, { text: 'a\ud800' })).toBe('000461efbfbd');
  });

  test('decodes strings from a SharedArrayBuffer', () => {
    const shared = new Uint8Array(new SharedArrayBuffer(5));
    shared.set([0, 3, 0x61, 0xc3, 0xa9]);
    expect(messageOf({ text: string }).decode(0, new Reader(shared))).toEqual({ text: 'aé' });
  });

  test('decodes bytes as views on the frame', () => {
    const frame = Uint8Array.of(9, 0, 0, 0, 2, 5, 6);
    const { part } = messageOf({ part: records }).decode(0, new Reader(frame, 1));
    expect(part?.buffer).toBe(frame.buffer);
    expect(part?.byteOffset).toBe(5);
    expect(part).toEqual(Uint8Array.of(5, 6));
  });

  test('ignores trailing bytes after a message', () => {
    expect(decode(messageOf({ a: int8 }), 0, '01 ff ff')).toEqual({ a: 1 });
  });
});

describe('versions', () => {
  const message = messageOf({
    old: int8.upTo(1),
    name: string.nullable(2),
    young: int16.since(2).default(-1),
    easy: int16.since(2).ignorable(),
    names: list(string).since(2),
    where: struct({ id: int8.default(-1) }).since(3),
  });

  test('decodes a field that the version lacks as its default', () => {
    const expected = { old: 1, name: 'a', young: -1, easy: 0, names: [], where: { id: -1 } };
    expect(decode(message, 0, '01 000161')).toEqual(expected);
    expect(decode(message, 2, '000161 0007 0008 00000000')).toEqual({ ...expected, old: 0, young: 7, easy: 8 });
  });

  test('rejects a non-default value for a field that the version lacks, unless it is ignorable', () => {
    expect(hex(message, 0, { old: 1, name: 'a', young: -1, easy: 8, names: [], where: { id: -1 } })).toBe('01000161');
    expect(errorOf(() => hex(message, 0, { name: 'a', young: 7 })).path).toBe('young');
    expect(errorOf(() => hex(message, 0, { name: 'a', names: ['b'] })).path).toBe('names');
    expect(errorOf(() => hex(message, 2, { name: 'a', where: { id: 3 } })).path).toBe('where');
    expect(errorOf(() => hex(message, 2, { name: 'a', old: 3 })).message).toMatch(
      'Trial request v2 old: field is not supported in version 2',
    );
  });

  test('accepts null only in versions where the field is nullable', () => {
    expect(errorOf(() => hex(message, 1, { name: null })).path).toBe('name');
    expect(errorOf(() => decode(message, 1, '01 ffff')).path).toBe('name');
    expect(decode(message, 2, 'ffff 0000 0000 00000000').name).toBeNull();
  });

  test('treats an unsupported version as a broken invariant', () => {
    expect(() => hex(message, 10, { name: '' })).toThrow(BrokenInvariant);
  });

  test('advertises the served versions unless a wider range is given', () => {
    const definition = { key: 99, name: 'Trial', served: [3, 4], request: {}, response: {} } as const;
    expect(api(definition).advertised).toEqual([3, 4]);
    const { served, advertised } = api({ ...definition, advertised: [0, 4] });
    expect([2, 3, 4, 5].map((version) => isWithin(served, version))).toEqual([false, true, true, false]);
    expect(isWithin(advertised, 0)).toBe(true);
  });
});

describe('flexible versions', () => {
  const message = messageOf(
    {
      name: string.nullable(),
      ids: list(int32),
      node: struct({ id: int8 }).tagged(1),
      note: string.tagged(0),
      far: int16.since(2).tagged(300).default(-1),
    },
    1,
  );

  test('uses compact lengths, sorts tags and omits tagged defaults', () => {
    const value = { name: 'ab', ids: [1], node: { id: 2 }, note: 'n', far: 5 };
    const text = '036162 02 00000001 03 00 02 026e 01 02 02 00 ac02 02 0005';
    expect(hex(message, 2, value)).toBe(text.replaceAll(' ', ''));
    expect(decode(message, 2, text)).toEqual(value);
    expect(hex(message, 2, { name: null, ids: [], note: '', far: -1, node: { id: 0 } })).toBe('000100');
  });

  test('skips unknown tags', () => {
    const expected = { name: null, ids: [], node: { id: 0 }, note: '', far: -1 };
    expect(decode(message, 1, '00 01 02 07 03 010203 ac02 02 0005')).toEqual(expected);
  });

  test('round-trips a large tagged field', () => {
    const note = 'x'.repeat(20_000);
    expect(decode(message, 1, hex(message, 1, { name: '', ids: [], note })).note).toBe(note);
  });

  test('rejects a tagged field whose content does not match its size', () => {
    const tooShort = errorOf(() => decode(message, 1, '00 01 01 00 01 026e'));
    expect([tooShort.path, tooShort.position]).toEqual(['note', 6]);
    expect(errorOf(() => decode(message, 1, '00 01 01 00 03 026e 00')).reason).toBe('1 unexpected trailing bytes');
  });
});

describe('errors report the field path and byte position', () => {
  const message = messageOf({ topics: rows({ name: string, ids: list(int32) }) });

  test.each([
    ['00000001 0001 61 00000002 00000001', 'topics[0].ids', 11],
    ['00000002 0001 61 00000000 0008 61 00000000', 'topics[1].name', 13],
    ['00000001 fffe 000000000000', 'topics[0].name', 6],
    ['7fffffff 0001 61 00000000', 'topics', 4],
    ['ffffffff', 'topics', 4],
    ['80000000', 'topics', 4],
    ['0000', 'topics', 0],
  ])('%s', (text, path, position) => {
    const error = errorOf(() => decode(message, 3, text));
    expect([error.path, error.position]).toEqual([path, position]);
    expect(error.message).toBe(`Trial request v3 ${path}: ${error.reason}, at byte ${position}`);
  });

  test('rejects unterminated and overflowing varints', () => {
    const flexible = messageOf({ ids: list(int8) }, 0);
    expect(errorOf(() => decode(flexible, 0, 'ffffffffff01')).reason).toBe('varint is longer than 5 bytes');
    expect(errorOf(() => decode(flexible, 0, 'ffffffff7f')).reason).toBe('varint exceeds 32 bits');
  });

  test('rejects a message with more than a million array elements', () => {
    const bytes = new Uint8Array(4 + 1_000_001);
    new DataView(bytes.buffer).setInt32(0, 1_000_001);
    const error = errorOf(() => messageOf({ ids: list(boolean) }).decode(0, new Reader(bytes)));
    expect([error.path, error.reason]).toEqual(['ids', 'message has more than 1000000 array elements']);
  });

  test.each([
    [{ at: int8 }, { at: 128 }],
    [{ at: int16 }, { at: -32769 }],
    [{ at: uint16 }, { at: -1 }],
    [{ at: int32 }, { at: 0.5 }],
    [{ at: int64 }, { at: 2 ** 53 }],
    [{ at: topicId }, { at: 'x' as typeof noTopicId }],
    [{ at: string }, { at: 'x'.repeat(32768) }],
  ])('rejects encoding an out-of-range value: %#', (fields, value) => {
    expect(errorOf(() => hex(messageOf<Fields>(fields), 0, value)).path).toBe('at');
  });
});

describe('gaps', () => {
  const message = messageOf({ parts: rows({ index: int8, records }) }, 1);
  const parts = [
    { index: 1, records: { size: 300 } },
    { index: 2, records: Uint8Array.of(7) },
    { index: 3, records: { size: 0 } },
    { index: 4, records: null },
  ];

  test('leaves a gap for a span and copies byte arrays', () => {
    const { bytes, gaps, size } = encode(message, 0, { parts });
    expect(Buffer.from(bytes).toString('hex')).toBe('00000004010000012c02000000010703000000000' + '4ffffffff');
    expect(gaps).toEqual([{ position: 9, span: parts[0]?.records }]);
    expect(gaps[0]?.span).toBe(parts[0]?.records);
    expect(size).toBe(bytes.length + 300);
  });

  test('leaves a gap after a compact length', () => {
    const { bytes, gaps } = encode(message, 1, { parts: parts.slice(0, 1) });
    expect(Buffer.from(bytes).toString('hex')).toBe('0201ad020000');
    expect(gaps.map(({ position }) => position)).toEqual([4]);
  });

  test('rejects a span inside a tagged field', () => {
    const tagged = messageOf({ part: struct({ records }).tagged(0) }, 0);
    expect(() => encode(tagged, 0, { part: { records: { size: 3 } } })).toThrow(CodecError);
  });

  test('writes into the given buffer and grows when it is too small', () => {
    const given = new Uint8Array(64);
    const small = encode(messageOf({ text: string }), 0, { text: 'abc' }, new Writer(given));
    expect(small.bytes.buffer).toBe(given.buffer);
    const text = 'x'.repeat(5000);
    const large = encode(messageOf({ text: string }), 0, { text }, new Writer(given));
    expect(messageOf({ text: string }).decode(0, new Reader(large.bytes))).toEqual({ text });
  });
});

test('encodes noTopicId as sixteen zero bytes', () => {
  expect(hex(messageOf({ id: topicId }), 0, { id: noTopicId })).toBe('00'.repeat(16));
});
