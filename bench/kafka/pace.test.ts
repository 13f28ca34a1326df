import { expect, test } from 'vitest';
import { type Counts, Pace } from './pace.js';

/** A broker that takes so many records a second, and the seconds of each run against it. */
function sideAt(recordsPerSecond: number) {
  const side = {
    recordsPerSecond,
    runs: [] as number[],
    async run({ count, warmUpCount }: Counts) {
      const steadySeconds = (count - warmUpCount) / side.recordsPerSecond;
      side.runs.push(steadySeconds);
      return { recordsPerSecond: side.recordsPerSecond, steadySeconds };
    },
  };
  return side;
}

const length = { lapSeconds: 30, countMax: 1e9 };

test('a side is warmed up for as long as a lap takes, however few its first records are', async () => {
  const side = sideAt(1000);
  await Pace.found(length, 500, side.run);
  expect(side.runs).toEqual([0.5, 10, 10, 10]);
});

test('a lap of a side that became quicker is taken again, one of a side that became slower is not', async () => {
  const side = sideAt(1000);
  const pace = await Pace.found(length, 30_000, side.run);
  side.recordsPerSecond = 2000;
  expect(await pace.wholeLap(side.run)).toMatchObject({ steadySeconds: expect.closeTo(35), tooShortCount: 1 });
  side.recordsPerSecond = 1000;
  await pace.wholeLap(side.run);
  await pace.wholeLap(side.run);
  expect(side.runs).toEqual([30, 17.5, 35, 70, 35].map((seconds) => expect.closeTo(seconds)));
});

test('a lap with as many records as there is room for counts, though it is short', async () => {
  const side = sideAt(1000);
  const pace = await Pace.found({ ...length, countMax: 5000 }, 1000, side.run);
  expect((await pace.wholeLap(side.run)).steadySeconds).toBeLessThan(5);
});
