import { buckets, parseExposition, total } from '@millrace/common/metrics/parse';
import { bucketsBetween, quantile, rateBetween } from '@millrace/common/metrics/rates';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';

const page = `# HELP millrace_x_total Something.
# TYPE millrace_x_total counter
millrace_x_total{thread="0"} 3
millrace_x_total{thread="1"} 4
millrace_plain 1.5e3 1700000000
millrace_t_seconds_bucket{thread="0",le="0.1"} 1
millrace_t_seconds_bucket{thread="0",le="+Inf"} 2
millrace_t_seconds_bucket{thread="1",le="0.1"} 10
millrace_t_seconds_bucket{thread="1",le="+Inf"} 20
nonsense
millrace_bad{a="b"} x
`;

test('parses the exposition format and skips invalid lines', () => {
  const read = parseExposition(page);
  expect(total(read, 'millrace_x_total')).toBe(7);
  expect(total(read, 'millrace_plain')).toBe(1500);
  expect(total(read, 'millrace_bad')).toBeUndefined();
  expect([...buckets(read, 'millrace_t_seconds')]).toEqual([
    [0.1, 11],
    [Number.POSITIVE_INFINITY, 22],
  ]);
  expect(buckets(read, 'none').size).toBe(0);
});

test('parsing arbitrary text never throws', async () => {
  await fc.assert(fc.property(fc.string(), (source) => parseExposition(source).size >= 0));
});

test('computes per-second rates and handles counter resets', () => {
  expect(rateBetween(undefined, { atMs: 0, value: 5 })).toBeUndefined();
  expect(rateBetween({ atMs: 0, value: 5 }, { atMs: 2_000, value: 25 })).toBe(10);
  expect(rateBetween({ atMs: 0, value: 500 }, { atMs: 1_000, value: 7 })).toBe(7);
  expect(rateBetween({ atMs: 5, value: 0 }, { atMs: 5, value: 7 })).toBeUndefined();
});

test('interpolates a quantile within its bucket', () => {
  const cumulative = new Map([
    [1, 50],
    [2, 90],
    [Number.POSITIVE_INFINITY, 100],
  ]);
  expect(quantile(0.5, cumulative)).toBe(1);
  expect(quantile(0.7, cumulative)).toBe(1.5);
  expect(quantile(0.99, cumulative)).toBe(2);
  expect(quantile(0.5, new Map())).toBeUndefined();
  expect(quantile(0.5, new Map([[1, 0]]))).toBeUndefined();
});

test('quantiles are monotonic', async () => {
  const counts = fc.array(fc.nat(100), { minLength: 1, maxLength: 10 });
  await fc.assert(
    fc.property(counts, fc.double({ min: 0, max: 1, noNaN: true }), fc.double({ min: 0, max: 1, noNaN: true }), (given, a, b) => {
      const cumulative = new Map<number, number>();
      let sum = 0;
      for (const [index, each] of given.entries()) {
        sum += each;
        cumulative.set(index + 1, sum);
      }
      const [low, high] = [quantile(Math.min(a, b), cumulative), quantile(Math.max(a, b), cumulative)];
      if (sum === 0) expect(low).toBeUndefined();
      else expect(low).toBeLessThanOrEqual((high ?? 0) + 1e-9);
    }),
  );
});

test('uses the current counts after a histogram reset', () => {
  const before = new Map([[1, 5]]);
  expect([...bucketsBetween(before, new Map([[1, 7]]))]).toEqual([[1, 2]]);
  expect([...bucketsBetween(before, new Map([[1, 2]]))]).toEqual([[1, 2]]);
});
