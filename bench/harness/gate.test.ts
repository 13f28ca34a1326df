import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import type { Scenario, Target } from '../scenarios/definition.js';
import { scenarios } from '../scenarios/table.js';
import { isFailure, judge } from './gate.js';
import type { Measurement } from './measurement.js';
import { type PlannedCase, planCases } from './plan.js';
import { quotedTargets } from './quoted.js';

const ratio: Target = { metric: 'cpu_ratio', bound: 'at most', value: 1.3, kind: 'ratio' };
const absolute: Target = { metric: 'first_ack_s', bound: 'at most', value: 1, kind: 'absolute' };
const laps: Target = { metric: 'laps', bound: 'at least', value: 8, kind: 'ratio', isFullRunOnly: true };

function plannedCaseOf(targets: readonly Target[], spinners: PlannedCase['spinners'] = ['none']): PlannedCase {
  const scenario: Scenario = {
    name: 's',
    program: 'native',
    cases: [{ name: 'c' }],
    spinners,
    shown: { ours: 'ours', unit: 's' },
    targets,
    remarks: [],
    secondsMax: 1,
  };
  return { scenario, case: 'c', spinners };
}

const measurementOf = (numbers: Measurement['numbers'], spinners: Measurement['spinners'] = 'none'): Measurement => ({
  scenario: 's',
  case: 'c',
  spinners,
  texts: {},
  numbers: { ours: 1, ...numbers },
  laps: {},
  latencies: {},
});

const verdictOf = (target: Target, numbers: Measurement['numbers']) =>
  judge(plannedCaseOf([target]), [measurementOf(numbers)], false)[0]?.verdict;

test('a ratio target has no slack', () => {
  expect(verdictOf(ratio, { cpu_ratio: 1.3 })).toBe('met');
  expect(verdictOf(ratio, { cpu_ratio: 1.3001 })).toBe('missed');
});

test('a missed target reports the spread of its runs', () => {
  const measurement = { ...measurementOf({ cpu_ratio: 1.4 }), laps: { cpu_ratio: [1.2, 1.4, 1.54] } };
  expect(judge(plannedCaseOf([ratio]), [measurement], false)[0]?.misses).toEqual(['cpu_ratio 1.4 ±14%, at most 1.3']);
});

test('an absolute target has twofold slack', () => {
  expect([1, 2, 2.01].map((first_ack_s) => verdictOf(absolute, { first_ack_s }))).toEqual(['met', 'slack', 'missed']);
});

test('a lower bound is met by equal or higher values', () => {
  expect([7, 8, 9].map((count) => verdictOf(laps, { laps: count }))).toEqual(['missed', 'met', 'met']);
});

test('a missing or NaN target metric is absent, not met', () => {
  expect(verdictOf(ratio, {})).toBe('absent');
  expect(verdictOf(ratio, { cpu_ratio: Number.NaN })).toBe('absent');
});

test('a missing measurement gets a row and fails even without --gate', () => {
  const rows = judge(plannedCaseOf([], ['off', 'on']), [measurementOf({}, 'off')], false);
  expect(rows.map(({ spinners, verdict }) => [spinners, verdict])).toEqual([
    ['off', 'no target'],
    ['on', 'absent'],
  ]);
  expect(rows.map((row) => isFailure(row, false))).toEqual([false, true]);
});

test('ignores a measurement that belongs to another case', () => {
  expect(judge(plannedCaseOf([]), [{ ...measurementOf({}), case: 'd' }], false)[0]?.verdict).toBe('absent');
});

test('a target quoted from another machine has the slack of an absolute target', () => {
  const row = scenarios.find(({ name }) => name === 'websocket-shapes') ?? expect.fail();
  const verdictAt = (rate: number) => {
    const run: PlannedCase = { scenario: row, case: '1000 records at a time', spinners: ['none'] };
    const measurement = { ...measurementOf({ ours_krecords_per_s: rate }), scenario: row.name, case: run.case };
    return judge(run, [measurement], false)[0] ?? expect.fail();
  };
  expect([500, 300, 200].map((rate) => verdictAt(rate).verdict)).toEqual(['met', 'slack', 'missed']);
  expect(verdictAt(500).targets[0]?.quoted).toContain('Iggy');
});

