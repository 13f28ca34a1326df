import { expect, test } from 'vitest';
import type { Machine } from '../harness/machine.js';
import { updateBaseline } from './baseline.js';
import type { Result, Results } from './results.js';

const commit = 'a'.repeat(40);
const undisturbed = { seconds: 1, stolenShare: 0.01, othersShare: 0.02 };
const measurement = {
  scenario: 's',
  case: 'c',
  spinners: 'none',
  verdict: 'met',
  taken: undisturbed,
  numbers: { load: 0.5 },
} as unknown as Result;
const resultsOf = (figures: readonly Partial<Result>[], machine: Partial<Machine> = {}, isQuick = false): Results => ({
  formatVersion: 2,
  isQuick,
  machine: { date: '2026-01-01T00:00:00.000Z', commit, ...machine } as Machine,
  figures: figures.map((more) => ({ ...measurement, ...more })),
});
const namesAndDates = ({ figures }: Results) =>
  figures.map(({ scenario, case: name, origin }) => [`${scenario}/${name}`, origin?.date.slice(0, 10)]);

test('merges partial results into the baseline and records the origin of each measurement', () => {
  const first = updateBaseline(undefined, resultsOf([{}, { case: 'd' }, { scenario: 't' }]));
  const second = updateBaseline(
    first.results,
    resultsOf([{ case: 'd', numbers: { load: 0.7 } }, { case: 'e' }], {
      date: '2026-02-02T00:00:00.000Z',
      commit: 'b'.repeat(40),
    }),
  );
  expect(namesAndDates(second.results)).toEqual([
    ['s/c', '2026-01-01'],
    ['s/d', '2026-02-02'],
    ['s/e', '2026-02-02'],
    ['t/c', '2026-01-01'],
  ]);
  expect(second.accepted).toEqual(['s/d', 's/e']);
  expect(second.results.figures[1]?.origin).toMatchObject({ commit: 'b'.repeat(40), load: 0.7 });
});

test('gives a stored measurement without an origin the origin of its results file', () => {
  const old = resultsOf([{}, { case: 'd' }], { commit: 'c'.repeat(40) });
  const { results } = updateBaseline(old, resultsOf([{ case: 'd' }]));
  expect(results.figures.map(({ origin }) => origin?.commit)).toEqual(['c'.repeat(40), commit]);
});

test('leaves the baseline unchanged and reports the reason when a measurement is rejected', () => {
  const kept = resultsOf([{}, { case: 'd' }]);
  const rejectionsOf = (results: Results) => {
    const grown = updateBaseline(kept, results);
    expect(grown.accepted).toEqual([]);
    expect(namesAndDates(grown.results)).toHaveLength(2);
    return [...grown.rejected].map(([reason, names]) => `${names.join()}: ${reason}`).join();
  };
  expect(rejectionsOf(resultsOf([{}, { case: 'd' }], {}, true))).toMatch(/^s\/c,s\/d: a quick run/);
  expect(rejectionsOf(resultsOf([{}], { commit: `${commit} with changes` }))).toContain('in no commit');
  expect(rejectionsOf(resultsOf([{ taken: { ...undisturbed, othersShare: 0.2 } }]))).toContain('a tenth of the machine');
  expect(rejectionsOf(resultsOf([{ verdict: 'absent' }]))).toContain('did not come');
  expect(rejectionsOf(resultsOf([{ verdict: 'no peer' }]))).toContain('lacks the peer');
});

test('accepts the other cases when one case was disturbed', () => {
  const { accepted, rejected } = updateBaseline(
    undefined,
    resultsOf([{ taken: { ...undisturbed, stolenShare: 0.2 } }, { case: 'd' }, { case: 'e', verdict: 'no peer' }]),
  );
  expect([accepted, rejected.size]).toEqual([['s/d', 's/e'], 1]);
});
