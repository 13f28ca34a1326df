import { expect, test } from 'vitest';
import { compareCounts, isFailure } from './growth.js';

const verdictsOf = (baseline: Readonly<Record<string, number>>, now: Readonly<Record<string, number>>) =>
  compareCounts({ w: baseline }, { w: now }).map((outcome) => `${outcome.verdict}${isFailure(outcome) ? '!' : ''}`);

test('allows byte counts almost no growth and call counts a little', () => {
  expect(verdictsOf({ copies_per_byte: 1 }, { copies_per_byte: 1.01 })).toEqual(['as kept']);
  expect(verdictsOf({ copies_per_byte: 1 }, { copies_per_byte: 1.1 })).toEqual(['GREW!']);
  expect(verdictsOf({ crossings_per_batch: 2 }, { crossings_per_batch: 2.3 })).toEqual(['as kept']);
  expect(verdictsOf({ crossings_per_batch: 2 }, { crossings_per_batch: 3 })).toEqual(['GREW!']);
  expect(verdictsOf({ heap_kib_per_batch: 0.2 }, { heap_kib_per_batch: 1.1 })).toEqual(['as kept']);
  expect(verdictsOf({ heap_kib_per_batch: 20 }, { heap_kib_per_batch: 25 })).toEqual(['GREW!']);
  expect(verdictsOf({ native_allocations_per_batch: 26 }, { native_allocations_per_batch: 26.8 })).toEqual(['as kept']);
  expect(verdictsOf({ native_allocations_per_batch: 26 }, { native_allocations_per_batch: 27 })).toEqual(['GREW!']);
  // Timers keep firing while only a few batches are fetched.
  expect(verdictsOf({ system_calls_per_batch: 0 }, { system_calls_per_batch: 0.08 })).toEqual(['as kept']);
});

test('allows more allocation variance when JavaScript wakes up for every batch', () => {
  const baseline = { wakes_per_batch: 0.93, native_allocations_per_batch: 53.2 };
  expect(verdictsOf(baseline, { wakes_per_batch: 1.01, native_allocations_per_batch: 56.2 })).toEqual(['as kept', 'as kept']);
  expect(verdictsOf(baseline, { wakes_per_batch: 1.01, native_allocations_per_batch: 61 })).toEqual(['as kept', 'GREW!']);
});

test.each([
  { count: 'javascript_wakes_per_mb', kept: 0, noisy: 25, regressed: 100 },
  { count: 'crossings_per_mb', kept: 0, noisy: 200, regressed: 1000 },
  { count: 'thread_wakes_per_mb', kept: 400, noisy: 600, regressed: 700 },
  { count: 'system_calls_per_mb', kept: 500, noisy: 800, regressed: 1300 },
])(
  'at 100 rounds per MB, allows $count to go from $kept to $noisy but not to $regressed',
  ({ count, kept, noisy, regressed }) => {
    const countsOf = (value: number) => ({ [count]: value, rounds_per_mb: 100 });
    expect(verdictsOf(countsOf(kept), countsOf(noisy))).toEqual(['as kept', 'as kept']);
    expect(verdictsOf(countsOf(kept), countsOf(regressed))).toEqual(['GREW!', 'as kept']);
  },
);

test('reports a decrease without failing', () => {
  expect(verdictsOf({ copies_per_byte: 1 }, { copies_per_byte: 0.5 })).toEqual(['fell']);
});

test('fails when a count disappears or is not in the baseline', () => {
  expect(verdictsOf({ a: 1 }, {})).toEqual(['GONE!']);
  expect(verdictsOf({}, { a: 1 })).toEqual(['NOT KEPT!']);
  expect(verdictsOf({ a: 1 }, { a: Number.NaN })).toEqual(['GONE!']);
});
