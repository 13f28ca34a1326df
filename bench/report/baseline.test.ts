import { expect, test } from 'vitest';
import type { Machine } from '../harness/machine.js';
import { type Baseline, updateBaseline } from './baseline.js';
import type { Result, Results } from './results.js';

const commit = 'a'.repeat(40);
const undisturbed = { seconds: 1, stealShare: 0.01, otherProcessesShare: 0.02 };
const measurement = {
  scenario: 's',
  case: 'c',
  coresAwake: 'none',
  verdict: 'met',
  conditions: undisturbed,
  numbers: { ours_s: 1 },
  runs: {},
  texts: {},
  goals: [],
  headline: { ours: 'ours_s', unit: 's' },
} as unknown as Result;
const resultsOf = (measurements: readonly Partial<Result>[], machine: Partial<Machine> = {}, isQuick = false): Results => ({
  formatVersion: 3,
  isQuick,
  machine: { date: '2026-01-01T00:00:00.000Z', commit, filesystem: {}, ...machine } as Machine,
  measurements: measurements.map((more) => ({ ...measurement, ...more })),
});
const namesAndDates = ({ measurements }: Baseline) => measurements.map(({ name, date }) => [name, date.slice(0, 10)]);

test('merges partial results into the baseline and records the date and commit of each measurement', () => {
  const first = updateBaseline(undefined, resultsOf([{}, { case: 'd' }, { scenario: 't' }]));
  const second = updateBaseline(
    first.baseline,
    resultsOf([{ case: 'd', numbers: { ours_s: 2 } }, { case: 'e' }], {
      date: '2026-02-02T00:00:00.000Z',
      commit: 'b'.repeat(40),
    }),
  );
  expect(namesAndDates(second.baseline)).toEqual([
    ['s/c', '2026-01-01'],
    ['s/d', '2026-02-02'],
    ['s/e', '2026-02-02'],
    ['t/c', '2026-01-01'],
  ]);
  expect(second.accepted).toEqual(['s/d', 's/e']);
  expect(second.baseline.measurements[1]).toMatchObject({ commit: 'bbbbbbbb', metrics: { ours_s: [2] } });
});

test('stores the median and spread of the main metrics, and drops individual runs and diagnostics', () => {
  const result: Partial<Result> = {
    numbers: { ours_s: 1.2345678, cpu_ratio: 0.5, ours_switches_per_gb: 9, ours_client_share_of_a_core: 0.95 },
    runs: { cpu_ratio: [0.45, 0.5, 0.6] },
    texts: { ack: 'stable media', sync: 'linked fdatasync' },
  };
  expect(updateBaseline(undefined, resultsOf([result], { kernel: '6', node: '22' })).baseline.measurements).toEqual([
    {
      ...{ name: 's/c', date: '2026-01-01T00:00:00.000Z', commit: 'aaaaaaaa', software: 'Linux 6, Node 22', otherLoad: 0.03 },
      ...{ ack: 'stable media', clientBound: 'Millrace (busy)' },
      metrics: { ours_s: [1.234568], cpu_ratio: [0.5, 0.2] },
    },
  ]);
});

test('leaves the baseline unchanged and reports the reason when a measurement is rejected', () => {
  const { baseline } = updateBaseline(undefined, resultsOf([{}, { case: 'd' }]));
  const rejectionsOf = (results: Results) => {
    const grown = updateBaseline(baseline, results);
    expect(grown.accepted).toEqual([]);
    expect(grown.baseline).toEqual(baseline);
    return [...grown.rejected].map(([reason, names]) => `${names.join()}: ${reason}`).join();
  };
  expect(rejectionsOf(resultsOf([{}, { case: 'd' }], {}, true))).toMatch(/^s\/c,s\/d: a quick run/);
  expect(rejectionsOf(resultsOf([{}], { commit: `${commit} with changes` }))).toContain('uncommitted changes');
  expect(rejectionsOf(resultsOf([{ conditions: { ...undisturbed, otherProcessesShare: 0.2 } }]))).toContain(
    '10 % of the machine',
  );
  expect(rejectionsOf(resultsOf([{ scenario: 'builds' }]))).toContain('compares two builds');
  expect(rejectionsOf(resultsOf([{ verdict: 'failed' }]))).toContain('produced no measurement');
  expect(rejectionsOf(resultsOf([{ texts: { unavailable: 'no Kafka' } }]))).toContain('lacks the peer');
});

test('accepts the other cases when one case was disturbed', () => {
  const { accepted, rejected } = updateBaseline(
    undefined,
    resultsOf([
      { conditions: { ...undisturbed, stealShare: 0.2 } },
      { case: 'd' },
      { case: 'e', texts: { unavailable: 'no Kafka' } },
    ]),
  );
  expect([accepted, rejected.size]).toEqual([['s/d', 's/e'], 1]);
});
