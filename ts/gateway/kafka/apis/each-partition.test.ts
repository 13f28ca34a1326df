import { runToEnd } from '@millrace/common/stepwise';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { mapBounded } from '../../requests/map-bounded.js';
import { eachPartition } from './each-partition.js';

test('starts calls in order with bounded concurrency, and returns results in order however they complete', async () => {
  await fc.assert(
    fc.property(fc.nat(300), fc.iterator(fc.nat(3), { minLength: Number.POSITIVE_INFINITY }), (count, random) => {
      const items = Array.from({ length: count }, (_, index) => index);
      const started: number[] = [];
      const waiting: (() => void)[] = [];
      const completions: (readonly number[])[] = [];
      let maxInFlight = 0;
      const call = (item: number, done: (result: number) => void) => {
        started.push(item);
        if (random.next().value === 0) done(item * 2);
        else waiting.push(() => done(item * 2));
        maxInFlight = Math.max(maxInFlight, waiting.length);
      };
      mapBounded(items, call, (results) => completions.push(results));
      while (waiting.length > 0) waiting.splice((random.next().value as number) % waiting.length, 1)[0]?.();
      expect(started).toEqual(items);
      expect(completions).toEqual([items.map((item) => item * 2)]);
      expect(maxInFlight).toBeLessThanOrEqual(64);
    }),
  );
});

test('handles 100,000 partitions that complete synchronously', () => {
  let completionCount = 0;
  const partitions = Array.from({ length: 100_000 }, (_, index) => index);
  runToEnd(
    eachPartition(
      [{ partitions }, { partitions: [] }, { partitions: [7] }],
      (_, partition, report: (result: number) => void) => report(partition),
      (results) => {
        completionCount += 1;
        expect(results.map(({ length }) => length)).toEqual([100_000, 0, 1]);
        expect([results[0]?.[99_999], results[2]?.[0]]).toEqual([99_999, 7]);
      },
    ),
  );
  expect(completionCount).toBe(1);
});