test('quoted targets refer to existing cases', () => {
  const runs = planCases(scenarios, { targets: [], isQuick: false, spinners: 'both' });
  if (typeof runs === 'string') throw new Error(runs);
  const quoted = runs.filter((run) => quotedTargets(run).length > 0);
  expect(quoted.map(({ scenario }) => scenario.name)).toEqual(['websocket-shapes', 'kafka-shapes']);
});

test('a target applies to every case of its scenario', () => {
  const table = scenarios.find(({ name }) => name === 'many-partitions');
  assert(table !== undefined);
  const numbers = { ours_mb_per_s: 1, wall_ratio: 1, cpu_ratio: 1, laps: 8, amplification: 2.3 };
  for (const { name } of table.cases) {
    const run: PlannedCase = { scenario: table, case: name, spinners: ['off'] };
    const measurement: Measurement = { ...measurementOf({}, 'off'), scenario: table.name, case: name, numbers };
    const limit = name === '1' ? 2.26 : 2.2;
    expect(judge(run, [measurement], false)[0]).toMatchObject({
      verdict: 'missed',
      misses: [`amplification 2.3, at most ${limit}`],
    });
  }
});

test('the worst outcome of several targets is the verdict, and every miss is listed', () => {
  const measurement = measurementOf({ cpu_ratio: 2, first_ack_s: 1.5, laps: 9 });
  const [row] = judge(plannedCaseOf([laps, absolute, ratio]), [measurement], false);
  expect(row).toMatchObject({ verdict: 'missed', misses: ['first_ack_s 1.5, at most 1', 'cpu_ratio 2, at most 1.3'] });
});

test('a quick run skips the targets that apply only to full runs', () => {
  const measurements = [measurementOf({ laps: 3, cpu_ratio: 1 })];
  expect(judge(plannedCaseOf([laps, ratio]), measurements, true)[0]?.verdict).toBe('met');
  expect(judge(plannedCaseOf([laps, ratio]), measurements, false)[0]?.verdict).toBe('missed');
});

test('a missed target fails only with --gate, and a miss within the slack never fails', () => {
  const missed = judge(plannedCaseOf([ratio]), [measurementOf({ cpu_ratio: 2 })], false);
  const slack = judge(plannedCaseOf([absolute]), [measurementOf({ first_ack_s: 2 })], false);
  expect([...missed, ...slack].map((row) => [isFailure(row, false), isFailure(row, true)])).toEqual([
    [false, true],
    [false, false],
  ]);
});

test('a missing peer waives only the targets that need it', () => {
  const lacking = (numbers: Measurement['numbers']): Measurement => ({
    ...measurementOf(numbers),
    texts: { lacks: 'go is not installed' },
  });
  const verdictWith = (numbers: Measurement['numbers']) => judge(plannedCaseOf([ratio, absolute]), [lacking(numbers)], false)[0];
  expect(verdictWith({ first_ack_s: 1 })).toMatchObject({ verdict: 'no peer', misses: ['go is not installed'] });
  expect(verdictWith({ first_ack_s: 3 })).toMatchObject({ verdict: 'missed' });
  expect(isFailure(judge(plannedCaseOf([ratio]), [lacking({})], false)[0] ?? expect.fail(), true)).toBe(false);
});

test('no measurement is expected when the client that drives Millrace is not installed', () => {
  const empty: Measurement = { ...measurementOf({}), texts: { lacks: 'java is not installed' }, numbers: {} };
  expect(judge(plannedCaseOf([ratio]), [empty], false)[0]).toMatchObject({
    verdict: 'no peer',
    misses: ['java is not installed'],
  });
  expect(judge(plannedCaseOf([ratio]), [{ ...empty, texts: {} }], false)[0]).toMatchObject({ verdict: 'absent' });
});

test('the highest fan-out rate must be sustained by all variants in every run', () => {
  const [run] = planCases(scenarios, { targets: ['fan-out/1000 highest'], isQuick: false, spinners: 'both' });
  assert(typeof run === 'object');
  const numbers = { ours_cpu_per_million: 1, cpu_ratio: 1, ours_missing: 0, bare_missing: 0 };
  const verdictAt = (laps_not_borne: number) => {
    const measurement = { ...measurementOf({ ...numbers, laps_not_borne }), scenario: 'fan-out', case: run.case };
    return judge(run, [measurement], false)[0]?.verdict;
  };
  expect([0, 1].map(verdictAt)).toEqual(['met', 'missed']);
});
