import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { endPosition, hexOf, type Position, positionOf, prefixesOf, rangeRecordsMax, Timers } from './timers.js';

const aPosition = fc.bigInt(0n, endPosition - (1n << 60n));

test('the prefixes of a range match exactly its positions', async () => {
  await fc.assert(
    fc.property(aPosition, fc.bigInt(0n, 1n << 60n), fc.bigInt(-2n, 2n), (from, length, nearby) => {
      const until = from + length;
      const prefixes = prefixesOf(from, until);
      for (const position of [from + nearby, until + nearby, from + length / 2n].filter(
        (each) => each >= 0n && each < endPosition,
      ))
        expect(prefixes.filter((prefix) => hexOf(position).startsWith(prefix))).toHaveLength(
          Number(from <= position && position < until),
        );
    }),
  );
});

test.for([
  ['at one time', () => 1.8e12],
  ['over a month', (index: number) => 1.8e12 + ((index * 2_654_435_761) % 2.6e9)],
  ['in bursts', (index: number) => 1.8e12 + (index % 7) * 86_400_000],
] as const)('30,000 timers %s come in order, with bounded memory and reads', async ([, timeOf]) => {
  let stored = Array.from({ length: 30_000 }, (_, index) => positionOf(timeOf(index), index));
  const expected = stored.toSorted((a, b) => Number(a - b));
  const [timers, taken] = [new Timers(0n), [] as Position[]];
  let readsCount = 0;
  const read = async (from: Position, until: Position) => {
    readsCount += 1;
    const seen = stored.filter((position) => from <= position && position < until).slice(-rangeRecordsMax);
    return { seen, timers: seen.map((position) => ({ position, id: '', size: 0 })) };
  };
  while (stored.length > 0) {
    while (timers.needsLoad) await timers.load(read);
    expect(timers.loaded.length).toBeLessThan(4096);
    for (const { position } of timers.loaded.slice(0, 500)) taken.push(position);
    for (const position of taken.slice(-500)) timers.remove(position);
    stored = stored.filter((position) => position > (taken.at(-1) as Position));
  }
  expect(taken).toEqual(expected);
  expect(readsCount).toBeLessThan(400);
});
