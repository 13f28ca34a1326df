import { concatBytes } from '@millrace/common/bytes';
import { decodedSizeMax, parseQuery } from '@millrace/protocol/record-query';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { folded, plainRun } from '@millrace/protocol/search-text';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { type ScanPorts, scanBatches } from '../../../ts/gateway/http/search/scan.js';
import { prefilter } from '../../../ts/native/prefilter.js';

/** Runs one scan over a batch of 1,000 records and returns how many it checked. Parsing takes `parseMs`, and each record 1 ms. */
function scannedCount(parseMs: number): number | undefined {
  const plan = new BatchPlan(Array.from({ length: 1000 }, () => ({ timestamp: 1, key: null, value: Uint8Array.of(97) })));
  const batches = new Uint8Array(plan.size);
  plan.write(batches, crc32c);
  const range = { start: 0, end: 1000, isBackward: false, time: 0, futureMs: 2, fromMs: 0, toMs: 2 };
  const task = { ...range, partition: 0, batches, query: '-a', keys: undefined, countMax: 10, schemas: new Map() };
  let readingsCount = 0;
  const monotonicMs = () => (readingsCount++ === 0 ? 0 : parseMs + readingsCount);
  return scanBatches(task, { prefilter, decompress: () => expect.unreachable(), decode: () => undefined, monotonicMs }).stops.at(
    -1,
  )?.next;
}

test('a scan stops after 50 ms, but tests records for as long as their batch took to parse', () => {
  expect(scannedCount(0)).toBeCloseTo(50, -1);
  expect(scannedCount(200)).toBeCloseTo(200, -1);
});

interface Written {
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string])[];
}

const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text));
const recordOf = ({ key, value, headers }: Written) => ({
  key: bytesOf(key),
  value: bytesOf(value),
  headers: headers.map(([name, text]) => ({ name, value: bytesOf(text) })),
});

/** Decodes every part that names a schema to the same text, which its bytes lack. A part that names a GUID cannot be decoded. */
const decodeFixed: ScanPorts['decode'] = (record, part) => {
  if (record[part]?.[0] === 0 || record.headers.some(({ name }) => name === `__${part}_schema_id`)) return '{"a":"kiss"}';
  return record[part]?.[0] === 1 ? null : undefined;
};

/** Scans the records in batches of five. */
function scanAll(written: readonly Written[], query: string, isBackward = false, decode = decodeFixed) {
  const records = written.map(recordOf).map(({ headers, ...parts }) => ({
    ...parts,
    timestamp: 1,
    headers: headers.map(({ name, value }) => ({ name: Buffer.from(name), value })),
  }));
  const parts = Array.from({ length: Math.ceil(records.length / 5) }, (_, index) => {
    const plan = new BatchPlan(records.slice(5 * index, 5 * index + 5));
    const batch = Buffer.alloc(plan.size);
    plan.write(batch, crc32c);
    batch.writeBigInt64BE(BigInt(5 * index));
    return batch;
  });
  const task = { partition: 0, batches: concatBytes(parts), query, keys: undefined, countMax: 1000, schemas: new Map() };
  const ports = { prefilter, decompress: () => expect.unreachable(), decode, monotonicMs: () => 0 };
  const range = { start: 0, end: records.length, isBackward, time: 0, futureMs: 2, fromMs: 0, toMs: 2 };
  const found = { offsets: [] as number[], undecodedCount: 0 };
  while (range.start < range.end) {
    for (const { next, jsonSize, undecodedCount } of scanBatches({ ...task, ...range }, ports).stops) {
      if (jsonSize > 0) found.offsets[isBackward ? 'unshift' : 'push'](isBackward ? next - 1 : next);
      found.undecodedCount += undecodedCount;
      range[isBackward ? 'end' : 'start'] = next;
    }
  }
  return found;
}

