import { expect, test } from 'vitest';
import { atLeast, atMost, type Goal, hold, type Scenario } from '../scenarios/definition.js';
import { isFailure, judge, outcomeOf } from './goals.js';
import type { Measurement } from './measurement.js';
import type { PlannedCase } from './plan.js';

const ratio = atMost('cpu_ratio', 1.3);
const held = hold(atMost('first_ack_s', 1));
const rate = atLeast('rate_ratio', 8);

function plannedCaseOf(goals: readonly Goal[], coresAwake: PlannedCase['coresAwake'] = ['none']): PlannedCase {
  const scenario: Scenario = {
    name: 's',
    program: 's.js',
    cases: [{ name: 'c' }],
    coresAwake,
    headline: { ours: 'ours', unit: 's' },
    goals,
    remarks: [],
    secondsMax: 1,
  };
  return { scenario, case: 'c', coresAwake };
}

const measurementOf = (numbers: Measurement['numbers'], coresAwake: Measurement['coresAwake'] = 'none'): Measurement => ({
  scenario: 's',
  case: 'c',
  coresAwake,
  texts: {},
  numbers: { ours: 1, ...numbers },
  runs: {},
});

const verdictOf = (goal: Goal, numbers: Measurement['numbers']) =>
  judge(plannedCaseOf([goal]), [measurementOf(numbers)])[0]?.verdict;

test('a goal without a tolerance is missed by any excess', () => {
  expect(verdictOf(ratio, { cpu_ratio: 1.3 })).toBe('met');
  expect(verdictOf(ratio, { cpu_ratio: 1.3001 })).toBe('missed');
});

test('a held goal is nearly met up to 15 % beyond its bound, in either direction', () => {
  expect([1, 1.14, 1.16].map((first_ack_s) => verdictOf(held, { first_ack_s }))).toEqual(['met', 'nearly met', 'missed']);
  expect([8, 6.9, 6.7].map((rate_ratio) => verdictOf(hold(rate), { rate_ratio }))).toEqual(['met', 'nearly met', 'missed']);
});

test('a median that meets or misses a goal by less than the spread of its runs is not shown', () => {
  expect([0.01, 13.37].map((spread) => outcomeOf(ratio, 0.89, spread))).toEqual(['met', 'not shown']);
  expect([0.01, 0.2].map((spread) => outcomeOf(ratio, 1.4, spread))).toEqual(['missed', 'not shown']);
  expect(outcomeOf(atMost('lost', 0), 1, 5)).toBe('missed');
});

test('the worst outcome of several goals is the verdict, and every miss is listed', () => {
  const measurement = measurementOf({ cpu_ratio: 2, first_ack_s: 1.1, rate_ratio: 9 });
  const [row] = judge(plannedCaseOf([rate, held, ratio]), [measurement]);
  expect(row).toMatchObject({ verdict: 'missed', misses: ['first_ack_s 1.1, at most 1', 'cpu_ratio 2, at most 1.3'] });
});

test('a missing or NaN goal metric fails the measurement', () => {
  expect(verdictOf(ratio, {})).toBe('failed');
  expect(verdictOf(ratio, { cpu_ratio: Number.NaN })).toBe('failed');
});

test('a missing measurement gets a row and fails even without --fail-on-miss', () => {
  const rows = judge(plannedCaseOf([], ['off', 'on']), [measurementOf({}, 'off')]);
  expect(rows.map(({ coresAwake, verdict }) => [coresAwake, verdict])).toEqual([
    ['off', 'no goal'],
    ['on', 'failed'],
  ]);
  expect(rows.map((row) => isFailure(row, false))).toEqual([false, true]);
});

test('ignores a measurement that belongs to another case', () => {
  expect(judge(plannedCaseOf([]), [{ ...measurementOf({}), case: 'd' }])[0]?.verdict).toBe('failed');
});

test('a missed goal fails only with --fail-on-miss, and a miss within the tolerance never fails', () => {
  const missed = judge(plannedCaseOf([ratio]), [measurementOf({ cpu_ratio: 2 })]);
  const nearlyMet = judge(plannedCaseOf([held]), [measurementOf({ first_ack_s: 1.1 })]);
  expect([...missed, ...nearlyMet].map((row) => [isFailure(row, false), isFailure(row, true)])).toEqual([
    [false, true],
    [false, false],
  ]);
});

test('a missing peer waives only the goals that need it', () => {
  const lacking = (numbers: Measurement['numbers']): Measurement => ({
    ...measurementOf(numbers),
    texts: { unavailable: 'go is not installed' },
  });
  const verdictWith = (numbers: Measurement['numbers']) => judge(plannedCaseOf([ratio, held]), [lacking(numbers)])[0];
  expect(verdictWith({ first_ack_s: 1 })).toMatchObject({ verdict: 'no peer', misses: ['go is not installed'] });
  expect(verdictWith({ first_ack_s: 3 })).toMatchObject({ verdict: 'missed' });
  expect(isFailure(judge(plannedCaseOf([ratio]), [lacking({})])[0] ?? expect.fail(), true)).toBe(false);
});

test('no measurement is expected when the client that drives Millrace is not installed', () => {
  const empty: Measurement = { ...measurementOf({}), texts: { unavailable: 'java is not installed' }, numbers: {} };
  expect(judge(plannedCaseOf([ratio]), [empty])[0]).toMatchObject({
    verdict: 'no peer',
    misses: ['java is not installed'],
  });
  expect(judge(plannedCaseOf([ratio]), [{ ...empty, texts: {} }])[0]).toMatchObject({ verdict: 'failed' });
});
