import { expect, test } from 'vitest';
import { compareBuilds } from './builds.js';
import type { Results } from './results.js';

/** The other build measured 1 in each pair. This build ran first in the first, third and fifth. */
function compare(figure: string, ours: readonly number[] | undefined, verdict = 'no goal') {
  const runs = { [`ours_${figure}`]: ours, [`other_${figure}`]: [1, 1, 1, 1, 1, 1] };
  const conditions = { stealShare: 0, otherProcessesShare: 0 };
  const measurements = [{ scenario: 'builds', case: 'write', verdict, misses: [], conditions, runs }];
  const { text, exitCode } = compareBuilds({ measurements } as unknown as Results) ?? expect.fail();
  return [text.split('\n')[1]?.split('  ').at(-1)?.trim(), exitCode];
}

test.each([
  ['a cost that is 16 % higher in both orders', 'cpu_us', [1.16, 1.16, 1.16, 1.16, 1.16, 1.16], 'WORSE', 1],
  ['a cost that is 14 % higher', 'cpu_us', [1.14, 1.14, 1.14, 1.14, 1.14, 1.14], 'ok', 0],
  ['a lower rate', 'calls_per_s', [0.8, 0.8, 0.8, 0.8, 1, 1], 'WORSE', 1],
  ['a higher rate, however noisy', 'calls_per_s', [2, 3, 2, 4, 3, 2], 'ok', 0],
  ['a cost that is higher in one order', 'cpu_us', [1.16, 0.9, 1.16, 0.9, 1.16, 0.9], 'too noisy', 3],
  ['equal medians with a wide spread', 'cpu_us', [0.7, 0.7, 1, 1, 1.4, 1.4], 'too noisy', 3],
  ['a run that measured zero', 'cpu_us', [0, 1, 1, 1, 1, 1], 'not measured', 3],
  ['a figure that one build lacks', 'cpu_us', undefined, 'not measured', 3],
])('%s', (_, figure, ours, verdict, exitCode) => {
  expect(compare(figure, ours)).toEqual([verdict, exitCode]);
});

test('a workload that failed is not measured, even if it printed its figures', () => {
  expect(compare('cpu_us', [1, 1, 1, 1, 1, 1], 'failed')).toEqual(['not measured', 3]);
});
