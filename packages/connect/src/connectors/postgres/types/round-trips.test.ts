import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatLsn, parseLsn } from '../source/pgoutput.js';
import { formatArray, formatHstore, hstoreToJson, parseArray } from './collections.js';
import { bytesToDecimal, decimalToBytes } from './numbers.js';
import {
  countToTimestamp,
  isoToZonedTimestamp,
  microseconds,
  milliseconds,
  timestampToCount,
  zonedTimestampToIso,
} from './temporal.js';

async function holdsFor<Value>(values: fc.Arbitrary<Value>, check: (value: Value) => unknown): Promise<void> {
  await fc.assert(fc.property(values, (value) => void check(value)));
}

const item = fc.string({ unit: fc.constantFrom('"', '\\', ',', '{', '}', ' ', '\n', '=>', 'NULL', 'é') });

test('decimals of any size and sign survive encoding', async () => {
  await holdsFor(fc.bigInt(), (whole) => expect(bytesToDecimal(decimalToBytes(`${whole}.05`, 3), 3)).toBe(`${whole}.050`));
  expect(bytesToDecimal(decimalToBytes('-1200', -2), -2)).toBe('-1200');
});

test('timestamps survive encoding over the whole range, and agree with Date', async () => {
  await holdsFor(fc.bigInt(-(2n ** 58n), 2n ** 63n - 1n).map(String), (count) =>
    expect(timestampToCount(countToTimestamp(count, microseconds), microseconds)).toBe(count),
  );
  await holdsFor(fc.date({ min: new Date('0001-01-01'), max: new Date('9999-12-31'), noInvalidDate: true }), (date) =>
    expect(timestampToCount(date.toISOString().replace('T', ' '), milliseconds)).toBe(String(date.getTime())),
  );
});

test('a timestamptz before the common era has a signed year in ISO 8601', () => {
  expect(zonedTimestampToIso('0044-03-15 12:00:00+00 BC', 0)).toBe('-0043-03-15T12:00:00Z');
  expect(isoToZonedTimestamp('-0043-03-15T12:00:00Z')).toBe('0044-03-15 12:00:00Z BC');
});

test('arrays and hstore values with special characters survive encoding', async () => {
  await holdsFor(fc.array(fc.option(item)), (items) => expect(parseArray(formatArray(items))).toEqual(items));
  await holdsFor(fc.dictionary(item, fc.option(item)), (pairs) =>
    expect(JSON.parse(hstoreToJson(formatHstore(pairs)))).toEqual(pairs),
  );
  expect(parseArray('{{1},{2}}')).toBeUndefined();
});

test('LSNs beyond 32 bits survive formatting', async () => {
  await holdsFor(fc.maxSafeNat(), (lsn) => expect(parseLsn(formatLsn(lsn))).toBe(lsn));
});
