import { expect, test } from 'vitest';
import { diskMsOf, type Sample, stolenWhileDisksIdle } from './idle-disk-steal.js';

/** Builds cumulative samples from per-interval used CPU ticks, stolen CPU ticks and disk busy time. */
function samplesOf(...intervals: (readonly [used: number, stolen: number, diskMs: number])[]): Sample[] {
  let last: Sample = { used: 7000, stolen: 900, diskMs: 50_000 };
  const later = intervals.map(([used, stolen, diskMs]) => {
    last = { used: last.used + used, stolen: last.stolen + stolen, diskMs: last.diskMs + diskMs };
    return last;
  });
  return [{ used: 7000, stolen: 900, diskMs: 50_000 }, ...later];
}

test('sums the busy time of all disks', () => {
  const diskstats = `   7       0 loop0 5 0 40 1 0 0 0 0 0 4 1 0 0 0 0 0 0
 254       0 vda 438943 66262 46533226 1551425 14507767 1514551 3193073504 60507327 0 4989144 69085975 220413 347 2568934168 3861416 4607182 3165806
`;
  expect(diskMsOf(diskstats)).toBe(4_989_148);
});

test('counts steal time only in intervals with idle disks', () => {
  expect(stolenWhileDisksIdle(samplesOf([400, 0, 0], [300, 100, 240], [396, 4, 3]))).toBe(0.005);
  expect(stolenWhileDisksIdle(samplesOf([300, 100, 0], [300, 100, 240]))).toBe(0.25);
});

test('returns undefined when the disks were idle too briefly', () => {
  expect(stolenWhileDisksIdle(samplesOf([50, 0, 0], [3000, 1000, 240]))).toBeUndefined();
  expect(stolenWhileDisksIdle([])).toBeUndefined();
});
