import { expect, test } from 'vitest';
import type { Baseline } from '../report/baseline.js';
import { cases, type Scenario } from '../scenarios/definition.js';
import { type History, withinBudget } from './budget.js';
import type { PlannedCase } from './plan.js';

const runOf = (name: string, secondsMax = 500): PlannedCase => ({
  scenario: { name, secondsMax, cases: cases('c') } as Scenario,
  case: 'c',
  coresAwake: ['off', 'on'],
});
const on = (day: number) => `2026-01-0${day}T00:00:00.000Z`;
const baselineEntry = (name: string, day: number, mode: 'off' | 'on') => ({
  name: mode === 'on' ? `${name}/c, cores awake` : `${name}/c`,
  date: on(day),
});

const namesOf = (names: readonly string[], seconds: number, past: Partial<History>) =>
  withinBudget(
    names.map((name) => runOf(name)),
    seconds,
    false,
    { durations: {}, baseline: undefined, ...past },
  ).map(({ scenario }) => scenario.name);

test('fills the time budget with never-measured cases first, then the least recently measured', () => {
  const durations = {
    'new/c': { seconds: 60, date: on(3) },
    'old/c': { seconds: 60, date: on(1) },
    'long/c': { seconds: 600, date: on(2) },
  };
  const names = ['new', 'never', 'old', 'long'];
  // A case that was never measured is estimated at a fifth of its time limit.
  expect(namesOf(names, 1000, { durations })).toEqual(['never', 'old', 'long', 'new']);
  expect(namesOf(names, 220, { durations })).toEqual(['never', 'old', 'new']);
  expect(namesOf(names, 59, { durations })).toEqual([]);
});

test('dates a case in the baseline by its oldest measurement', () => {
  const measurements = [
    baselineEntry('a', 5, 'off'),
    baselineEntry('a', 2, 'on'),
    baselineEntry('b', 3, 'off'),
    baselineEntry('b', 3, 'on'),
    baselineEntry('half', 1, 'off'),
  ];
  const baseline = { measurements } as unknown as Baseline;
  expect(namesOf(['b', 'a', 'half'], 1000, { baseline })).toEqual(['half', 'a', 'b']);
  // A later measurement counts even if it did not enter the baseline. Otherwise a case that is always disturbed would always
  // come first.
  expect(namesOf(['b', 'a', 'half'], 1000, { baseline, durations: { 'half/c': { seconds: 1, date: on(4) } } })).toEqual([
    'a',
    'b',
    'half',
  ]);
});
