import { expect, test } from 'vitest';
import { atOffset } from './start-positions.js';

const long = { partition: 0, offset: 20, end: 10_000 };
const short = { partition: 1, offset: 0, end: 100 };

test('starts all partitions, including future ones, at an offset that every partition has', () => {
  expect(atOffset(50, [long, short])).toEqual({
    from: { offset: 50 },
    places: [
      { ...long, offset: 50 },
      { ...short, offset: 50 },
    ],
    notes: [],
  });
  expect(atOffset(5, [long]).places, 'records removed by retention are skipped').toEqual([long]);
});

test('a partition that has not reached the offset waits at its end without blocking the others', () => {
  const { partitions, places, notes } = atOffset(5000, [long, short]);
  expect(partitions).toEqual([
    { partition: 0, from: { offset: 5000 } },
    { partition: 1, from: 'end' },
  ]);
  expect(places).toEqual([
    { ...long, offset: 5000 },
    { ...short, offset: 100 },
  ]);
  expect(notes).toEqual([{ partition: 1, why: expect.stringContaining('partition 1 ends at 100') }]);
});

test('waits at the end of every partition if none has reached the offset', () => {
  expect(atOffset(20_000, [long, short])).toMatchObject({ from: 'end', places: [], notes: [{ partition: 0 }, { partition: 1 }] });
});
