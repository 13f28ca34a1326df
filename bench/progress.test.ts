import { expect, test } from 'vitest';
import { planRuns, type Run } from './plan.js';
import { expectedSeconds, progressLine, secondsLeft, wordsOf } from './progress.js';
import { scenarios } from './scenarios/table.js';

const [run] = planRuns(scenarios, { targets: ['many-partitions/16'], isQuick: true, spinners: 'both' }) as [Run];
const durations = { 'quick many-partitions/16': { seconds: 42, date: '' } };

test('a case takes what it took the last time; a whole run knows nothing of a quick one', () => {
  expect(expectedSeconds(run, true, durations)).toBe(42);
  const byTheTable = expectedSeconds(run, false, {});
  expect(byTheTable).toBeGreaterThan(1);
  expect(expectedSeconds(run, false, durations)).toBe(byTheTable);
});

test('one that has never run takes as long as the longest of its scenario, if the table lets expect that much', () => {
  const short = { 'quick many-partitions/1': { seconds: 2, date: '' }, 'quick many-partitions/256': { seconds: 1, date: '' } };
  expect(expectedSeconds(run, true, short)).toBe(2);
  const long = { ...short, 'quick many-partitions/256': { seconds: 9000, date: '' } };
  expect(expectedSeconds(run, true, long)).toBe(expectedSeconds(run, true, {}));
});

test('what is left never falls below what comes behind', () => {
  const seconds = [10, 20, 30];
  expect(secondsLeft({ index: 1, seconds, elapsed: 5 })).toBe(45);
  expect(secondsLeft({ index: 1, seconds, elapsed: 500 })).toBe(30);
  expect(progressLine(run, { index: 1, seconds, elapsed: 5 })).toBe(
    '2/3 many-partitions, 16: 5 s of about 20 s; about 45 s left',
  );
});

test('times in words', () => {
  expect([99.4, 100, 3600, 9000].map(wordsOf)).toEqual(['99 s', '2 min', '60 min', '2.5 h']);
});
