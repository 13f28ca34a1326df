import { expect, test } from 'vitest';
import { type Counts, Pace } from './pace.js';

/** A fake broker with a given record rate, which records the duration of each run. */
function brokerAt(recordsPerSecond: number) {
  const broker = {
    recordsPerSecond,
    runs: [] as number[],
    async run({ count, warmUpCount }: Counts) {
      const steadySeconds = (count - warmUpCount) / broker.recordsPerSecond;
      broker.runs.push(steadySeconds);
      return { recordsPerSecond: broker.recordsPerSecond, steadySeconds };
    },
  };
  return broker;
}

const length = { runSeconds: 30, countMax: 1e9 };

test('warms up for the length of one run, however small the first record count is', async () => {
  const broker = brokerAt(1000);
  await Pace.calibrate(length, 500, broker.run);
  expect(broker.runs).toEqual([0.5, 10, 10, 10]);
});

test('repeats a run that ended early because the broker got faster, but not one that ran long', async () => {
  const broker = brokerAt(1000);
  const pace = await Pace.calibrate(length, 30_000, broker.run);
  broker.recordsPerSecond = 2000;
  expect(await pace.fullRun(broker.run)).toMatchObject({ steadySeconds: expect.closeTo(35), tooShortCount: 1 });
  broker.recordsPerSecond = 1000;
  await pace.fullRun(broker.run);
  await pace.fullRun(broker.run);
  expect(broker.runs).toEqual([30, 17.5, 35, 70, 35].map((seconds) => expect.closeTo(seconds)));
});

test('accepts a short run that has the maximum record count', async () => {
  const broker = brokerAt(1000);
  const pace = await Pace.calibrate({ ...length, countMax: 5000 }, 1000, broker.run);
  expect((await pace.fullRun(broker.run)).steadySeconds).toBeLessThan(5);
});

test.each([100, 1000, 5000, 1e6])('at %i records/s, no step exceeds the total, also if the broker gets faster', async (rate) => {
  const [broker, totalCountMax] = [brokerAt(rate), 60_000];
  let sentCount = 0;
  const run = (counts: Counts) => {
    sentCount += counts.count;
    broker.recordsPerSecond *= 1.5;
    return broker.run(counts);
  };
  const pace = await Pace.calibrate({ ...length, countMax: totalCountMax, totalCountMax }, 500, run);
  expect(sentCount).toBeLessThanOrEqual(totalCountMax);
  sentCount = 0;
  await pace.fullRun(run);
  expect(sentCount).toBeGreaterThan(0);
  expect(sentCount).toBeLessThanOrEqual(totalCountMax);
});
