import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Row, rowOf, sizeOf } from './row.js';
import { RowBuffer } from './row-buffer.js';

const row = (offset: number, size = 0): Row =>
  rowOf({ partition: 0, offset, timestamp: 1, key: null, value: new Uint8Array(size), headers: [] });

test('keeps the newest rows within both limits, with stable row numbers', async () => {
  const sizes = fc.array(fc.nat(3_000), { maxLength: 200 });
  await fc.assert(
    fc.property(sizes, fc.integer({ min: 1, max: 20 }), fc.integer({ min: 400, max: 20_000 }), (given, countMax, sizeMax) => {
      const buffer = new RowBuffer({ countMax, sizeMax });
      const rows = given.map((size, index) => row(index, size));
      for (const [index, each] of rows.entries()) {
        buffer.push(each);
        expect(buffer.end).toBe(index + 1);
        expect(buffer.at(index)).toBe(each);
        expect(buffer.count).toBeLessThanOrEqual(countMax);
        const kept = rows.slice(buffer.first, buffer.end);
        expect(buffer.size).toBe(kept.reduce((sum, one) => sum + sizeOf(one), 0));
        if (buffer.count > 1) expect(buffer.size).toBeLessThanOrEqual(sizeMax);
        for (let number = buffer.first; number < buffer.end; number++) expect(buffer.at(number)).toBe(rows[number]);
        expect(buffer.at(buffer.first - 1)).toBeUndefined();
        expect(buffer.at(buffer.end)).toBeUndefined();
      }
    }),
  );
});

test('evicts no more rows than necessary', () => {
  const buffer = new RowBuffer({ countMax: 3, sizeMax: 10_000 });
  for (let offset = 0; offset < 5; offset++) buffer.push(row(offset));
  expect([buffer.first, buffer.end]).toEqual([2, 5]);
});

test('continues numbering after clear', () => {
  const buffer = new RowBuffer({ countMax: 3, sizeMax: 10_000 });
  buffer.push(row(1));
  buffer.clear();
  expect([buffer.count, buffer.size, buffer.at(0)]).toEqual([0, 0, undefined]);
  buffer.push(row(2));
  expect(buffer.at(1)).toMatchObject({ offset: 2 });
});

test('a row copies its bytes and truncates large values', () => {
  const value = new Uint8Array(300 * 1024).fill(7);
  const kept = rowOf({ partition: 0, offset: 0, timestamp: 1, key: value.subarray(0, 3), value, headers: [] });
  value.fill(0);
  expect(kept.key.bytes).toEqual(new Uint8Array([7, 7, 7]));
  expect(kept.key.bytes?.buffer.byteLength).toBe(3);
  expect(kept.value).toMatchObject({ size: 300 * 1024 });
  expect(kept.value.bytes?.length).toBe(256 * 1024);
});

test('rows that are added at the start get lower numbers, and evict those at the end', () => {
  const buffer = new RowBuffer({ countMax: 3, sizeMax: 10_000 });
  for (const offset of [8, 9]) buffer.push(row(offset));
  for (const offset of [7, 6]) buffer.unshift(row(offset));
  expect([buffer.first, buffer.toArray(), buffer.size]).toEqual([-2, [6, 7, 8].map((offset) => row(offset)), 3 * sizeOf(row(0))]);
});
