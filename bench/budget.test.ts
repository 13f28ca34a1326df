import { expect, test } from 'vitest';
import { type Past, withinBudget } from './budget.js';
import type { Run } from './plan.js';
import type { Result, Results } from './results.js';
import { cases, type Scenario } from './scenarios/row.js';

const runOf = (name: string, secondsMax = 500): Run => ({
  scenario: { name, secondsMax, cases: cases('c') } as Scenario,
  case: 'c',
  spinners: ['off', 'on'],
});
const on = (day: number) => `2026-01-0${day}T00:00:00.000Z`;
const keptOf = (name: string, day: number, spinners: Result['spinners']) =>
  ({ scenario: name, case: 'c', spinners, numbers: {}, origin: { date: on(day) } }) as unknown as Result;

const namesOf = (names: readonly string[], seconds: number, past: Partial<Past>) =>
  withinBudget(
    names.map((name) => runOf(name)),
    seconds,
    false,
    { durations: {}, baseline: undefined, ...past },
  ).map(({ scenario }) => scenario.name);

test('what was never taken comes first, then what was taken longest ago, until the time is filled', () => {
  const durations = {
    'new/c': { seconds: 60, date: on(3) },
    'old/c': { seconds: 60, date: on(1) },
    'long/c': { seconds: 600, date: on(2) },
  };
  const names = ['new', 'never', 'old', 'long'];
  // Of one that was never taken, a fifth of its limit is expected.
  expect(namesOf(names, 1000, { durations })).toEqual(['never', 'old', 'long', 'new']);
  expect(namesOf(names, 220, { durations })).toEqual(['never', 'old', 'new']);
  expect(namesOf(names, 59, { durations })).toEqual([]);
});

test('what is kept for this hardware counts as taken, by the oldest of its figures', () => {
  const figures = [
    keptOf('a', 5, 'off'),
    keptOf('a', 2, 'on'),
    keptOf('b', 3, 'off'),
    keptOf('b', 3, 'on'),
    keptOf('half', 1, 'off'),
  ];
  const baseline = { figures } as unknown as Results;
  expect(namesOf(['b', 'a', 'half'], 1000, { baseline })).toEqual(['half', 'a', 'b']);
  // A later run that was not kept counts as well: a case that is always disturbed must not come first for ever.
  expect(namesOf(['b', 'a', 'half'], 1000, { baseline, durations: { 'half/c': { seconds: 1, date: on(4) } } })).toEqual([
    'a',
    'b',
    'half',
  ]);
});