function testEach(written: readonly Written[], query: string) {
  const found = { offsets: [] as number[], undecodedCount: 0 };
  for (const [offset, record] of written.map(recordOf).entries()) {
    let reportsCount = 0;
    const textOf = (_: unknown, part: 'key' | 'value') => {
      if (part === 'value' && decodeFixed(record, part) === null) reportsCount++;
      return decodeFixed(record, part) ?? undefined;
    };
    if (parseQuery(query).matches(record, { textOf, onUndecoded: () => reportsCount++ })) found.offsets.push(offset);
    else if (reportsCount > 0) found.undecodedCount++;
  }
  return found;
}

const escapeOf = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

test('the prefilter changes neither the matches nor the count of undecoded records', async () => {
  const families = [
    ['kiss', 'KISS', '\u212aiss', 'kİss', 'kıss', 'kI\u0307ss', 'kiß', 'kiẞ'],
    ['müller', 'MU\u0308LLER', 'll', 'ü'],
    ['a.b -@_1', 'a/b"\n', 'a=a', 'a\\n', '😀a'],
    ['100', '1e2', 'true', '', '\\'.repeat(40)],
  ];
  const escapeAt = (text: string, at: number) => text.replace(/./gs, (each, index) => (index === at ? escapeOf(each) : each));
  const cases = fc.constantFrom(...families).chain((family) => {
    const word = fc.constantFrom(...family);
    const spelled = fc.tuple(word, fc.array(fc.nat(9), { maxLength: 2 })).map(([text, places]) => places.reduce(escapeAt, text));
    const forms = ['%', '{"a":"%"}', '{"a":%}', '{"a":"{\\"a\\":\\"%\\"}"}', '{}', 'x', '\0', '\x01', `${'~'.repeat(40_000)}%`];
    const text = fc.tuple(fc.constantFrom(...forms), spelled).map(([form, each]) => form.replace('%', each));
    const headers = fc.array(fc.tuple(fc.constantFrom('a', 'kiss', '__key_schema_id', '__value_schema_id'), text), {
      maxLength: 1,
    });
    const record = fc.record({ key: fc.option(text, { freq: 2 }), value: fc.option(text), headers });
    const head = fc.constantFrom(
      '',
      '-',
      'key:',
      'value:',
      'header:',
      'header.a=',
      'value.a=',
      'value.a.a=',
      'value.a!=',
      'value.a>',
    );
    const term = fc.tuple(head, word).map(([start, each]) => start + JSON.stringify(each));
    return fc.tuple(fc.array(record, { minLength: 6 }), fc.array(term, { minLength: 1, maxLength: 2 }), fc.boolean());
  });
  await fc.assert(
    fc.property(cases, ([records, terms, isBackward]) => {
      expect(scanAll(records, terms.join(' '), isBackward)).toEqual(testEach(records, terms.join(' ')));
    }),
  );
});

test('the prefilter knows every character that folds into plain ASCII', () => {
  for (let code = 0; code <= 0xffff; code++) {
    const character = String.fromCharCode(code);
    const run = plainRun(folded(character));
    if (run === '') continue;
    const records = [character, escapeOf(character)].map((value) => ({ key: null, value, headers: [] }));
    expect(scanAll(records, JSON.stringify(run)).offsets).toEqual([0, 1]);
  }
});

test.each(['müller', 'value.a=Müller'])('a scan for %s decodes only the record that has the text', (query) => {
  const names = Array.from({ length: 100 }, (_, index) => (index === 42 ? 'M\\u00fcller' : 'Søren Garc\\u00eda'));
  const records = names.map((name) => ({ key: null, value: `{"a":"${name}"}`, headers: [] }));
  const decode = vi.fn();
  expect(scanAll(records, query, false, decode).offsets).toEqual([42]);
  expect(decode).toHaveBeenCalledOnce();
});

test.each([
  ['too many headers', { value: null, headers: Array.from({ length: 1025 }, () => ['a', 'b'] as const) }],
  ['escapes in a huge value', { value: `${' '.repeat(decodedSizeMax)}\\n`, headers: [] }],
])('a record with %s counts as undecoded', (_, record) => {
  expect(scanAll([{ key: null, ...record }], 'absent')).toEqual({ offsets: [], undecodedCount: 1 });
});
