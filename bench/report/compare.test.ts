import { expect, test } from 'vitest';
import type { Machine } from '../harness/machine.js';
import { updateBaseline } from './baseline.js';
import { compareResults, differenceTable } from './compare.js';
import type { Result, Results } from './results.js';

const machine = { cores: 2, memoryGib: 8, processor: 'p', filesystem: { type: 'ext4' } } as Machine;

const measurementOf = (
  runs: Readonly<Record<string, readonly [number, number, number]>>,
  more: Partial<Result> = {},
): Result => ({
  scenario: 's',
  case: 'c',
  coresAwake: 'none',
  verdict: 'met',
  misses: [],
  goals: [{ metric: 'cpu_ratio', bound: 'at most', value: 1 }],
  headline: { ours: 'ours_mb_per_s', unit: 'MB/s' },
  remarks: [],
  conditions: { seconds: 1, stealShare: 0, otherProcessesShare: 0 },
  texts: {},
  numbers: Object.fromEntries(Object.entries(runs).map(([name, [, middle]]) => [name, middle])),
  runs,
  ...more,
});
const resultsOf = (measurement: Result, more: Partial<Results> = {}): Results => ({
  formatVersion: 3,
  isQuick: false,
  machine,
  measurements: [measurement],
  ...more,
});
const verdictsOf = (before: Result, after: Result) => {
  const differences = compareResults(resultsOf(before), resultsOf(after));
  return typeof differences === 'string' ? differences : differences.map(({ metric, verdict }) => `${metric} ${verdict}`);
};

test('rates higher throughput as better, higher latency as worse, and follows the bound of a goal', () => {
  const before = measurementOf({ ours_mb_per_s: [99, 100, 101], ours_p99_ms: [1, 1, 1], cpu_ratio: [1, 1, 1] });
  const after = measurementOf({ ours_mb_per_s: [129, 130, 131], ours_p99_ms: [2, 2, 2], cpu_ratio: [0.5, 0.5, 0.5] });
  expect(verdictsOf(before, after)).toEqual(['ours_mb_per_s better', 'ours_p99_ms worse', 'cpu_ratio better']);
});

test('reports a regression in a main result that has no goal', () => {
  const of = (cost: number, rate: number) =>
    measurementOf(
      { cpu_ratio: [cost, cost, cost], librdkafka_gap_ms: [cost, cost, cost], rate_ratio: [rate, rate, rate] },
      { goals: [] },
    );
  expect(verdictsOf(of(1, 2), of(2, 1))).toEqual(['cpu_ratio worse', 'librdkafka_gap_ms worse', 'rate_ratio worse']);
});

test('treats a change within the spread between runs as noise', () => {
  const [steady, noisy] = [measurementOf({ ours_mb_per_s: [100, 100, 100] }), measurementOf({ ours_mb_per_s: [90, 115, 140] })];
  expect(verdictsOf(steady, noisy)).toEqual(['ours_mb_per_s within noise']);
  expect(verdictsOf(steady, measurementOf({ ours_mb_per_s: [114, 115, 116] }))).toEqual(['ours_mb_per_s better']);
});

test('counts other load on the machine as noise, except for ratios', () => {
  const before = measurementOf({ ours_mb_per_s: [100, 100, 100], cpu_ratio: [1, 1, 1] });
  const conditions = { seconds: 1, stealShare: 0.05, otherProcessesShare: 0.2 };
  const after = measurementOf({ ours_mb_per_s: [80, 80, 80], cpu_ratio: [1.2, 1.2, 1.2] }, { conditions });
  expect(verdictsOf(before, after)).toEqual(['ours_mb_per_s within noise', 'cpu_ratio worse']);
});

test('attributes a change that the peer shares to the machine, and gives the peer no verdict', () => {
  const before = measurementOf({ ours_mb_per_s: [100, 100, 100], bare_mb_per_s: [200, 200, 200] });
  const after = measurementOf({ ours_mb_per_s: [70, 70, 70], bare_mb_per_s: [140, 140, 140] });
  expect(verdictsOf(before, after)).toEqual(['ours_mb_per_s within noise']);
});

test('rates a measurement that failed as worse and ignores its leftover numbers', () => {
  const before = measurementOf({ ours_mb_per_s: [100, 100, 100], cpu_ratio: [1, 1, 1] });
  const silent = measurementOf({}, { verdict: 'failed' });
  const failed = measurementOf({ ours_mb_per_s: [200, 200, 200], cpu_ratio: [0.5, 0.5, 0.5] }, { verdict: 'failed' });
  expect([verdictsOf(before, silent), verdictsOf(before, failed)]).toEqual([['ours_mb_per_s worse'], ['ours_mb_per_s worse']]);
  expect(verdictsOf(failed, before)).toBe('the results have no measurement in common');
  const differences = compareResults(resultsOf(before), resultsOf(silent));
  expect(typeof differences === 'string' ? differences : differenceTable(differences)).toMatch(
    /^s\/c +ours_mb_per_s +100 +failed .* worse$/m,
  );
});

