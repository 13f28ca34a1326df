import { expect, test } from 'vitest';
import { scenarios } from '../scenarios/table.js';
import { type PlannedCase, planCases } from './plan.js';
import { expectedSeconds, formatDuration, progressLine, secondsLeft } from './progress.js';

const [planned] = planCases(scenarios, { names: ['many-groups/1'], coresAwake: 'both' }) as [PlannedCase];
const cases = planned.scenario.cases.flatMap((each) => ['1', '10', '1000'].map((name) => ({ ...each, name })));
const run = { ...planned, scenario: { ...planned.scenario, cases } };
const durations = { 'quick many-groups/1': { seconds: 42, date: '' } };

test('estimates a case from its last duration, and keeps quick and full durations apart', () => {
  expect(expectedSeconds(run, true, durations)).toBe(42);
  const byTheTable = expectedSeconds(run, false, {});
  expect(byTheTable).toBeGreaterThan(1);
  expect(expectedSeconds(run, false, durations)).toBe(byTheTable);
});

test('estimates a new case from the longest of its scenario, capped by the default estimate', () => {
  const short = { 'quick many-groups/10': { seconds: 2, date: '' }, 'quick many-groups/1000': { seconds: 1, date: '' } };
  expect(expectedSeconds(run, true, short)).toBe(2);
  const long = { ...short, 'quick many-groups/1000': { seconds: 9000, date: '' } };
  expect(expectedSeconds(run, true, long)).toBe(expectedSeconds(run, true, {}));
});

test('the remaining time never drops below the estimate for the later cases', () => {
  const seconds = [10, 20, 30];
  expect(secondsLeft({ index: 1, seconds, elapsed: 5 })).toBe(45);
  expect(secondsLeft({ index: 1, seconds, elapsed: 500 })).toBe(30);
  expect(progressLine(run, { index: 1, seconds, elapsed: 5 })).toBe('2/3 many-groups, 1: 5 s of about 20 s; about 45 s left');
});

test('formats durations in seconds, minutes or hours', () => {
  expect([99.4, 100, 3600, 9000].map(formatDuration)).toEqual(['99 s', '2 min', '60 min', '2.5 h']);
});
