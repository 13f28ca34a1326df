import { createHistogram } from 'node:perf_hooks';
import { expect, test } from 'vitest';
import { loopDelayOf } from './loop-delay.js';

test('reports no delay for punctual timers and discards old samples', () => {
  const ticks = createHistogram();
  const after = (ms: number, count: number) => {
    for (let index = 0; index < count; index++) ticks.record(ms * 1e6);
    return loopDelayOf(ticks);
  };
  expect(loopDelayOf(ticks)).toBe(0);
  expect(after(100, 50)).toBeCloseTo(0, 3);
  expect(after(1100, 500)).toBeCloseTo(1, 2);
  expect(after(100, 50)).toBeCloseTo(1, 2);
  expect(after(100, 50)).toBeCloseTo(0, 3);
});