test('applies machine noise to every metric that is not a ratio, whatever its name', () => {
  const goals = [{ metric: 'ready_s', bound: 'at most', value: 0.5 }] as const;
  const conditions = { seconds: 1, stealShare: 0.1, otherProcessesShare: 0.2 };
  const of = (seconds: number, more: Partial<Result> = {}) =>
    measurementOf({ ready_s: [seconds, seconds, seconds] }, { goals, ...more });
  expect(verdictsOf(of(0.3), of(0.4))).toEqual(['ready_s worse']);
  expect(verdictsOf(of(0.3), of(0.4, { conditions }))).toEqual(['ready_s within noise']);
  const withPeer = (ready: number, bare: number) =>
    measurementOf({ ready_s: [ready, ready, ready], bare_ready_s: [bare, bare, bare] }, { goals });
  expect(verdictsOf(withPeer(0.3, 0.15), withPeer(0.4, 0.2))).toEqual(['ready_s within noise']);
});

test('gives no verdict for harness and peer metrics, even if they have a goal', () => {
  const goals = ['bare_missing', 'runs_not_sustained'].map((metric) => ({ metric, bound: 'at most' as const, value: 0 }));
  const of = (value: number) =>
    measurementOf(
      {
        ours_mb_per_s: [1, 1, 1],
        ours_send_delay_ms: [value, value, value],
        ours_client_per_gb: [value, value, value],
        bare_missing: [value - 1, value - 1, value - 1],
        runs_not_sustained: [value - 1, value - 1, value - 1],
      },
      { goals },
    );
  expect(verdictsOf(of(1), of(50))).toEqual(['ours_mb_per_s within noise']);
});

test('treats halving and doubling as equally large changes, and any rise from a zero goal as worse', () => {
  const goals = [{ metric: 'ours_missing', bound: 'at most', value: 0 }] as const;
  const before = measurementOf({ ours_mb_per_s: [60, 100, 140], ours_missing: [0, 0, 0] }, { goals });
  const after = measurementOf({ ours_mb_per_s: [40, 40, 40], ours_missing: [0, 1, 1] }, { goals });
  expect(verdictsOf(before, after)).toEqual(['ours_mb_per_s worse', 'ours_missing worse']);
  expect(verdictsOf(before, before)).toEqual(['ours_mb_per_s within noise', 'ours_missing within noise']);
});

test('assumes a wide noise band when there is only one run', () => {
  const one = (rate: number) => ({ ...measurementOf({ ours_mb_per_s: [rate, rate, rate] }), runs: {} });
  expect([verdictsOf(one(100), one(140)), verdictsOf(one(100), one(150))]).toEqual([
    ['ours_mb_per_s within noise'],
    ['ours_mb_per_s better'],
  ]);
});

test('gives no verdict for the tail latency of a single run unless it has a goal', () => {
  const one = (ms: number, more: Partial<Result> = {}) => ({
    ...measurementOf({ ours_p99_ms: [ms, ms, ms], ours_p50_ms: [1, 1, 1] }, more),
    runs: {},
  });
  expect(verdictsOf(one(60), one(15))).toEqual(['ours_p50_ms within noise']);
  const goals = [{ metric: 'ours_p99_ms', bound: 'at most', value: 20 }] as const;
  expect(verdictsOf(one(60, { goals }), one(15, { goals }))).toContain('ours_p99_ms better');
});

test('compares with a baseline by its stored medians and spreads', () => {
  const saved = resultsOf(measurementOf({ ours_mb_per_s: [90, 100, 110] }), { machine: { ...machine, commit: 'a'.repeat(40) } });
  const { baseline } = updateBaseline(undefined, saved);
  const compareAt = (rate: number) => compareResults(baseline, resultsOf(measurementOf({ ours_mb_per_s: [rate, rate, rate] })));
  expect([91, 88].map(compareAt)).toMatchObject([[{ before: 100, verdict: 'within noise' }], [{ verdict: 'worse' }]]);
  expect(compareResults(baseline, { ...saved, isQuick: true })).toContain('quick');
});

test('returns an explanation when results are not comparable', () => {
  const results = resultsOf(measurementOf({ ours_mb_per_s: [1, 1, 1] }));
  expect(compareResults(results, { ...results, machine: { ...machine, cores: 64 } })).toContain('64-cores-8-gib-p-ext4');
  expect(compareResults(results, { ...results, isQuick: true })).toContain('quick');
  expect(compareResults(results, resultsOf(measurementOf({}, { case: 'd' })))).toBe('the results have no measurement in common');
});
