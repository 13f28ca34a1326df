import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SortedMap } from './sorted-map.js';

test('ranges equal those of a sorted array, across splits and emptied chunks', async () => {
  const key = fc.nat(2000).map(String);
  await fc.assert(
    fc.property(fc.array(key, { minLength: 1000, maxLength: 1500 }), key, key, key, fc.nat(600), (keys, cut, from, to, limit) => {
      const map = new SortedMap<string>();
      for (const each of keys) map.set(each, each);
      for (const each of keys) if (each < cut) map.delete(each);
      const kept = [...new Set(keys)].filter((each) => each >= cut).sort();
      expect(map.range('', undefined, Infinity).map(([each]) => each)).toEqual(kept);
      expect(map.range(from, to, limit).map(([, value]) => value)).toEqual(
        kept.filter((each) => each >= from && each < to).slice(0, limit),
      );
    }),
    { numRuns: 20 },
  );
});
